import { useCallback, useEffect, useState } from "preact/hooks";
import { hasCode, unreachable } from "./api.ts";
import { useRetry } from "./use-retry.ts";

export interface Requested<Value> {
  /** The last result. A polled value remains while later requests fail. */
  readonly value: Value | undefined;
  readonly receivedAtMs: number | undefined;
  readonly error: Error | undefined;
  readonly reload: () => void;
}

/**
 * A paused node keeps its connections open. A poll that takes this long marks its last result as outdated.
 */
const LATE_MS = 4000;

/** Calls `load` whenever it changes, and again `pollMs` after each response while the page is visible. */
export function useRequest<Value>(load: () => Promise<Value>, pollMs?: number): Requested<Value> {
  const [state, setState] = useState<Partial<Omit<Requested<Value>, "reload">> & { load?: unknown }>({});
  const [round, setRound] = useState(0);
  const reload = useCallback(() => setRound((last) => last + 1), []);
  useEffect(() => {
    let isCurrent = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = (): void => {
      if (document.hidden) timer = setTimeout(poll, pollMs);
      else void run();
    };
    const run = async (): Promise<void> => {
      const markLate = (): void =>
        setState((last) =>
          last.load === load && last.value !== undefined ? { ...last, error: unreachable() } : last,
        );
      const late = pollMs === undefined ? undefined : setTimeout(() => isCurrent && markLate(), LATE_MS);
      try {
        const value = await load().finally(() => clearTimeout(late));
        if (!isCurrent) return;
        setState({ load, value, receivedAtMs: Date.now() });
      } catch (caught) {
        if (!isCurrent) return;
        const error = caught as Error;
        // Each denial would be written to the audit log.
        const isDenied = hasCode(error, "DENIED", "UNAUTHENTICATED");
        const keepsValue = pollMs !== undefined && !isDenied;
        setState((last) => ({ ...(keepsValue && last.load === load && last), load, error }));
        if (isDenied) return;
      }
      if (pollMs !== undefined) timer = setTimeout(poll, pollMs);
    };
    void run();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [load, pollMs, round]);
  // The result for one key must never appear under the name of another.
  const { value, receivedAtMs, error } = state.load === load ? state : ({} as typeof state);
  useRetry(pollMs === undefined ? error : undefined, reload);
  return { value, receivedAtMs, error, reload };
}
