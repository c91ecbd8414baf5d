/**
 * What the Worker's pages add to the dashboard's style sheet, src/ui/style.css, which defines the colours. Browsers
 * get these texts as they are, and no bundler shortens them.
 */

export const style = `
.api{max-width:78rem;margin:0 auto;display:grid;grid-template-columns:minmax(0,1fr);gap:1rem 2rem;align-items:start;overflow-wrap:anywhere}
.api.api-short{max-width:52rem}
.api [hidden]{display:none!important}
.api :is(.api-stack,.api-body,section){display:grid;grid-template-columns:minmax(0,1fr);gap:.6rem;align-content:start}
.api .api-stack{gap:1.25rem}
.api [id]{scroll-margin-top:1rem}
.api :is(h4,h5){margin:0;font-size:.95rem}
.api h5{color:var(--muted)}
.api pre{max-height:none}
.api pre code{font-size:inherit}
.api nav{flex-wrap:wrap;gap:.1rem}
.api nav a{color:var(--accent)}
.api nav a:hover,.api summary:hover{background:var(--tint)}
.api .api-rows{padding:0;gap:0;overflow:clip}
.api details{margin-top:-1px;border-top:1px solid var(--line)}
.api summary{display:grid;grid-template-columns:minmax(0,1fr) auto;gap:.1rem 1rem;padding:.55rem 1rem;font-weight:400;cursor:pointer;outline-offset:-2px}
.api summary::-webkit-details-marker{display:none}
.api summary::after{content:"";grid-area:1/2/3;align-self:center;width:.5rem;height:.5rem;border:solid var(--muted);border-width:0 2px 2px 0;rotate:-45deg}
.api [open]>summary::after{rotate:45deg}
.api summary h3{display:flex;gap:.6rem;font:600 .85rem/1.6 var(--mono)}
.api-method{flex:none;align-self:start;width:4rem;border-radius:.3rem;text-align:center;color:var(--accent);background:var(--tint)}
.api-put,.api-post{color:var(--warning);background:var(--warning-tint)}
.api-delete{color:var(--bad);background:var(--bad-tint)}
.api .api-body{gap:1rem;padding:.4rem 1rem 1rem;scroll-margin-top:8rem}
.api dl>div{display:grid;grid-template-columns:minmax(0,1fr);gap:0 1rem;padding:.3rem 0;border-top:1px solid var(--line)}
.api .panel>dl:first-child>:first-child{border:0}
.api dt{white-space:nowrap;font-weight:600;color:inherit}
.api .api-statuses>div{grid-template-columns:2.2rem minmax(0,1fr)}
.api-statuses a{display:inline-block;margin-right:.6rem}
.api dt small{font-weight:400;color:var(--muted)}
.api .api-type{display:block;color:var(--accent)}
.api .api-nested{grid-column:1/-1;margin:.4rem 0;padding-left:.8rem;border-left:2px solid var(--line)}
.api .api-or{margin:.3rem 0;padding:0 .5rem;border-radius:.3rem;font-weight:600;color:var(--muted);background:var(--tint)}
.api-nested dl>:first-child{border:0!important}
.api .api-success{color:var(--good)}
.api .api-error{color:var(--bad)}
@media (min-width:50rem){
.api:not(.api-short){grid-template-columns:13rem minmax(0,1fr)}
.api>aside{grid-area:1/1/3;position:sticky;top:1rem;max-height:calc(100dvh - 2rem);overflow:auto;padding:4px}
.api nav{display:grid}
.api summary>span{padding-left:4.6rem}
.api dl>div{grid-template-columns:13rem minmax(0,1fr)}
.api .api-nested dl>div{grid-template-columns:calc(12.2rem - 2px) minmax(0,1fr)}
}
`;

/** Runs in the head of each page, so that the dashboard's theme applies before anything is drawn. */
export const script = `
try { document.documentElement.dataset.theme = localStorage.getItem("quorumkv theme") ?? "system"; } catch {}
const all = (selector, parent = document) => [...parent.querySelectorAll(selector)];

async function copy(button) {
  const code = button.closest("section").querySelector("pre");
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
  } catch {
    // Pages without HTTPS have no clipboard.
    getSelection().selectAllChildren(code);
    button.textContent = "Selected: copy it now";
  }
  setTimeout(() => (button.textContent = "Copy"), 3000);
}

function filter(text) {
  const words = text.toLowerCase().match(/\\S+/g) ?? [];
  for (const row of all("[data-words]")) row.hidden = !words.every((word) => row.dataset.words.includes(word));
  for (const group of all("[data-group]")) group.hidden = !group.querySelector("[data-words]:not([hidden])");
  const count = all("[data-words]:not([hidden])").length;
  document.getElementById("matches").textContent =
    words.length === 0 ? "" : count === 0 ? "Nothing matches." : count === 1 ? "1 match" : count + " matches";
}

function reveal(hash) {
  const target = document.getElementById(hash.slice(1));
  if (target?.closest("[hidden]")) filter((document.getElementById("filter").value = ""));
  target?.closest("details")?.setAttribute("open", "");
  target?.scrollIntoView();
}

addEventListener("DOMContentLoaded", () => {
  for (const control of all("[data-script]")) control.hidden = false;
  reveal(location.hash);
});
addEventListener("hashchange", () => reveal(location.hash));
addEventListener("input", ({ target }) => filter(target.value));
addEventListener("click", ({ target }) => {
  if (target.matches("button")) copy(target);
  // A link to the current anchor causes no hashchange.
  else if (target.matches("a[href^='#']")) reveal(target.hash);
});
`;
