/** The fragment of the URL names the view and its selection, so links, reloads and the back button work. */
import { useLayoutEffect, useState } from "preact/hooks";

export interface Place {
  readonly view: string;
  readonly parameters: Readonly<Record<string, string | undefined>>;
}

/** Follows the URL. A navigation that `isAllowed` refuses is undone. */
export function usePlace(isAllowed: (from: Place, to: Place) => boolean): Place {
  const [hash, setHash] = useState(location.hash);
  // An ordinary effect runs only after the first paint, and would miss a navigation before that.
  useLayoutEffect(() => {
    let shown = { hash: location.hash, position: historyPosition(0) };
    const update = (): void => {
      const next = { hash: location.hash, position: historyPosition(shown.position + 1) };
      if (isAllowed(placeOf(shown.hash), placeOf(next.hash))) {
        shown = next;
        setHash(next.hash);
      } else history.go(shown.position - next.position);
    };
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, [isAllowed]);
  return placeOf(hash);
}

/**
 * The browser does not tell how far a navigation has moved in the history, so each entry stores its own
 * position.
 */
function historyPosition(ifNew: number): number {
  if (history.state === null) history.replaceState(ifNew, "");
  return history.state;
}

function placeOf(hash: string): Place {
  const [view = "", query] = hash.slice(1).split(/\?(.*)/s);
  return { view, parameters: Object.fromEntries(new URLSearchParams(query)) };
}

export function linkTo(view: string, parameters: Place["parameters"] = {}): string {
  const given = Object.entries(parameters).filter((entry): entry is [string, string] => !!entry[1]);
  return given.length === 0 ? `#${view}` : `#${view}?${new URLSearchParams(given)}`;
}
