import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { call } from "../../admin/call.ts";
import { listRevoked } from "../../admin/tokens.ts";
import type { BodyOf } from "../../protocol/bodies.ts";
import { tokenNamePattern, tokenNameRule } from "../../protocol/token-id.ts";
import { formatTime } from "../model/format.ts";
import { describeScope, scopeOf } from "../model/scope.ts";
import { useApp } from "../parts/context.ts";
import { CopyButton } from "../parts/copy.tsx";
import { ConfirmDialog } from "../parts/dialog.tsx";
import { Failure } from "../parts/failure.tsx";
import { useLoad } from "../parts/hooks.ts";
import { Checkbox } from "../parts/inputs.tsx";
import { Waiting } from "../parts/loading.tsx";
import { NeedsPermission } from "../parts/permission.tsx";
import { UnclearPrefixes } from "../parts/text.tsx";
import { type KnownToken, rememberName, RevokeDialog } from "./revoke.tsx";

type NewToken = Pick<BodyOf<"createToken">, "token"> & KnownToken;

/** Creates and revokes access tokens. */
export function Tokens(): VNode {
  const { store, scope, isEditing } = useApp();
  const revoked = useLoad((signal) => listRevoked(store.root, signal), [store], scope === null);
  const [created, setCreated] = useState<readonly NewToken[]>([]);
  const [isCreating, setCreating] = useState(false);
  /** Null while the dialog that revokes a token is closed. */
  const [revoking, setRevoking] = useState<{ readonly known?: KnownToken } | null>(null);
  // A store with access control asks for a token instead.
  const isOpen = (revoked.error as { readonly code?: string } | null)?.code === "forbidden";
  const deleted = revoked.data?.namespaces ?? [];
  const isUsable = scope === null && !isOpen;
  return (
    <main id="content" class="column">
      <div class="title">
        <h1>Tokens</h1>
        {isEditing && isUsable ? (
          <>
            <button type="button" class="dangerous" onClick={() => setRevoking({})}>
              Revoke a token
            </button>
            <button type="button" class="primary" onClick={() => setCreating(true)}>
              New token
            </button>
          </>
        ) : null}
      </div>
      {scope !== null ? (
        <NeedsPermission>
          {`Only a root token can create, list and revoke tokens. Your token has ${describeScope(scope)}.`}
        </NeedsPermission>
      ) : isOpen ? (
        <p class="notice warning">
          This store has no access control, so anybody who can reach it can read and write. Set the
          secret KV_ROOT_TOKEN to require tokens.
        </p>
      ) : (
        <>
          <p class="muted">
            The store signs access tokens and does not keep them, so it can list only the revoked
            ones.
            {isEditing ? "" : " Turn on edit mode to create or revoke a token."}
          </p>
          {created
            .filter(({ id }) => !revoked.data?.revoked.some((each) => each.id === id))
            .map(({ token, id, name }) => (
              <section key={id} class="panel" aria-label={`New token ${id}`}>
                <div class="title">
                  <h2>New token {name}</h2>
                  <CopyButton text={token} label="Copy token" />
                  {isEditing ? (
                    <button
                      type="button"
                      class="quiet dangerous"
                      onClick={() => setRevoking({ known: { id, name } })}
                    >
                      Revoke
                    </button>
                  ) : null}
                </div>
                <p>This token has {describeScope(scopeOf(token)!)}.</p>
                <pre tabIndex={0}>{token}</pre>
                <p class="hint">
                  Copy the token now: it disappears when you leave this page. Keep its id{" "}
                  <code>{id}</code> to revoke it later.
                </p>
              </section>
            ))}
          <Failure error={revoked.error} onRetry={revoked.reload} />
          <section class="panel" aria-labelledby="revoked-title">
            <h2 id="revoked-title">Revoked tokens</h2>
            {revoked.data === null ? (
              revoked.error === null && <Waiting />
            ) : revoked.data.revoked.length + deleted.length === 0 ? (
              <p class="muted">No token is revoked.</p>
            ) : (
              <ul class="feed">
                {revoked.data.revoked.map(({ id, name }) => (
                  <li key={id}>
                    {name && <strong>{name}</strong>} <code>{id}</code>
                  </li>
                ))}
                {deleted.map(({ name, revoked: time }) => (
                  <li key={name}>
                    All tokens for {name} from before {formatTime(time * 1000)}, when it was
                    deleted, except those with a wildcard. A restore does not bring them back.
                  </li>
                ))}
              </ul>
            )}
          </section>
        </>
      )}
      {isCreating ? (
        <CreateDialog
          onDone={(token) => setCreated([token, ...created])}
          onClose={() => setCreating(false)}
        />
      ) : null}
      {revoking === null ? null : (
        <RevokeDialog {...revoking} onDone={revoked.reload} onClose={() => setRevoking(null)} />
      )}
    </main>
  );
}

