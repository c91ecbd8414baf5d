import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { countKeys } from "../../admin/facts.ts";
import { passLetters } from "../../admin/letters.ts";
import type { Connection } from "../../client/connection.ts";
import { QueueAdmin } from "../../structures/queue/admin.ts";
import { findQueues, type NamedStats } from "../../structures/queue/discover.ts";
import { formatCount, formatNumber, formatSeconds, formatTime } from "../model/format.ts";
import { useApp } from "../parts/context.ts";
import { ConfirmDialog, Outdated, type Work } from "../parts/dialog.tsx";
import { Facts } from "../parts/facts.tsx";
import { Failure } from "../parts/failure.tsx";
import { useLoad, useSettled } from "../parts/hooks.ts";
import { Loading } from "../parts/loading.tsx";
import { KeyText } from "../parts/text.tsx";
import { isMissing } from "../store/namespaces.ts";
import {
  findLetters,
  includesText,
  queueClientOf,
  readNamedQueue,
  type StoredLetter,
} from "../store/queues.ts";

/** The most lists of dead letters that are open at first. Each costs a request. */
const maxOpen = 3;

/** Shows the queues of a namespace. The page does not poll, because a search can need many requests. */
export function Queues({ namespace }: { readonly namespace: string }): VNode {
  const { store, scope } = useApp();
  const connection = store.open(namespace);
  const kv = queueClientOf(connection);
  const [asked, setAsked] = useState<Question | null>(null);
  const [typed, setTyped] = useState("");
  const name = useSettled(typed.trim(), 400);
  const all = useLoad(async (signal) => {
    const found = await findQueues(kv, scope?.prefixes ?? [""], () => ({ signal }));
    if (found.queues.length === 0 && (await isMissing(connection, signal)))
      throw new Error("this namespace does not exist");
    return found;
  }, []);
  const matches = all.data?.queues.filter((each) => includesText(each.name, name)) ?? [];
  // The search can miss a queue, so a name that it has not found is read too.
  const isListed = name === "" || matches.some((each) => each.name === name);
  const named = useLoad(
    async (signal) => (isListed ? [] : readNamedQueue(kv, name, signal)),
    [name, all.data],
  );
  const { reload } = all;
  const isLoading = all.isLoading || named.isLoading;
  // A token can lack the permission for a name that is only a part of the wanted one.
  const error = all.error ?? (matches.length === 0 ? named.error : null);
  const unlisted = named.data?.filter((each) => each.name === name && !isListed) ?? [];
  const queues = [...unlisted, ...(error === null ? matches : [])].toSorted(
    (a, b) => Number(b.dead > 0) - Number(a.dead > 0),
  );
  return (
    <main id="content" class="column">
      <div class="title">
        <h1>Queues</h1>
        <button type="button" disabled={isLoading} onClick={reload}>
          Refresh
        </button>
      </div>
      <input
        type="search"
        aria-label="Name of a queue"
        placeholder="Name of a queue"
        autocapitalize="off"
        value={typed}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      <Failure error={error} onRetry={reload} />
      {error === null && all.data?.complete === false ? (
        <p class="notice warning">
          The search was incomplete, because the namespace has too many keys. Type the name of a
          queue.
        </p>
      ) : null}
      {queues.length > 0 || error !== null ? null : isLoading ? (
        <Loading />
      ) : (
        <p class="panel empty">
          {name === ""
            ? "Found no queue with jobs or dead letters."
            : "No such queue. Check the name: a queue exists only while it has jobs or dead letters."}
        </p>
      )}
      {queues.map((queue, i) => (
        <Queue
          key={queue.name}
          connection={connection}
          queue={queue}
          startsOpen={i < maxOpen}
          onAsk={setAsked}
        />
      ))}
      {asked === null ? null : (
        <LettersDialog
          {...asked}
          connection={connection}
          onClose={() => {
            setAsked(null);
            reload();
          }}
        />
      )}
    </main>
  );
}

interface Question {
  readonly verb: "Retry" | "Delete";
  readonly name: string;
  /** Null for all dead letters of the queue. */
  readonly letter: StoredLetter | null;
}

interface QueueProps {
  readonly connection: Connection;
  readonly queue: NamedStats;
  readonly onAsk: (question: Question) => void;
}

/** Any client can write the keys of a queue, so a time can be invalid. */
function formatFailedAt(text: string | null): string {
  const ms = Date.parse(text ?? "");
  return Number.isNaN(ms) ? "time unknown" : formatTime(ms);
}

/** Shows the first line of a text, and the rest on request. */
function Long({ text }: { readonly text: string }): VNode {
  const start = /^.{0,120}/u.exec(text)![0];
  const [isOpen, setOpen] = useState(false);
  if (start === text) return <KeyText text={text} />;
  return (
    <details class="long" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <KeyText text={start} /> …
      </summary>
      <pre tabIndex={0}>
        {isOpen &&
          text
            .split("\n")
            .map((line) => [
              /^ */.exec(line)![0],
              <KeyText text={line.replace(/^ +/, "")} />,
              "\n",
            ])}
      </pre>
    </details>
  );
}

