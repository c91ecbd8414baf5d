import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { snippetsOf } from "../model/snippets.ts";
import { useApp } from "../parts/context.ts";
import { CopyButton } from "../parts/copy.tsx";

/** Shows code that connects to this store. */
export function Connect({ namespaces }: { readonly namespaces: readonly string[] }): VNode {
  const { store } = useApp();
  const [language, setLanguage] = useState("Worker");
  const [chosen, setChosen] = useState("default");
  const namespace = namespaces.includes(chosen) ? chosen : (namespaces[0] ?? "default");
  const snippets = snippetsOf({ url: store.url, namespace, needsToken: store.token !== null });
  return (
    <section class="panel" aria-labelledby="connect-title">
      <h2 id="connect-title">Connect</h2>
      <div class="row">
        <div class="tabs" role="group" aria-label="Language">
          {Object.keys(snippets).map((name) => (
            <button
              type="button"
              aria-pressed={name === language}
              onClick={() => setLanguage(name)}
            >
              {name}
            </button>
          ))}
        </div>
        {namespaces.length < 2 ? null : (
          <select
            class="fit"
            aria-label="Namespace in the code"
            value={namespace}
            onChange={(event) => setChosen(event.currentTarget.value)}
          >
            {namespaces.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        )}
        <CopyButton text={snippets[language]!} label="Copy code" />
      </div>
      <pre class="code" tabIndex={0}>
        {snippets[language]}
      </pre>
    </section>
  );
}
