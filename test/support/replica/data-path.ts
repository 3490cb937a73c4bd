import { FIXED_LIMITS } from "../../../protocol/step-limits.ts";
import type { CommandRunner } from "../../../src/data/command-runner.ts";
import { NO_EVENT } from "../../../src/data/transaction.ts";
import { DEFAULT_BACKLOG } from "../../../src/memory/memory-shares.ts";
import { DEFAULT_FEED_SIZES } from "../../../src/replica/feed/feed-sizes.ts";
import { GroupReader } from "../../../src/replica/read/group-reader.ts";
import type { KeyValueMachine } from "../../../src/replica/state/key-value-machine.ts";
import { Executor } from "../../../src/replica/write/executor.ts";
import { ReturnStats } from "../../../src/replica/write/receipt-returns.ts";
import { MemoryLog } from "../server/memory-log.ts";
import { workMeter } from "../work-meters.ts";
import { NO_SNAPSHOTS } from "./no-snapshots.ts";

export const NO_WAITERS: CommandRunner["waiters"] = {
  follow() {},
  executed() {},
  committed() {},
  hasReservedKeys: false,
  holdOf: () => undefined,
  hasTurns: false,
  turnOf: () => undefined,
};

/** Appends the request's `commands` to its key, and replies with the new value. */
const APPENDING: CommandRunner = {
  waiters: NO_WAITERS,
  declaredKeys: ({ key }) => [{ key }],
  beginsByAdding: () => true,
  run({ key, commands }, transaction) {
    transaction.splice(key, transaction.get(key)?.value.length ?? 0, 0, commands, NO_EVENT);
    return transaction.get(key)!.value;
  },
};

/** The real reader and executor of a state machine. */
export function dataPathOf(
  machine: KeyValueMachine,
  { shards = 1, runner = APPENDING, work = workMeter() } = {},
) {
  const commands = {
    runner,
    work,
    layout: { shards, slotOfKeyspace: () => undefined },
  };
  const writes = {
    ...commands,
    machine,
    stepLimits: () => FIXED_LIMITS,
    log: new MemoryLog(),
    restore: () => undefined,
    pendingBytesMax: DEFAULT_BACKLOG.pendingBytesMax,
    pendingBytesOfNode: () => 0,
    returnStats: new ReturnStats(),
  };
  const executor = new Executor(writes);
  return {
    machine,
    work,
    reader: new GroupReader({
      ...commands,
      machine,
      drafts: executor.drafts,
      snapshots: NO_SNAPSHOTS,
      searches: { read: () => undefined, isOpen: () => false },
      history: () => "",
      feedSizes: DEFAULT_FEED_SIZES,
    }),
    executor,
  };
}
