import { expect, test } from "bun:test";
import type { FinishBatch } from "../../protocol/client/participant-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { TRUE } from "../data/responses.ts";
import { CommitRecords } from "../replica/locks/commit-records.ts";
import type { Replica } from "../replica/replica.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import { type CoordinatorDependencies, CoordinatorStats } from "./dependencies.ts";
import { Generation } from "./generation.ts";
import { KeptWaits } from "./kept-waits.ts";

/**
 * The generations that a coordinator tells its participants, if its replica has this state when its `start`
 * is applied.
 */
async function generationsSentAs(state: { isLeader: boolean; term: number }): Promise<readonly number[]> {
  const clock = new VirtualClock();
  const sent: number[] = [];
  const starts: ReplySink[] = [];
  const commits = new CommitRecords();
  const write = (_write: unknown, sink: ReplySink) => starts.push(sink);
  const replica = { isLeader: true, term: 1, locks: { write } };
  const deps = {
    env: { clock },
    host: { work: { keepAlive() {} }, time: {} },
    epoch: () => 0,
    shards: () => 1,
    groupOf: () => shardRange(0),
    send: ({ id }: FinishBatch) => sent.push(id.generation),
    timings: { silentMs: 1000, waitMs: 2500 },
    fail: (error: Error) => expect.unreachable(error),
  };
  new Generation(
    deps as unknown as CoordinatorDependencies,
    replica as unknown as Replica,
    { commits } as KeyValueMachine,
    new CoordinatorStats(),
    new KeptWaits(),
  );
  Object.assign(replica, state);
  for (let term = 1; term <= state.term; term++) commits.apply({ kind: "start" }, 0, 0);
  starts[0]!.reply(0, TRUE);
  await clock.step();
  return sent;
}

test("a coordinator that applies its start together with that of a successor sends nothing", async () => {
  expect(await generationsSentAs({ isLeader: true, term: 1 })).toEqual([1]);
  expect(await generationsSentAs({ isLeader: false, term: 2 })).toEqual([]);
  expect(await generationsSentAs({ isLeader: true, term: 3 })).toEqual([]);
});
