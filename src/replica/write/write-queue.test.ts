import { expect, test } from "bun:test";
import { logIndex, shardId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { timeBudget } from "../../../test/support/work-meters.ts";
import { TRUE } from "../../data/responses.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { DiskReads } from "../../storage/table/disk-reads.ts";
import { DiskWait } from "../../storage/table/disk-wait.ts";
import { WORK } from "../../time/kinds.ts";
import { LATE_MS } from "../../time/time-budget.ts";
import { ON_DISK } from "../disk/parked.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import type { Executor } from "./executor.ts";
import type { GroupWrite } from "./group-write.ts";
import { WriteQueue } from "./write-queue.ts";

const SHARD = shardId(0);
const IGNORED = { reply() {} };

function leaderQueue(
  execute: Executor["execute"],
  disk?: Pick<DiskReads, "takeWait">,
  time = timeBudget(),
): WriteQueue {
  const deps = {
    clock: new VirtualClock(),
    buffers: new EntryBuffers(4096),
    limits: { entryBytesMax: 1024 },
    executor: {
      reset: () => {},
      beginEntry: () => true,
      endEntry: () => {},
      lackingRoomFor: () => undefined,
      holdOf: () => undefined,
      execute,
    },
    work: { measuredCpuMs: 0 },
    time,
    stats: { errors: 0 },
    disk,
  };
  const core = { acceptsProposals: true, role: "leader", term: 1, lastIndex: 0, propose: () => logIndex(1) };
  const state = { index: logIndex(0), logTimeMs: 0, mayExpire: false };
  return new WriteQueue(deps as never, core as never, state, () => {});
}

// A write may wake a blocked client of the same node, whose next command needs a session.
test("each write is executed once if a session is requested during the execution of another", () => {
  const executed: string[] = [];
  const add = (request: GroupWrite) => queue.add(SHARD, request, { reply: () => {} }, 0, 0);
  const execute = (_home: number, request: GroupWrite) => {
    if (executed.push(request.kind) === 1) add({ kind: "openSession", shard: SHARD });
    return TRUE;
  };
  const queue = leaderQueue(execute);
  add({ kind: "delete", stamp: NO_SESSION, key: utf8("a") });
  add({ kind: "increment", stamp: NO_SESSION, key: utf8("b"), delta: 1n });
  queue.propose();
  expect(executed).toEqual(["delete", "openSession", "increment"]);
});

test("a parked request of the coordinator stays exempt from the limit of the queue", () => {
  const takeWait = () => Object.assign(new DiskWait(), { inFlight: 1 });
  const queue = leaderQueue(() => ON_DISK, { takeWait });
  const lock = { kind: "lockKeys", shard: SHARD, needs: [] } as unknown as GroupWrite;
  for (const request of [lock, { kind: "delete", stamp: NO_SESSION, key: utf8("a") } as const])
    queue.add(SHARD, request, { reply: () => {} }, 0, 0);
  queue.propose();
  expect([queue.waiting, queue.limitedCount]).toEqual([2, 1]);
  queue.refuseQueued();
  expect([queue.waiting, queue.limitedCount]).toEqual([0, 0]);
});

test.each([
  ["a stream of short writes does not starve a call", ["delete", "call"], ["delete", "call", "delete"]],
  ["short writes pass the calls of a busy leader", ["call", "call"], ["call", "delete", "call"]],
] as const)("%s", (_name, kinds, expected) => {
  const ends: (() => void)[] = [];
  const time = timeBudget({ nowMs: () => 0, endOfTurn: (end) => void ends.push(end) });
  const executed: string[] = [];
  const execute = (_home: number, { kind }: GroupWrite) => {
    executed.push(kind);
    time.charge(2000 * LATE_MS);
    return TRUE;
  };
  const queue = leaderQueue(execute, undefined, time);
  const add = (kind: string) =>
    queue.add(SHARD, { kind, stamp: NO_SESSION, key: utf8("a"), commands: utf8("") } as never, IGNORED, 0, 0);
  for (const kind of kinds) add(kind);
  while (executed.length < expected.length) {
    add("delete");
    time.run(WORK.writes, () => queue.propose());
    ends.shift()!();
  }
  expect(executed.slice(0, expected.length)).toEqual([...expected]);
});
