import { useState } from "preact/hooks";
import { useFailure } from "./use-failure.ts";

export interface Action {
  readonly isRunning: boolean;
  /** The failure of the last run, until the user moves on. */
  readonly error: Error | undefined;
  readonly run: (work: () => Promise<unknown>) => void;
  /** A handler for the submit event of a form. */
  readonly onSubmit: (work: () => Promise<unknown>) => (event: Event) => void;
}

/** Runs what a user has asked for, one request at a time. `scope` is that of `useFailure`. */
export function useAction(scope?: unknown): Action {
  const [isRunning, setRunning] = useState(false);
  const { error, attempt } = useFailure(scope);
  const run = async (work: () => Promise<unknown>): Promise<void> => {
    if (isRunning) return;
    setRunning(true);
    await attempt(work);
    setRunning(false);
  };
  return {
    isRunning,
    error,
    run,
    onSubmit: (work) => (event) => {
      event.preventDefault();
      void run(work);
    },
  };
}
