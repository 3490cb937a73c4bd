import { createContext } from "preact";
import { useContext, useEffect } from "preact/hooks";
import { hasCode } from "./api.ts";

/** The word for the state of the cluster that the page shows, such as Offline. */
export const Health = createContext<string | undefined>(undefined);

/** Repeats a read that failed during an outage, when the state of the cluster changes. */
export function useRetry(error: Error | undefined, reload: () => void): void {
  const health = useContext(Health);
  useEffect(() => {
    if (hasCode(error, "UNREACHABLE", "UNAVAILABLE", "TIMEOUT", "SHUTTING_DOWN", "RESTORING")) reload();
  }, [health]);
}
