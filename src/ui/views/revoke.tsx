import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { identifyToken, type NamedToken, revokeToken } from "../../admin/tokens.ts";
import { claimsOf } from "../../client/claims.ts";
import { useApp } from "../parts/context.ts";
import { ConfirmDialog } from "../parts/dialog.tsx";
import { readSetting, writeSetting } from "../parts/settings.ts";

export type KnownToken = Pick<NamedToken, "id" | "name">;

/** The store keeps no tokens and an id has no name, so the browser remembers the names of those that it has created. */
export const rememberName = (id: string, name: string | null): void =>
  writeSetting(() => localStorage, `name of ${id}`, name);

const recallName = (id: string): string | undefined =>
  readSetting(() => localStorage, `name of ${id}`) ?? undefined;

interface RevokeDialogProps {
  /** A token that the store has created or seen. Without it, the dialog asks for one. */
  readonly known?: KnownToken | undefined;
  readonly onDone?: () => void;
  readonly onClose: () => void;
}

export function RevokeDialog({ known, onDone, onClose }: RevokeDialogProps): VNode {
  const { store, notify } = useApp();
  const [typed, setTyped] = useState("");
  const claimed = claimsOf(typed)?.["token_name"];
  const name = known?.name ?? (typeof claimed === "string" ? claimed : recallName(typed));
  const revoke = async (): Promise<void> => {
    const token: KnownToken & Partial<NamedToken> = known ?? (await identifyToken(store, typed));
    // Such a text can be a secret, which must not get into a URL or the list.
    if (token.isUnverified) {
      throw new Error(
        "the store cannot verify this id, so nothing was revoked. Paste the token itself, or the id that Usage shows; a name is not enough. For an id that your backend has chosen, run `quorumkv token revoke ID`.",
      );
    }
    await revokeToken(store.root, { id: token.id, name: token.name ?? recallName(token.id) });
    rememberName(token.id, null);
    notify(
      token.doubt ? `Revoked, but ${token.doubt}` : `The token ${name ?? token.id} was revoked`,
    );
    onDone?.();
  };
  return (
    <ConfirmDialog
      title={name === undefined ? "Revoke a token" : `Revoke the token ${name}`}
      action="Revoke"
      isDangerous
      onConfirm={revoke}
      onClose={onClose}
    >
      <p>
        The token {known && <code>{known.id}</code>} stops working everywhere within 10 s, also for
        open watches. This cannot be undone. Root tokens cannot be revoked here.
      </p>
      {known ? null : (
        <label class="field">
          <span>Token or its id</span>
          <input
            value={typed}
            required
            autocomplete="off"
            spellcheck={false}
            onInput={(event) => setTyped(event.currentTarget.value.trim())}
          />
        </label>
      )}
    </ConfirmDialog>
  );
}