const permissions = {
  read: "get and list keys",
  write: "put and delete keys, use locks",
  append: "only add entries to logs",
  watch: "follow changes",
  monitor: "see health and usage",
  admin: "manage namespaces, replicas and backups",
} as const;

interface CreateDialogProps {
  readonly onDone: (token: NewToken) => void;
  readonly onClose: () => void;
}

function CreateDialog({ onDone, onClose }: CreateDialogProps): VNode {
  const { store } = useApp();
  const [tokenName, setTokenName] = useState("");
  const [namespaces, setNamespaces] = useState("");
  const [prefixes, setPrefixes] = useState("");
  const [can, setCan] = useState<readonly string[]>(["read"]);
  const [ttl, setTtl] = useState("30d");
  const create = async (): Promise<void> => {
    if (can.length === 0) throw new Error("Choose at least one permission.");
    if (tokenName !== "" && !tokenNamePattern.test(tokenName))
      throw new Error(`The name must be ${tokenNameRule}`);
    // An empty line would stand for all keys.
    const lines = prefixes.split("\n").filter((line) => line !== "");
    const names = namespaces.split(/[\s,]+/).filter((name) => name !== "");
    const wanted = { namespaces: names, prefixes: lines.length === 0 ? [""] : lines, can, ttl };
    const json = { ...wanted, name: tokenName || undefined };
    const { token, id } = await call(store.root, "createToken", { json });
    rememberName(id, json.name ?? null);
    onDone({ token, id, name: json.name });
  };
  return (
    <ConfirmDialog title="New token" action="Create" onConfirm={create} onClose={onClose}>
      <label class="field">
        <span>Name (optional), shown in logs and among the busiest callers</span>
        <input
          value={tokenName}
          placeholder="billing"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => setTokenName(event.currentTarget.value.trim())}
        />
      </label>
      <label class="field">
        <span>Namespaces</span>
        <input
          value={namespaces}
          placeholder="shop, a prefix such as tenant-*, or * for all"
          required
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => setNamespaces(event.currentTarget.value)}
        />
      </label>
      <label class="field">
        <span>Key prefixes, one on each line</span>
        <textarea
          rows={2}
          value={prefixes}
          placeholder="all keys"
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => setPrefixes(event.currentTarget.value)}
        />
      </label>
      <UnclearPrefixes lines={prefixes} />
      <div class="field" role="group" aria-label="Permissions">
        <span>Permissions</span>
        {Object.entries(permissions).map(([name, meaning]) => (
          <Checkbox
            key={name}
            isChecked={can.includes(name)}
            onChange={(isOn) => setCan(isOn ? [...can, name] : can.filter((each) => each !== name))}
          >
            {name} <span class="hint">{meaning}</span>
          </Checkbox>
        ))}
      </div>
      <label class="field">
        <span>Expires after (10m, 2h, at most 366d)</span>
        <input value={ttl} required onInput={(event) => setTtl(event.currentTarget.value.trim())} />
      </label>
    </ConfirmDialog>
  );
}
