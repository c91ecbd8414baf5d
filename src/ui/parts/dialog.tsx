import type { ComponentChildren, VNode } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import {
  causeOf,
  type Connector,
  reportRetries,
  type Resumable,
  Stopped,
} from "../../admin/operation.ts";
import { useApp } from "./context.ts";
import { Failure, LoadFailure } from "./failure.tsx";
import { focusNew } from "./focus.ts";
import { useAction } from "./hooks.ts";
import { withCommands } from "./text.tsx";
import type { WayBack } from "./undo-points.ts";

/** Connects a running action to its dialog. */
export interface Work {
  /** Aborts on Cancel or Escape, and when the user leaves the page. */
  readonly signal: AbortSignal;
  /**
   * Shows how far the action has got. The text stays after a stop or a failure, so it states what has taken effect.
   * Cancel is offered only after a report with `canStop`.
   */
  readonly report: (text: string, canStop?: boolean) => void;
  /** The dialog shows why a request to this store is retried. */
  readonly store: Connector;
  /**
   * Runs an operation, which continues the dialog's earlier attempts with the same subject.
   *
   * @param show receives the progress, and the effect after a stop or a failure.
   */
  readonly resume: <Effect, Result>(
    subject: unknown,
    show: (effect: Effect) => void,
    operate: (control: Resumable<Effect>) => Promise<Result>,
  ) => Promise<Result>;
  /** Replaces the dialog's offer to undo its change of a namespace. Null withdraws the offer. */
  readonly offerUndo: (namespace: string, way: WayBack | null) => void;
}

/** The result of an action that has left something undone. The dialog shows it instead of closing. */
export interface Remarks {
  readonly title: string;
  readonly content: VNode;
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
  /** True for an action that needs no confirmation, and only shows its progress. */
  readonly startsAtOnce?: boolean;
  /** The dialog stays open if this fails or is stopped. */
  readonly onConfirm: (work: Work) => Promise<Remarks | void>;
  readonly onClose: () => void;
}

/** Asks before an action, and stays open until the action has ended. */
export function ConfirmDialog(props: DialogProps): VNode {
  const { title, children, action, isDangerous, isReady = true, phrase = "", onClose } = props;
  const { store, notify, undo } = useApp();
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const [typed, setTyped] = useState("");
  const [progress, setProgress] = useState({ text: "", canStop: false });
  const [retryReason, setRetryReason] = useState("");
  const [remarks, setRemarks] = useState<Remarks | null>(null);
  const [{ effects, timeMs }] = useState({
    effects: new Map<unknown, unknown>(),
    timeMs: Date.now(),
  });
  const stopping = useRef(new AbortController());
  const { run, isRunning, error } = useAction(async () => {
    const { signal } = (stopping.current = new AbortController());
    let last = "";
    const report: Work["report"] = (text, canStop = true) => {
      last = text;
      setProgress({ text, canStop });
      setRetryReason("");
    };
    const resume: Work["resume"] = (subject, show, operate) =>
      operate({ signal, onProgress: show, earlier: effects.get(subject) as never }).catch(
        (reason: unknown) => {
          if (!(reason instanceof Stopped)) throw reason;
          effects.set(subject, reason.effect);
          show(reason.effect as never);
          throw reason;
        },
      );
    const offerUndo: Work["offerUndo"] = (namespace, way) =>
      undo.replace({ namespace, timeMs }, way && { ...way, namespace, timeMs });
    report("", false);
    try {
      const observed = reportRetries(store, setRetryReason);
      const result = await props.onConfirm({ signal, report, store: observed, resume, offerUndo });
      if (result) return setRemarks(result);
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
    if (props.startsAtOnce) run();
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
  if (remarks !== null) {
    return (
      <dialog ref={dialog} aria-labelledby={titleId} onClose={onClose}>
        <form key="remarks" method="dialog">
          <h2 id={titleId}>{remarks.title}</h2>
          {remarks.content}
          <footer class="actions">
            <button type="submit" ref={focusNew}>
              Close
            </button>
          </footer>
        </form>
      </dialog>
    );
  }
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
        <footer class="stack">
          {progress.text === "" ? null : (
            <p class="notice" role="status">
              {isStopped && (isRunning ? "Stopping … " : "Stopped. ")}
              {progress.text}
            </p>
          )}
          {isRunning && retryReason !== "" ? (
            <p class="notice warning" role="status">
              <span>Retrying: {withCommands(retryReason)}</span>
            </p>
          ) : null}
          {error instanceof Outdated ? (
            <p class="notice warning" role="alert">
              Nothing {progress.text && "more "}was changed, because {error.message}. This dialog
              now shows the new state.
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
        </footer>
      </form>
    </dialog>
  );
}
