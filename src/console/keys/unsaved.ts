/**
 * Asks before unsaved input is discarded. An editor that has such input objects to an event on the window.
 */
import { useLayoutEffect } from "preact/hooks";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Place } from "../location.ts";

/** The browser sends the first event before it closes or reloads the tab, and `mayLeave` sends the second. */
const EVENTS = ["beforeunload", "beforeleave"] as const;

export function useUnsaved(isUnsaved: boolean): void {
  useLayoutEffect(() => {
    if (!isUnsaved) return;
    const object = (event: Event): void => event.preventDefault();
    for (const name of EVENTS) addEventListener(name, object);
    return () => {
      for (const name of EVENTS) removeEventListener(name, object);
    };
  }, [isUnsaved]);
}

/** Call this before the editors are closed or reset. It asks the user if one of them has unsaved input. */
export function mayLeave(): boolean {
  return dispatchEvent(new Event("beforeleave", { cancelable: true })) || confirmDiscard();
}

/** A navigation that keeps the key open, such as a search, discards nothing. */
export function mayNavigate(from: Place, to: Place): boolean {
  return openKeyOf(from) === openKeyOf(to) || mayLeave();
}

export function confirmDiscard(): boolean {
  return confirm("Discard your unsaved changes?");
}

function openKeyOf({ view, parameters: { keyspace = DEFAULT_KEYSPACE, key } }: Place): string {
  return JSON.stringify([view, keyspace, key]);
}
