import type { VNode } from "preact";
import { useCallback, useEffect, useMemo, useRef, useState } from "preact/hooks";
import { formatRoute, parseRoute, type Route } from "./model/route.ts";
import { scopeOf } from "./model/scope.ts";
import { type AppContext, AppProvider, useApp } from "./parts/context.ts";
import { readSetting, writeSetting } from "./parts/settings.ts";
import { ActivityMonitor } from "./store/activity.ts";
import { Store } from "./store/store.ts";
import { BackedUpNamespaces, Backups } from "./views/backups.tsx";
import { Header } from "./views/header.tsx";
import { forgetDrafts } from "./views/keys/drafts.ts";
import { Keys } from "./views/keys/keys.tsx";
import { Namespaces } from "./views/namespaces.tsx";
import { OutageMonitor } from "./views/outage.tsx";
import { Queues } from "./views/queues.tsx";
import { Replicas } from "./views/replicas/replicas.tsx";
import { SignIn } from "./views/sign-in.tsx";
import { Tokens } from "./views/tokens.tsx";
import { Usage } from "./views/usage/usage.tsx";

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
          forgetDrafts();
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
      {isActive ? null : (
        <p class="paused" role="status">
          Live updates are paused, because they cost requests and can keep a namespace awake. They
          continue as soon as you use this page.
        </p>
      )}
      {request === null ? (
        <View key={token} route={route} />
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
  switch (route.page) {
    case "namespaces":
      return <Namespaces />;
    case "tokens":
      return <Tokens />;
    case "all-backups":
      return <BackedUpNamespaces />;
    case "queues":
      return <Queues key={route.namespace} namespace={route.namespace} />;
    case "usage":
      return <Usage key={route.namespace} namespace={route.namespace} />;
    case "replicas":
      return <Replicas key={route.namespace} namespace={route.namespace} />;
    case "backups":
      return <Backups key={route.namespace} namespace={route.namespace} />;
    case "keys": {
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
  }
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
