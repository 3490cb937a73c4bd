import { sizeOfStep } from "../../../protocol/client/call-codec.ts";
import type { RunnerDependencies } from "./dependencies.ts";

/** A report may hold the arguments of a command, and a script may call millions of commands. */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
const REPORT_BYTES = 1024;
const SHORTENED_BYTES = 128;

/**
 * The reports of a step that may be rolled back and run again. Holding them back lets statistics, MONITOR,
 * `keymiss` events and the ACL log see each step once.
 */
export class DeferredReports {
  /** The node for such a step. It adds the step's reports to this list instead of making them. */
  readonly node: RunnerDependencies;
  /**
   * Called if a step has very many or very large reports. If it returns `true`, they are made at once.
   * Otherwise MONITOR shows only the beginning of further long arguments.
   */
  makeFinal: (() => boolean) | undefined;
  readonly #statistics: RunnerDependencies["statistics"];
  #reports: (() => void)[] = [];
  #heldBytes = 0;
  /** The results of the lookups in the last report. Those of an MGET share one report. */
  #lookups: boolean[] | undefined;
  /** Once the reports have reached their limit, equal ones for the statistics are held only once. */
  #repeated: Map<string, { times: number }> | undefined;
  /** While a part of the step may be undone alone: the number and the size of the reports before it. */
  #attemptStart = -1;
  #bytesBeforeAttempt = 0;

  constructor(node: RunnerDependencies) {
    const { access, statistics, keyEvents } = node;
    this.#statistics = statistics;
    this.node = {
      ...node,
      access: {
        get isOpen() {
          return access.isOpen;
        },
        permissionsOf: (user) => access.permissionsOf(user),
        note: (denial) => this.#defer(() => access.note(denial)),
      },
      statistics: {
        count: (name, microseconds, hasFailed) => {
          const report = (): void => statistics.count(name, microseconds, hasFailed);
          if (this.#isFull) this.#repeat(`${name} ${microseconds} ${hasFailed}`, report);
          else this.#defer(report);
        },
        countError: (text) => this.#defer(() => statistics.countError(text)),
        lookedUp: (exists) => this.#lookedUp(exists),
      },
      keyEvents: {
        get wantsMisses() {
          return keyEvents.wantsMisses;
        },
        happened: (keyspace, key, name) =>
          this.#defer(() => keyEvents.happened(keyspace, key, name), key.length),
      },
      monitor: (command, args, database) => {
        const shown = this.#heldBytes >= HELD_BYTES_MAX ? args.map(shortened) : args;
        this.#defer(() => node.monitor(command, shown, database), sizeOfStep(shown));
      },
    };
  }

  /** Removes the reports, and returns them. */
  take(): readonly (() => void)[] {
    const reports = this.#reports;
    if (reports.length > 0) this.#reports = [];
    this.#heldBytes = 0;
    this.#lookups = undefined;
    this.#repeated = undefined;
    this.#attemptStart = -1;
    return reports;
  }

  beginAttempt(): void {
    this.#attemptStart = this.#reports.length;
    this.#bytesBeforeAttempt = this.#heldBytes;
    this.#lookups = undefined;
  }

  /** Drops the reports since `beginAttempt` if `undoes` is set. */
  endAttempt(undoes: boolean): void {
    if (undoes) {
      this.#reports.length = this.#attemptStart;
      this.#heldBytes = this.#bytesBeforeAttempt;
      this.#lookups = undefined;
    }
    this.#attemptStart = -1;
  }

  /** The budget of a compiled script bounds the reports of an attempt. */
  get #isFull(): boolean {
    return this.#heldBytes >= HELD_BYTES_MAX && this.#attemptStart < 0;
  }

  #lookedUp(exists: boolean): void {
    if (this.#isFull) this.#repeat(String(exists), () => this.#statistics.lookedUp(exists));
    else if (this.#lookups !== undefined) this.#lookups.push(exists);
    else {
      const results = [exists];
      this.#defer(() => {
        for (const result of results) this.#statistics.lookedUp(result);
      });
      if (this.#reports.length > 0) this.#lookups = results;
    }
  }

  /** Reports with the same `key` must have the same effect. */
  #repeat(key: string, report: () => void): void {
    this.#repeated ??= new Map();
    const known = this.#repeated.get(key);
    if (known !== undefined) {
      known.times++;
      return;
    }
    const repeats = { times: 1 };
    this.#repeated.set(key, repeats);
    this.#defer(() => {
      for (let i = 0; i < repeats.times; i++) report();
    });
  }

  #defer(report: () => void, bytes = 0): void {
    this.#reports.push(report);
    this.#lookups = undefined;
    this.#heldBytes += REPORT_BYTES + bytes;
    if (!this.#isFull || !this.makeFinal?.()) return;
    for (const deferred of this.take()) deferred();
  }
}

function shortened(argument: Uint8Array): Uint8Array {
  return new Uint8Array(argument.subarray(0, SHORTENED_BYTES));
}

/**
 * The node, for a query that has reported in an earlier request. The ACL log still gets its denials, because
 * any client may claim that.
 */
export function withoutReports(node: RunnerDependencies): RunnerDependencies {
  const ignore = (): void => {};
  return {
    ...node,
    statistics: { count: ignore, countError: ignore, lookedUp: ignore },
    keyEvents: { wantsMisses: false, happened: ignore },
    isMonitored: () => false,
  };
}
