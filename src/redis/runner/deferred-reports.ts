import { sizeOfStep } from "../../../protocol/client/call-codec.ts";
import type { RunnerDependencies } from "./dependencies.ts";

/** A report may hold the arguments of a command, and a script may call millions of commands. */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
const REPORT_BYTES = 1024;
const SHORTENED_BYTES = 128;

/**
 * The node, for steps that may be rolled back and run again. It adds their reports to `reports` instead of
 * making them, so that statistics, MONITOR, `keymiss` events and the ACL log see each step once. If a step
 * has very many or very large reports, it calls `makeFinal`, and makes them at once if that returns `true`.
 * Otherwise MONITOR shows only the beginning of further long arguments.
 */
export function withDeferredReports(
  node: RunnerDependencies,
  reports: (() => void)[],
  makeFinal?: () => boolean,
): RunnerDependencies {
  const { access, statistics, keyEvents } = node;
  let heldBytes = 0;
  const defer = (report: () => void, bytes = 0): void => {
    heldBytes = (reports.push(report) === 1 ? 0 : heldBytes) + REPORT_BYTES + bytes;
    if (heldBytes < HELD_BYTES_MAX || !makeFinal?.()) return;
    for (const deferred of reports.splice(0)) deferred();
  };
  // The lookups of an MGET share one report.
  let lookups: { readonly report: () => void; readonly results: boolean[] } | undefined;
  const lookedUp = (exists: boolean): void => {
    if (lookups !== undefined && reports.at(-1) === lookups.report) {
      lookups.results.push(exists);
      return;
    }
    const results = [exists];
    const report = (): void => {
      for (const result of results) statistics.lookedUp(result);
    };
    lookups = { report, results };
    defer(report);
  };
  return {
    ...node,
    access: {
      isOpen: access.isOpen,
      permissionsOf: (user) => access.permissionsOf(user),
      note: (denial) => defer(() => access.note(denial)),
    },
    statistics: {
      count: (name, microseconds, hasFailed) => defer(() => statistics.count(name, microseconds, hasFailed)),
      countError: (text) => defer(() => statistics.countError(text)),
      lookedUp,
    },
    keyEvents: {
      wantsMisses: keyEvents.wantsMisses,
      happened: (keyspace, key, name) => defer(() => keyEvents.happened(keyspace, key, name), key.length),
    },
    monitor: (command, args, database) => {
      const shown = reports.length > 0 && heldBytes >= HELD_BYTES_MAX ? args.map(shortened) : args;
      defer(() => node.monitor(command, shown, database), sizeOfStep(shown));
    },
  };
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
