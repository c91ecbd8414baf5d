import type { ComponentChildren, VNode } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { causeOf } from "../../admin/operation.ts";
import { useApp } from "./context.ts";
import { Failure, LoadFailure } from "./failure.tsx";
import { useAction } from "./hooks.ts";

/** Connects a running action to its dialog. */
export interface Work {
  /** Aborts on Cancel or Escape, and when the user leaves the page. */
  readonly signal: AbortSignal;
  /**
   * Shows how far the action has got. The text stays after a stop or a failure, so it states what has taken effect.
   * Cancel is offered only after a report with `canStop`.
   */
  readonly report: (text: string, canStop?: boolean) => void;
}

/** An action throws this instead of acting if the state that its dialog has shown has changed. It shows the new state first. */
export class Outdated extends Error {}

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
  /** The dialog stays open if this fails or is stopped. */
  readonly onConfirm: (work: Work) => Promise<void>;
  readonly onClose: () => void;
}

/** Asks before an action, and stays open until the action has ended. */
export function ConfirmDialog(props: DialogProps): VNode {
  const { title, children, action, isDangerous, isReady = true, phrase = "", onClose } = props;
  const { notify } = useApp();
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const [typed, setTyped] = useState("");
  const [progress, setProgress] = useState({ text: "", canStop: false });
  const stopping = useRef(new AbortController());
  const { run, isRunning, error } = useAction(async () => {
    const { signal } = (stopping.current = new AbortController());
    let last = "";
    const report: Work["report"] = (text, canStop = true) => {
      last = text;
      setProgress({ text, canStop });
    };
    report("", false);
    try {
      await props.onConfirm({ signal, report });
    } catch (reason) {
      if (reason instanceof Outdated) setTyped("");
      // The user has left the page.
      if (dialog.current === null) notify(`Stopped: ${title}. ${last}`);
      throw reason;
    }
    dialog.current?.close();
  });
  useEffect(() => {
    dialog.current!.showModal();
    return () => stopping.current.abort();
  }, []);
  const { aborted: isStopped, reason: stop } = stopping.current.signal;
  const canCancel = !isRunning || (progress.canStop && !isStopped);
  const cancel = (event: Event): void => {
    event.preventDefault();
    if (!isRunning) return dialog.current!.close();
    if (canCancel) stopping.current.abort();
    setProgress((last) => ({ ...last }));
  };
  useEffect(() => {
    if (!isRunning) return undefined;
    const ending = new AbortController();
    const { signal } = ending;
    // A browser closes a dialog at the second Escape, even if its `cancel` event is prevented.
    addEventListener("keydown", (event) => event.key === "Escape" && cancel(event), { signal });
    addEventListener("beforeunload", (event) => event.preventDefault(), { signal });
    return () => ending.abort();
  }, [isRunning, canCancel]);
  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          run();
        }}
      >
        <h2 id={titleId}>{title}</h2>
        <LoadFailure />
        <fieldset disabled={isRunning}>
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
        </fieldset>
        {progress.text === "" ? null : (
          <p class="notice" role="status">
            {isStopped && (isRunning ? "Stopping … " : "Stopped. ")}
            {progress.text}
          </p>
        )}
        {error instanceof Outdated ? (
          <p class="notice warning" role="alert">
            Nothing was changed, because {error.message}. This dialog now shows the new state.
          </p>
        ) : (
          <Failure error={isStopped && causeOf(error) === stop ? null : error} />
        )}
        <div class="actions">
          {canCancel ? (
            <button type="button" onClick={cancel}>
              {isRunning || progress.text === "" ? "Cancel" : "Close"}
            </button>
          ) : null}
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
