import type { VNode } from "preact";
import { useCallback, useEffect, useMemo, useRef, useState } from "preact/hooks";
import { ignore } from "../client/time.ts";
import { formatRoute, parseRoute, type Route } from "./model/route.ts";
import { scopeOf } from "./model/scope.ts";
import { type AppContext, AppProvider, useApp } from "./parts/context.ts";
import { LoadFailure } from "./parts/failure.tsx";
import { removeTemporaryFiles } from "./parts/files.ts";
import { useLoad } from "./parts/hooks.ts";
import { Loading } from "./parts/loading.tsx";
import { readSetting, writeSetting } from "./parts/settings.ts";
import { useUndoPoints } from "./parts/undo-points.ts";
import { ActivityMonitor } from "./store/activity.ts";
import { Store } from "./store/store.ts";
import { Header } from "./views/header.tsx";
import { Keys } from "./views/keys/keys.tsx";
import { Namespaces } from "./views/namespaces.tsx";
import { OutageMonitor } from "./views/outage.tsx";
import { SignIn } from "./views/sign-in.tsx";
import { Undo } from "./views/undo.tsx";

/** The time without input after which the page no longer polls and watches, in ms. */
const idleMs = 5 * 60_000;

const messageMs = 6000;

interface TokenRequest {
  readonly reason: string;
  readonly isOptional: boolean;
}

/** @param url the URL of the store, without a slash at the end. */
export function App({ url }: { readonly url: string }): VNode {
  const tokenName = `token of ${url}`;
  const [token, setToken] = useState(() => readSetting(() => sessionStorage, tokenName));
  /** The reason why the page asks for another token; null if it does not. */
  const [request, setRequest] = useState<TokenRequest | null>(null);
  const [isEditing, setEditing] = useState(false);
  const [route, navigate] = useRoute();
  const [message, notify] = useMessage();
  const [isConnected, setConnected] = useState(true);
  /** The page is loaded anew after each undo. */
  const [undone, setUndone] = useState(0);
  const [failedLoads, setFailedLoads] = useState<AppContext["failedLoads"]>([]);
  const isActive = useActivity();
  const currentToken = useRef(token);
  currentToken.current = token;
  const store = useMemo(() => {
    const onUnauthorized = (reason: string): void => {
      // A late response to the previous token says nothing about this one.
      if (currentToken.current !== token) return;
      const text = token === null ? "This store requires a token." : reason;
      setRequest({ reason: text, isOptional: false });
    };
    return new Store({ url, token, onUnauthorized, onConnection: setConnected });
  }, [url, token]);
  const signIn = (next: string | null): void => {
    writeSetting(() => sessionStorage, tokenName, next);
    setToken(next);
    setRequest(null);
  };
  const app: AppContext = {
    store,
    scope: useMemo(() => scopeOf(token ?? ""), [token]),
    route,
    isEditing,
    isActive,
    navigate,
    notify,
    failedLoads,
    setFailedLoads,
    undo: useUndoPoints(url),
    requestSignIn: () =>
      setRequest({ reason: "Enter a token that has the missing permission.", isOptional: true }),
  };
  return (
    <AppProvider value={app}>
      <Header
        route={route}
        hasToken={token !== null}
        onEditing={setEditing}
        onSignOut={() => {
          removeTemporaryFiles(0).catch(ignore);
          signIn(null);
          setEditing(false);
        }}
      />
      {request === null && route.page === "keys" ? (
        <OutageMonitor key={`${token} ${route.namespace}`} namespace={route.namespace} />
      ) : null}
      {isConnected ? null : (
        <p class="paused unreadable" role="alert">
          The store cannot be read at present. This page retries.
        </p>
      )}
      <LoadFailure />
      {isActive ? null : (
        <p class="paused" role="status">
          Live updates are paused, because they cost requests and can keep a namespace awake. They
          continue as soon as you use this page.
        </p>
      )}
      {request === null ? (
        <>
          <Undo key={token} onDone={() => setUndone(undone + 1)} />
          <View key={`${token} ${undone}`} route={route} />
        </>
      ) : (
        <SignIn
          reason={request.reason}
          isRejected={token !== null && !request.isOptional}
          onSignIn={signIn}
          onCancel={request.isOptional ? () => setRequest(null) : null}
        />
      )}
      <div class="message" role="status">
        {message === "" ? null : <p>{message}</p>}
      </div>
    </AppProvider>
  );
}

function View({ route }: { readonly route: Route }): VNode {
  const app = useApp();
  const isOther = route.page !== "namespaces" && route.page !== "keys";
  const { data: pages, error } = useLoad(() => import("./views/pages.tsx"), [], isOther);
  if (route.page === "namespaces") return <Namespaces />;
  if (route.page !== "keys") {
    if (pages !== null) return <pages.OtherPage route={route} />;
    if (error === null) return <Loading />;
    return (
      <p class="paused" role="alert">
        The store is unreachable, or has a new release. Reload this page.
      </p>
    );
  }
  const isEditing = app.isEditing && (app.scope?.can.includes("write") ?? true);
  return (
    <AppProvider value={{ ...app, isEditing }}>
      {isEditing === app.isEditing ? null : (
        <p class="paused">Your token lacks the write permission, so you cannot change keys.</p>
      )}
      <Keys key={route.namespace} route={route} />
    </AppProvider>
  );
}

function useRoute(): [Route, AppContext["navigate"]] {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useEffect(() => {
    const update = (): void => setRoute(parseRoute(location.hash));
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  useEffect(() => {
    document.title = "namespace" in route ? `${route.namespace} · quorumkv` : "quorumkv";
  }, [route]);
  const navigate = useCallback((next: Route, isReplacement = false) => {
    history[isReplacement ? "replaceState" : "pushState"](null, "", formatRoute(next));
    setRoute(next);
  }, []);
  return [route, navigate];
}

function useMessage(): [string, (text: string) => void] {
  const [message, setMessage] = useState("");
  useEffect(() => {
    if (message === "") return undefined;
    const timer = setTimeout(() => setMessage(""), messageMs);
    return () => clearTimeout(timer);
  }, [message]);
  return [message, setMessage];
}

function useActivity(): boolean {
  const [isActive, setActive] = useState(true);
  useEffect(() => {
    const monitor = new ActivityMonitor(idleMs, setActive);
    const ending = new AbortController();
    const { signal } = ending;
    for (const type of ["pointerdown", "pointermove", "keydown", "wheel", "touchmove"]) {
      addEventListener(type, () => monitor.noteInput(), { passive: true, signal });
    }
    const noteVisibility = (): void => monitor.noteVisibility(!document.hidden);
    document.addEventListener("visibilitychange", noteVisibility, { signal });
    noteVisibility();
    return () => {
      ending.abort();
      monitor.stop();
    };
  }, []);
  return isActive;
}
