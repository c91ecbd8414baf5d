import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatRoute, keysOf, registry, type Route } from "../model/route.ts";
import { describeScope } from "../model/scope.ts";
import { useApp } from "../parts/context.ts";
import { readSetting, writeSetting } from "../parts/settings.ts";

interface HeaderProps {
  readonly route: Route;
  readonly hasToken: boolean;
  readonly onEditing: (isEditing: boolean) => void;
  readonly onSignOut: () => void;
}

export function Header({ route, hasToken, onEditing, onSignOut }: HeaderProps): VNode {
  const { store, scope, isEditing } = useApp();
  const namespace = "namespace" in route ? route.namespace : null;
  return (
    <header class={isEditing ? "editing" : ""}>
      <a class="skip" href="#content" onClick={skipToContent}>
        Skip to the content
      </a>
      <a class="brand" href="#/" aria-label="quorumkv, all namespaces">
        <Logo />
        quorumkv
      </a>
      <nav aria-label="Pages">
        {namespace === null ? null : <span class="namespace">{namespace}</span>}
        {tabsOf(route).map(([name, target]) => (
          <a
            key={name}
            class="tab"
            href={formatRoute(target)}
            aria-current={target.page === route.page ? "page" : undefined}
          >
            {name}
          </a>
        ))}
      </nav>
      <button
        type="button"
        role="switch"
        class="switch"
        aria-checked={isEditing}
        onClick={() => onEditing(!isEditing)}
      >
        Edit mode
      </button>
      <button type="button" class="quiet" popovertarget="menu" aria-label="Menu">
        ☰
      </button>
      <div id="menu" popover="auto" class="panel">
        <ThemeField />
        <a href={`${store.url}/docs`}>API reference</a>
        {scope === null ? null : <p class="hint">Your token has {describeScope(scope)}.</p>}
        {hasToken ? (
          <button
            type="button"
            onClick={(event) => {
              event.currentTarget.closest<HTMLElement>("#menu")!.hidePopover();
              onSignOut();
            }}
          >
            Sign out
          </button>
        ) : null}
      </div>
    </header>
  );
}

function tabsOf(route: Route): readonly (readonly [string, Route])[] {
  if (!("namespace" in route)) {
    return [
      ["Namespaces", { page: "namespaces" }],
      ["Tokens", { page: "tokens" }],
      ["Backups", { page: "all-backups" }],
    ];
  }
  const { namespace } = route;
  if (namespace === registry) return [["Replicas", { page: "replicas", namespace }]];
  return [
    ["Keys", route.page === "keys" ? route : keysOf(namespace)],
    ["Queues", { page: "queues", namespace }],
    ["Usage", { page: "usage", namespace }],
    ["Replicas", { page: "replicas", namespace }],
    ["Backups", { page: "backups", namespace }],
  ];
}

/** The fragment of the URL is the route, so the link cannot change it. */
function skipToContent(event: Event): void {
  event.preventDefault();
  const content = document.querySelector<HTMLElement>("#content");
  content?.setAttribute("tabindex", "-1");
  content?.focus();
}

/** Three replicas, of which a majority responds. */
const Logo = (): VNode => (
  <svg class="logo" viewBox="0 0 20 20" aria-hidden="true">
    <path d="M10 5 4.5 14.5h11z" />
    <circle cx="10" cy="5" r="3.5" />
    <circle cx="4.5" cy="14.5" r="3.5" />
    <circle class="open" cx="15.5" cy="14.5" r="3" />
  </svg>
);

const themes = { system: "System", light: "Light", dark: "Dark" } as const;

function ThemeField(): VNode {
  const [theme, setTheme] = useState(() => readSetting(() => localStorage, "theme") ?? "system");
  useEffect(() => {
    document.documentElement.dataset["theme"] = theme;
  }, [theme]);
  return (
    <label class="field">
      <span>Theme</span>
      <select
        value={theme}
        onChange={(event) => {
          const { value } = event.currentTarget;
          setTheme(value);
          writeSetting(() => localStorage, "theme", value);
        }}
      >
        {Object.entries(themes).map(([value, name]) => (
          <option key={value} value={value}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}
