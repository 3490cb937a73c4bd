import type { Operation } from "../../support/history.ts";

/** The log's times are whole milliseconds. */
const ROUNDING_MS = 1;
/**
 * Checks when values with a time to live expire. Deadlines are times of the shard's log, which come from the
 * wall clock of its leader. If all wall clocks of a run agree, or a majority of them, a value exists until
 * its time to live is over. Then it is gone as soon as the log's time has passed the deadline, which the next
 * write to the shard ensures. If more wall clocks were set during the run, a value may expire at any time,
 * but only once.
 */
export class ExpiryChecks {
  /** Whether the nodes agree on the time during the whole run. */
  readonly clocksAgree: boolean;
  /** By how much a value may expire early or late. */
  readonly #toleranceMs: number;
  /** By value: its deadline. */
  readonly #ends = new Map<string, number>();

  constructor(clocksAgree: boolean, toleranceMs = ROUNDING_MS) {
    this.clocksAgree = clocksAgree;
    this.#toleranceMs = toleranceMs;
  }

  /**
   * For a put with a time to live: an operation for the history that deletes just this value, at an unknown
   * time after the deadline.
   */
  goneOf(put: Operation): Operation | undefined {
    const { action, outcome, invokedAt, returnedAt } = put;
    if (action.kind !== "put" || action.expiry === undefined || outcome === "failed") return undefined;
    const { value, expiry } = action;
    const gone: Operation = {
      ...put,
      action: { kind: "cas", expected: value, value: undefined },
      outcome: "unknown",
    };
    // With `keep`, the client does not know the deadline.
    if (expiry === "keep" || !this.clocksAgree) return gone;
    if (outcome === "done") this.#ends.set(value, returnedAt + expiry + this.#toleranceMs);
    return { ...gone, invokedAt: invokedAt + Math.max(0, expiry - this.#toleranceMs) };
  }

  /**
   * Finds reads of values that must have expired, because their shard had a write after the deadline.
   * `shardOf` maps a key to its shard.
   */
  faultsOf(history: readonly Operation[], shardOf: (key: string) => number): string[] {
    const writes = new Map<number, Operation[]>();
    for (const operation of history) {
      if (operation.action.kind === "get" || operation.outcome !== "done") continue;
      const shard = shardOf(operation.key);
      const known = writes.get(shard);
      if (known === undefined) writes.set(shard, [operation]);
      else known.push(operation);
    }
    const faults: string[] = [];
    for (const { client, key, action, outcome, invokedAt } of history) {
      if (action.kind !== "get" || outcome !== "done" || action.result === undefined) continue;
      const end = this.#ends.get(action.result);
      if (end === undefined || invokedAt <= end) continue;
      const since = writes.get(shardOf(key)) ?? [];
      if (!since.some((write) => write.invokedAt > end && write.returnedAt < invokedAt)) continue;
      const late = (invokedAt - end).toFixed(3);
      faults.push(`client ${client} found ${action.result} under ${key} ${late} ms after it had expired`);
    }
    return faults;
  }
}
