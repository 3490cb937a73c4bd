import { useState } from "preact/hooks";

export interface Action {
  readonly isRunning: boolean;
  /** The failure of the last run. */
  readonly error: Error | undefined;
  readonly run: (work: () => Promise<unknown>) => void;
  /** A handler for the submit event of a form. */
  readonly onSubmit: (work: () => Promise<unknown>) => (event: Event) => void;
}

/** Runs what a user has asked for, one request at a time. A failure is forgotten when `scope` changes, as a store does after a login. */
export function useAction(scope?: unknown): Action {
  const [{ isRunning, error, failedIn }, setState] = useState<{
    isRunning: boolean;
    error?: Error;
    failedIn?: unknown;
  }>({
    isRunning: false,
  });
  const run = async (work: () => Promise<unknown>): Promise<void> => {
    if (isRunning) return;
    setState({ isRunning: true });
    try {
      await work();
      setState({ isRunning: false });
    } catch (failure) {
      setState({ isRunning: false, error: failure as Error, failedIn: scope });
    }
  };
  return {
    isRunning,
    error: failedIn === scope ? error : undefined,
    run,
    onSubmit: (work) => (event) => {
      event.preventDefault();
      void run(work);
    },
  };
}
