import type { Random } from "../../lib/prng.ts";
import type { RunnerDependencies } from "./dependencies.ts";

/**
 * The node, for steps that may be rolled back and run again. It adds their reports to `reports` instead of making them, so that
 * statistics, MONITOR, `keymiss` events and the ACL log see each step once.
 */
export function withDeferredReports(
  node: RunnerDependencies,
  reports: (() => void)[],
  random: Random,
): RunnerDependencies {
  const { access, statistics, keyEvents } = node;
  return {
    ...node,
    random,
    access: {
      isOpen: access.isOpen,
      permissionsOf: (user) => access.permissionsOf(user),
      note: (denial) => reports.push(() => access.note(denial)),
    },
    statistics: {
      count: (name, microseconds, hasFailed) =>
        reports.push(() => statistics.count(name, microseconds, hasFailed)),
      countError: (text) => reports.push(() => statistics.countError(text)),
      lookedUp: (exists) => reports.push(() => statistics.lookedUp(exists)),
    },
    keyEvents: {
      wantsMisses: keyEvents.wantsMisses,
      happened: (keyspace, key, name) => reports.push(() => keyEvents.happened(keyspace, key, name)),
    },
    monitor: (command, args, database) => reports.push(() => node.monitor(command, args, database)),
  };
}
