import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Route } from "../model/route.ts";
import type { TokenScope } from "../model/scope.ts";
import type { Store } from "../store/store.ts";
import type { UndoPoints } from "./undo-points.ts";

export interface FailedLoad {
  readonly error: unknown;
  readonly reload: () => void;
}

/** The state that all views share. */
export interface AppContext {
  readonly store: Store;
  /** The permissions of the token; null if it has all, or the store needs none. */
  readonly scope: TokenScope | null;
  readonly route: Route;
  /** True in edit mode. View mode offers no action that changes the store. */
  readonly isEditing: boolean;
  /** False if nobody uses the page: nothing may poll or watch then. */
  readonly isActive: boolean;
  /** @param isReplacement true to leave the present route out of the browser's history. */
  readonly navigate: (route: Route, isReplacement?: boolean) => void;
  /** Shows a message for some seconds. */
  readonly notify: (text: string) => void;
  readonly undo: UndoPoints;
  /** The failures that their views do not show. */
  readonly failedLoads: readonly FailedLoad[];
  readonly setFailedLoads: (update: (all: readonly FailedLoad[]) => readonly FailedLoad[]) => void;
  readonly requestSignIn: () => void;
}

const context = createContext<AppContext | null>(null);

export const AppProvider = context.Provider;

export const useApp = (): AppContext => useContext(context)!;
