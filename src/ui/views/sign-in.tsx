import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { toSentence } from "../model/format.ts";
import { focusNew } from "../parts/focus.ts";
import { withCommands } from "../parts/text.tsx";

interface SignInProps {
  /** The reason why the store requires a token. */
  readonly reason: string;
  /** True if the store has rejected the last token. */
  readonly isRejected: boolean;
  readonly onSignIn: (token: string) => void;
  /** Null if the page is of no use without another token. */
  readonly onCancel: (() => void) | null;
}

export function SignIn({ reason, isRejected, onSignIn, onCancel }: SignInProps): VNode {
  const [token, setToken] = useState("");
  return (
    <main class="narrow" id="content">
      <form
        class="panel"
        onSubmit={(event) => {
          event.preventDefault();
          onSignIn(token.trim());
        }}
      >
        <h1>Sign in</h1>
        <p class={isRejected ? "notice bad" : ""} role={isRejected ? "alert" : "status"}>
          <span>{withCommands(toSentence(reason))}</span>
        </p>
        <label class="field">
          <span>Token</span>
          <input
            type="password"
            value={token}
            autocomplete="off"
            required
            aria-invalid={isRejected}
            // Nothing else can be sent in a header.
            pattern="\s*[!-~]+\s*"
            title="A token consists of letters, digits and punctuation, without spaces."
            ref={focusNew}
            onInput={(event) => setToken(event.currentTarget.value)}
          />
        </label>
        <div class="actions">
          {onCancel === null ? null : (
            <button type="button" onClick={onCancel}>
              Cancel
            </button>
          )}
          <button type="submit" class="primary">
            Sign in
          </button>
        </div>
        <p class="hint">
          The first deployment and <code>npm start -- --auth</code> print a root token. A scoped
          token works too. The token stays in this tab until you sign out or close the tab.
        </p>
      </form>
    </main>
  );
}
