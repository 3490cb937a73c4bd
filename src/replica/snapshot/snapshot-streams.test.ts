import { expect, test } from "bun:test";
import {
  groupId,
  type LogIndex,
  logIndex,
  type NodeId,
  nodeId,
  SYSTEM_GROUP,
  term,
} from "../../../protocol/ids.ts";
import type { GroupMessage, SnapshotAck, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { FAST_LINKS, plentiful } from "../../../test/support/replica/plentiful.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { utf8 } from "../../lib/bytes.ts";
import { initialConfiguration } from "../../raft/configuration.ts";
import { LARGE_BYTES } from "../../time/pauses.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupSpace } from "./group-space.ts";
import { SnapshotExchange } from "./snapshot-exchange.ts";
import { DEFAULT_SNAPSHOT_SIZES, type SnapshotHead } from "./snapshot-format.ts";

const [n1, n2, n3, n4] = [nodeId("n1"), nodeId("n2"), nodeId("n3"), nodeId("n4")];

const head = (index: number): SnapshotHead => ({
  index: logIndex(index),
  term: term(1),
  logTimeMs: 0,
  replicatedIndex: logIndex(0),
  dump: null,
  membership: { index: logIndex(0), configuration: initialConfiguration([n1, n2]) },
});

/** One side, with data for several parts in the active bank. */
function end(self: typeof n1, parts: number, streams = 4, group = groupId(1)) {
  const engine = new MemoryEngine();
  const space = new GroupSpace({ shards: shardRange(0), writeBack() {} }, engine, new EngineKeys());
  const writer = space.receive(() => {});
  for (let i = 0; i < parts; i++)
    writer.add(space.shards.first, utf8(`k${i}`), {
      value: new Uint8Array(200_000),
      expiresAt: 0,
      revision: 2,
      isCollection: false,
    });
  writer.finish();
  space.switchBank();
  const sent: GroupMessage[] = [];
  const time = { nowMs: 0 };
  const budget = plentiful(streams);
  const told: string[] = [];
  const asked: number[] = [];
  const state = { index: 10 };
  const exchange = new SnapshotExchange({
    largeBytes: LARGE_BYTES,
    self,
    group,
    space,
    budget,
    links: FAST_LINKS,
    wake() {},
    sizes: DEFAULT_SNAPSHOT_SIZES,
    machine: { checkDump: () => {} },
    log: { info: () => {}, warn: (message, fields) => void told.push(`${message}: ${fields?.reason}`) },
    head: () => {
      asked.push(state.index);
      return head(state.index);
    },
    clock: { nowMs: () => time.nowMs },
    send: (_group, message) => void sent.push(message),
  });
  return { engine, exchange, sent, budget, time, told, asked, state };
}

type Replica = Parameters<SnapshotExchange["tick"]>[1][number];
const lacking = (node: NodeId): Replica => ({ node, active: true, state: "snapshot" });
const tick = ({ exchange }: ReturnType<typeof end>, replicas: readonly Replica[]) =>
  exchange.tick(term(1), replicas);

const partsOf = (sent: GroupMessage[]) =>
  sent.splice(0).filter((message): message is SnapshotPart => message.kind === "snapshotPart");
const ackOf = (sent: GroupMessage[]) => sent.pop() as SnapshotAck;

test("a node gets one snapshot at a time: a later one ends the earlier one", () => {
  const sender = end(n1, 20);
  sender.exchange.begin(n2, term(1));
  const first = partsOf(sender.sent);
  sender.state.index = 20;
  sender.exchange.begin(n2, term(2));
  const second = partsOf(sender.sent);
  expect(sender.budget.active).toBe(1);
  const receiver = end(n2, 0);
  receiver.exchange.receive(first[0]!);
  receiver.sent.length = 0;
  receiver.exchange.receive(second[0]!);
  // The receiver refuses the first stream. That does not affect the second one.
  receiver.exchange.receive(first[1]!);
  const refusal = ackOf(receiver.sent);
  expect(refusal).toMatchObject({ stream: first[0]!.stream, refused: true });
  expect(sender.exchange.acknowledged(refusal)).toBeUndefined();
  expect(sender.exchange.isSending).toBe(true);
});

test("a repeated beginning of an old stream does not replace the current one", () => {
  const sender = end(n1, 20);
  sender.exchange.begin(n2, term(1));
  const [late] = partsOf(sender.sent);
  sender.exchange.begin(n2, term(1));
  const second = partsOf(sender.sent);
  const receiver = end(n2, 0);
  receiver.exchange.receive(second[0]!);
  receiver.exchange.receive(late!);
  expect(ackOf(receiver.sent)).toMatchObject({ stream: late!.stream, refused: true });
  receiver.exchange.receive(second[1]!);
  expect(ackOf(receiver.sent)).toMatchObject({ next: 2, refused: false });
});

test("the log after a snapshot stays for as long as the receiver reduces its lag", () => {
  const sender = end(n1, 0);
  const match = (index: number) => [{ node: n2, matchIndex: logIndex(index) }];
  const needed = (index: number): LogIndex | undefined =>
    sender.exchange.oldestNeeded(match(index), logIndex(100));
  expect(needed(3)).toBeUndefined();
  sender.exchange.begin(n2, term(1));
  expect(needed(3)).toBe(logIndex(10));
  const receiver = end(n2, 0);
  const parts = partsOf(sender.sent);
  let done: LogIndex | "failed" | undefined;
  for (const part of parts) {
    receiver.exchange.receive(part);
    done = sender.exchange.acknowledged(ackOf(receiver.sent));
  }
  expect(done).toBe(logIndex(10));
  expect(sender.exchange.isSending).toBe(false);
  expect(needed(3)).toBe(logIndex(10));
  expect(needed(15)).toBe(logIndex(15));
  sender.time.nowMs += DEFAULT_SNAPSHOT_SIZES.giveUpMs;
  expect(needed(15)).toBe(logIndex(15));
  expect(sender.exchange.hasLaggingReceiver).toBe(true);
  sender.time.nowMs += DEFAULT_SNAPSHOT_SIZES.giveUpMs;
  expect(needed(100)).toBe(logIndex(100));
  expect(sender.exchange.hasLaggingReceiver).toBe(false);
  sender.time.nowMs += DEFAULT_SNAPSHOT_SIZES.giveUpMs;
  // The receiver still advances, but more slowly than the leader.
  expect(sender.exchange.oldestNeeded(match(150), logIndex(200))).toBeUndefined();
});

test("a failed transfer releases its engine snapshot", () => {
  const sender = end(n1, 20);
  sender.exchange.begin(n2, term(1));
  expect(tick(sender, [lacking(n2)])).toEqual([]);
  sender.time.nowMs += DEFAULT_SNAPSHOT_SIZES.giveUpMs;
  expect(tick(sender, [lacking(n2)])).toEqual([n2]);
  expect(sender.budget.active).toBe(0);
  expect(sender.exchange.oldestNeeded([], logIndex(100))).toBeUndefined();
});

test("the stream to a removed member gives its budget to the next one at once", () => {
  const sender = end(n1, 20, 1);
  sender.exchange.begin(n2, term(1));
  sender.exchange.begin(n3, term(1));
  sender.sent.length = 0;
  expect(tick(sender, [lacking(n3)])).toEqual([]);
  expect(new Set(partsOf(sender.sent).map(({ to }) => to))).toEqual(new Set([n3]));
});

test("a snapshot beyond the budget waits without cost, and shows the shard at its own start", () => {
  const sender = end(n1, 20, 1);
  sender.exchange.begin(n2, term(1));
  sender.exchange.begin(n3, term(1));
  expect(sender.asked).toEqual([10]);
  const replicas = [lacking(n2), lacking(n3)];
  for (let i = 0; i < 100; i++) expect(tick(sender, replicas)).toEqual([]);
  expect(sender.asked).toEqual([10]);
  const [part] = partsOf(sender.sent);
  sender.state.index = 20;
  const refusal: SnapshotAck = {
    kind: "snapshotAck",
    from: n2,
    to: n1,
    term: term(1),
    stream: part!.stream,
    next: 0,
    refused: true,
  };
  expect(sender.exchange.acknowledged(refusal)).toBe("failed");
  // Nothing is being sent, but a waiting snapshot still needs ticks.
  expect(sender.exchange.isSending).toBe(true);
  expect(tick(sender, replicas)).toEqual([]);
  expect(sender.asked).toEqual([10, 20]);
  expect(partsOf(sender.sent).every(({ to }) => to === n3)).toBe(true);
  expect(sender.budget.active).toBe(1);
  sender.exchange.stopSending();
  expect(sender.exchange.isSending).toBe(false);
  expect(sender.budget.active).toBe(0);
});

test("members that are away or need no snapshot any more lose their turn, the others keep it", () => {
  const sender = end(n1, 20, 1);
  const [n5, n6] = [nodeId("n5"), nodeId("n6")];
  sender.budget.begin();
  for (const node of [n2, n3, n4, n5, n6]) sender.exchange.begin(node, term(1));
  expect(partsOf(sender.sent)).toEqual([]);
  sender.budget.end();
  // n2 is away, n3 has caught up, and n4 was removed.
  const replicas: Replica[] = [
    { ...lacking(n2), active: false },
    { ...lacking(n3), state: "replicate" },
    lacking(n5),
    lacking(n6),
  ];
  expect(tick(sender, replicas)).toEqual([n2]);
  expect(new Set(partsOf(sender.sent).map(({ to }) => to))).toEqual(new Set([n5]));
  sender.time.nowMs += DEFAULT_SNAPSHOT_SIZES.giveUpMs;
  expect(tick(sender, replicas)).toEqual([n5]);
  expect(new Set(partsOf(sender.sent).map(({ to }) => to))).toEqual(new Set([n6]));
});

test("only the snapshot of the system group does not wait for other streams", () => {
  const begins = (group: typeof SYSTEM_GROUP): boolean => {
    const { budget, exchange, sent } = end(n1, 1, 1, group);
    budget.begin();
    exchange.begin(n2, term(1));
    return sent.length > 0;
  };
  expect([begins(SYSTEM_GROUP), begins(groupId(1))]).toEqual([true, false]);
});