function Queue({ startsOpen, ...props }: QueueProps & { readonly startsOpen: boolean }): VNode {
  const { name, due, oldestDueSeconds: age, delayedOrRunning, dead, lastFailure } = props.queue;
  const [isOpen, setOpen] = useState(startsOpen);
  return (
    <section class={dead === 0 ? "panel" : "panel has-dead"} aria-label={name}>
      <h2>
        <KeyText text={name} />
      </h2>
      <Facts
        facts={[
          ["Due", formatNumber(due)],
          ["Oldest due", age === null ? null : formatSeconds(age)],
          ["Delayed or running", formatNumber(delayedOrRunning)],
          ["Dead", dead === 0 ? "0" : <strong class="health bad">{formatNumber(dead)}</strong>],
        ]}
      />
      {lastFailure === null ? null : (
        <div class="notice warning">
          Last failure ({formatFailedAt(lastFailure.failedAt)}):
          <Long text={lastFailure.error} />
        </div>
      )}
      {dead === 0 ? null : (
        <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
          <summary>Dead letters</summary>
          {isOpen ? <Letters {...props} /> : null}
        </details>
      )}
    </section>
  );
}

const prefixOf = (queue: string): string => `${queue}:dead/`;

const Letter = ({ letter }: { readonly letter: StoredLetter }): VNode => (
  <div class="entry">
    <Long text={letter.error} />
    <p class="hint">
      <KeyText text={letter.id} />, {formatFailedAt(letter.failedAt)}
      {letter.attempts === null ? "" : `, ${formatCount(letter.attempts, "attempt")}`}
    </p>
    <Long text={JSON.stringify(letter.data)} />
  </div>
);

function Letters({ connection, queue, onAsk }: QueueProps): VNode {
  const { scope, isEditing } = useApp();
  const prefix = prefixOf(queue.name);
  const [start, setStart] = useState(prefix);
  const [typed, setTyped] = useState("");
  const text = useSettled(typed.trim(), 400);
  const { data, error, isLoading, reload } = useLoad(
    (signal) => findLetters(queueClientOf(connection), { prefix, start, text }, signal),
    [queue, start, text],
  );
  // The last letter of a later page is gone.
  useEffect(() => {
    if (data?.letters.length === 0) setStart(prefix);
  }, [data]);
  const buttons = (letter: StoredLetter | null): VNode | null =>
    isEditing && (scope?.can.includes("write") ?? true) ? (
      <div class="actions">
        {(["Retry", "Delete"] as const).map((verb) => (
          <button
            type="button"
            class={verb === "Delete" ? "quiet dangerous" : ""}
            // "All" could be taken for all results of the search.
            disabled={letter === null && typed !== ""}
            onClick={() => onAsk({ verb, name: queue.name, letter })}
          >
            {letter === null ? `${verb} all` : verb}
          </button>
        ))}
      </div>
    ) : null;
  return (
    <div class="stack">
      <div class="row">
        <input
          type="search"
          class="grow find"
          aria-label="Search the dead letters"
          placeholder="Id, error or data"
          value={typed}
          onInput={(event) => {
            setTyped(event.currentTarget.value);
            setStart(prefix);
          }}
        />
        {buttons(null) ?? <p class="hint">A retry needs edit mode and the write permission.</p>}
      </div>
      <Failure error={error} onRetry={reload} />
      {isLoading ? (
        <Loading />
      ) : (
        error === null && data?.letters.length === 0 && <p>Found no dead letter.</p>
      )}
      <ul class="list">
        {data?.letters.map((letter) => (
          <li key={letter.name}>
            <Letter letter={letter} />
            {buttons(letter)}
          </li>
        ))}
      </ul>
      {data?.next !== undefined || start !== prefix ? (
        <button type="button" onClick={() => setStart(data?.next ?? prefix)}>
          {data?.next === undefined ? "First page" : "Next page"}
        </button>
      ) : null}
    </div>
  );
}

interface LettersDialogProps extends Question {
  readonly connection: Connection;
  readonly onClose: () => void;
}

/** Acts only on the letter that it shows, or on those that it has counted. */
function LettersDialog({ connection, verb, name, onClose, ...asked }: LettersDialogProps): VNode {
  const { notify } = useApp();
  const [letter, setLetter] = useState(asked.letter);
  const prefix = prefixOf(name);
  const all = useLoad((signal) => countKeys(connection, prefix, signal), [], letter === null);
  const total = letter === null ? all.data?.count : 1;
  const [done, setDone] = useState(0);
  const isRetry = verb === "Retry";
  const describe = (count: number): string =>
    `${isRetry ? "Retried" : "Deleted"} ${formatCount(count, "dead letter")}.`;
  const act = async ({ signal, report, resume }: Work): Promise<void> => {
    const kv = queueClientOf(connection);
    const admin = new QueueAdmin(kv, name);
    const show = (count: number): void => {
      report(describe(count));
      setDone(count);
    };
    const pass = isRetry ? "retryAll" : "deleteAllDead";
    const count = await (letter === null
      ? resume(name, show, (control) => passLetters(admin, pass, all.data!.revision, control))
      : admin[isRetry ? "retryLetters" : "deleteLetters"]([letter]));
    if (letter !== null && count === 0) {
      const [now] = (await findLetters(kv, { prefix, start: letter.name, text: "" }, signal))
        .letters;
      if (now?.name === letter.name && now.revision !== letter.revision) {
        setLetter(now);
        throw new Outdated("the job has failed again");
      }
    }
    const skipped = " Skipped those that are malformed, changed or already in the queue.";
    notify(describe(count) + (count < total! ? skipped : ""));
  };
  return (
    <ConfirmDialog
      title={`${verb} ${total === undefined ? "dead letters" : formatCount(total - done, "dead letter")}`}
      action={verb}
      isDangerous={!isRetry}
      isReady={total !== undefined}
      onConfirm={act}
      onClose={onClose}
    >
      <Failure error={all.error} />
      {letter && <Letter letter={letter} />}
      <p>
        <KeyText text={name} />:{" "}
        {isRetry ? "a retried job keeps its id." : "a deleted job never runs."}
        {letter === null && " Jobs that fail from now on are not affected."}
      </p>
    </ConfirmDialog>
  );
}
