import { expect, test } from "bun:test";
import { logIndex, nodeId, type ShardId, shardId } from "../../protocol/ids.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { BackgroundWork } from "../time/background-work.ts";
import { TimeBudget } from "../time/time-budget.ts";
import { QuorumSets } from "./core/replica-sets.ts";
import type { Timestamp } from "./core/version.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { Questions } from "./questions.ts";
import type { ReplicaMessage } from "./replica-messages.ts";
import { Roots } from "./roots.ts";
import type { ShardSurvey } from "./shard-survey.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const SHARDS = [shardId(0), shardId(1)];

/** A node with a change on its way to the disk. When that becomes full, the change is gone. */
function setUp() {
  let isPending = true;
  const built = new Set<ShardId>();
  const sent: ReplicaMessage[] = [];
  const repaired: ShardId[] = [];
  const fillDisk = () => {
    isPending = false;
  };
  const store = {
    rootOf: (shard: ShardId) => (built.has(shard) ? 7 : undefined),
    treeOf: (shard: ShardId) => built.add(shard),
    settled: async () => !isPending,
  };
  const context = {
    self: n1,
    clock: { wallMs: () => 1000 },
    background: new BackgroundWork(new TimeBudget(new VirtualClock(), () => {})),
    store,
    isComplete: () => true,
    setsOf: () => new QuorumSets({ voters: [n1, n2], outgoing: [], learners: [] }, logIndex(1)),
    nextTimestamp: () => 1,
    observe: () => true,
    send: (_: unknown, message: ReplicaMessage) => void sent.push(message),
  };
  const questions = {
    ask: async () => {
      fillDisk();
      return { kind: "differing", isAhead: true, shards: [] };
    },
  };
  const survey = { repaired: (shard: ShardId) => void repaired.push(shard) };
  const roots = new Roots(
    context as unknown as LeaderlessContext,
    survey as unknown as ShardSurvey,
    questions as unknown as Questions,
  );
  return { built, fillDisk, repaired, roots, sent };
}

test("a shard does not count as repaired by a change that the full disk did not take meanwhile", async () => {
  const { repaired, roots } = setUp();
  expect(await roots.differing(SHARDS)).toEqual([]);
  expect(repaired).toEqual([]);
});

test("a node does not call a shard equal by a change that its full disk did not take meanwhile", async () => {
  const { built, fillDisk, roots, sent } = setUp();
  built.add(SHARDS[0]!);
  const question = SHARDS.map((shard) => ({ shard, version: logIndex(1), root: 7 }));
  const answered = roots.answer(
    n2,
    { kind: "roots", id: 1, began: 5 as Timestamp, roots: question },
    () => false,
  );
  // While the tree of the second shard is being built, the disk has become full: the first one has another
  // root then.
  built.delete(SHARDS[0]!);
  fillDisk();
  await answered;
  expect(sent).toEqual([{ kind: "differing", id: 1, isAhead: true, shards: [SHARDS[0]!] }]);
});
