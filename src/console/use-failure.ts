import { useLayoutEffect, useState } from "preact/hooks";

export interface Attempts {
  readonly error: Error | undefined;
  /** Never rejects. */
  readonly attempt: (work: () => Promise<unknown>) => Promise<void>;
}

interface Failed {
  readonly error: Error;
  readonly scope: unknown;
  /** The form in which the user began the attempt. */
  readonly form: Element | null | undefined;
}

const EVENTS = ["click", "submit", "keydown", "input"] as const;

/**
 * Keeps the failure of something that the user asked for, until the user moves on. It is also forgotten when
 * `scope` changes, as a store does after a login.
 */
export function useFailure(scope: unknown): Attempts {
  const [failed, setFailed] = useState<Failed | undefined>(undefined);
  useLayoutEffect(() => {
    if (failed === undefined) return;
    const listening = new AbortController();
    const forget = (event: Event): void => {
      if (movesOn(event, failed)) setFailed(undefined);
    };
    // Listen in the capture phase, so that the old error is cleared before the event's handler can set a new
    // one. Input events are the exception: clearing renders the field again, which would discard the typed
    // text before its handler has stored it.
    for (const type of EVENTS)
      document.addEventListener(type, forget, { capture: type !== "input", signal: listening.signal });
    return () => listening.abort();
  }, [failed]);
  const attempt = async (work: () => Promise<unknown>): Promise<void> => {
    const form = document.activeElement?.closest("form");
    setFailed(undefined);
    try {
      await work();
    } catch (error) {
      setFailed({ error: error as Error, scope, form });
    }
  };
  return { error: failed?.scope === scope ? failed?.error : undefined, attempt };
}

/** Typing in another form does not count, because a late failure would vanish before the user has seen it. */
function movesOn(event: Event, { form }: Failed): boolean {
  const target = event.target as Element;
  if (event.type === "click") return target.closest("button, a") !== null;
  if (event.type === "input") return form?.contains(target) === true;
  return event.type === "submit" || (event as KeyboardEvent).key === "Escape";
}
