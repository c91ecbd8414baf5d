import type { ComponentChildren, VNode } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { Failure } from "./failure.tsx";
import { useAction } from "./hooks.ts";

interface DialogProps {
  readonly title: string;
  /** States the effect of the action, and may have fields. */
  readonly children: ComponentChildren;
  /** The label of the button that starts the action. */
  readonly action: string;
  readonly isDangerous?: boolean;
  /** False while the dialog cannot state the effect yet. */
  readonly isReady?: boolean;
  /** The text that the user has to type, for actions that delete much. */
  readonly phrase?: string;
  /** The dialog stays open with the error if this fails. */
  readonly onConfirm: () => Promise<void>;
  readonly onClose: () => void;
}

/** Asks before an action. Escape cancels it. */
export function ConfirmDialog({
  title,
  children,
  action,
  isDangerous = false,
  isReady = true,
  phrase = "",
  onConfirm,
  onClose,
}: DialogProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const [typed, setTyped] = useState("");
  const { run, isRunning, error } = useAction(async () => {
    await onConfirm();
    dialog.current?.close();
  });
  useEffect(() => dialog.current!.showModal(), []);
  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          run();
        }}
      >
        <h2 id={titleId}>{title}</h2>
        {children}
        {phrase === "" ? null : (
          <label class="field">
            <span>
              Type <code>{phrase}</code> to confirm
            </span>
            <input
              value={typed}
              autocomplete="off"
              spellcheck={false}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        )}
        <Failure error={error} />
        <div class="actions">
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button
            type="submit"
            class={isDangerous ? "dangerous" : "primary"}
            disabled={isRunning || !isReady || (phrase !== "" && typed !== phrase)}
          >
            {isRunning ? "Please wait …" : action}
          </button>
        </div>
      </form>
    </dialog>
  );
}
