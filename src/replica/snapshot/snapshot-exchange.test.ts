/** The transfer of a snapshot between two shards, over a network that the test simulates. */

import { describe, expect, test } from "bun:test";
import { ProtocolError } from "../../../protocol/errors.ts";
import { logIndex, nodeId, shardId, term } from "../../../protocol/ids.ts";
import type { SnapshotAck, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { FAST_LINKS, plentiful } from "../../../test/support/replica/plentiful.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { utf8 } from "../../lib/bytes.ts";
import { xxh32 } from "../../lib/hash.ts";
import { initialConfiguration } from "../../raft/configuration.ts";
import { LARGE_BYTES } from "../../time/pauses.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupSpace } from "./group-space.ts";
import { DEFAULT_SNAPSHOT_SIZES, encodeHeadSlice, type SnapshotHead } from "./snapshot-format.ts";
import { HEAD_BYTES_MAX } from "./snapshot-head.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";
import { SnapshotSender } from "./snapshot-sender.ts";
import { StreamBudget } from "./stream-budget.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const SHARD = shardId(3);
const sizes = DEFAULT_SNAPSHOT_SIZES;
const WINDOW_BYTES = sizes.windowBytes;
const sound = (): void => {};
const UNHEARD = (): void => {};

class Side {
  readonly engine = new MemoryEngine();
  readonly keys = new EngineKeys();
  readonly space = new GroupSpace({ shards: shardRange(SHARD), writeBack() {} }, this.engine, this.keys);

  put(key: string, value: string, bank = this.keys.bank(SHARD)): void {
    const batch = this.engine.newBatch();
    batch.put(this.keys.in(SHARD, bank, utf8(key)), utf8(value));
    this.engine.writeUnlogged(batch);
  }

  contents(bank: number): string[] {
    const [gte, lt] = this.keys.span(SHARD, bank as 0 | 1);
    const found: string[] = [];
    using iterator = this.engine.iterate({ gte, lt });
    while (iterator.next()) found.push(`${Buffer.from(iterator.key.subarray(4))}=${iterator.value.length}`);
    return found;
  }
}

const HEAD: SnapshotHead = {
  index: logIndex(40),
  term: term(2),
  membership: { index: logIndex(7), configuration: initialConfiguration([n1, n2]) },
  logTimeMs: 1234.5,
  replicatedIndex: logIndex(30),
  dump: [7, [[1, 2, 3, []]]],
};

function send(
  from: Side,
  head = HEAD,
  budget = plentiful(),
  link = FAST_LINKS,
): { sender: SnapshotSender; sent: SnapshotPart[]; time: { nowMs: number } } {
  const sent: SnapshotPart[] = [];
  const time = { nowMs: 0 };
  const sender = new SnapshotSender({
    largeBytes: LARGE_BYTES,
    ...link,
    self: n1,
    to: n2,
    term: term(5),
    stream: 77,
    head,
    sizes,
    space: from.space,
    budget,
    send: (part) => void sent.push(part),
    nowMs: () => time.nowMs,
  });
  sender.fill();
  return { sender, sent, time };
}

const ack = (next: number): SnapshotAck => ({
  kind: "snapshotAck",
  from: n2,
  to: n1,
  term: term(5),
  stream: 77,
  next,
  refused: false,
});

/** A side with `count` values of 10 kB, and with data that does not belong into a snapshot. */
function full(count: number): Side {
  const side = new Side();
  for (let i = 0; i < count; i++) side.put(`k${String(i).padStart(3, "0")}`, "v".repeat(10_000));
  side.put("other bank", "x", 1);
  return side;
}

/** All parts in order. Each is acknowledged. */
function allParts(from: Side, head = HEAD): SnapshotPart[] {
  const { sender, sent } = send(from, head);
  while (!sender.isDone) sender.acknowledged(ack(sent.length));
  return sent;
}

describe("a sender", () => {
  test("sends the shard as it was at the start, at most one window ahead", () => {
    const from = full(300);
    const { sender, sent } = send(from);
    for (let i = 0; i < 300; i++) from.put(`k${String(i).padStart(3, "0")}`, "changed");
    let unacknowledged = sent.reduce((sum, { data }) => sum + data.length, 0);
    expect(unacknowledged).toBeGreaterThanOrEqual(WINDOW_BYTES);
    expect(unacknowledged).toBeLessThan(WINDOW_BYTES + 256 * 1024);
    const first = sent.length;
    sender.acknowledged(ack(2));
    unacknowledged = sent.slice(2).reduce((sum, { data }) => sum + data.length, 0);
    expect(sent.length).toBeGreaterThan(first);
    expect(unacknowledged).toBeLessThan(WINDOW_BYTES + 256 * 1024);
    while (!sender.isDone) sender.acknowledged(ack(sent.length));
    expect(sent.map(({ part }) => part)).toEqual(sent.map((_, at) => at));
    expect(sent.filter(({ last }) => last)).toEqual([sent.at(-1)!]);
    const to = new Side();
    const receiver = new SnapshotReceiver(n2, to.space, sound, UNHEARD);
    for (const part of sent) receiver.receive(part);
    expect(to.contents(1)).toHaveLength(300);
    expect(to.contents(1).every((entry) => entry.endsWith("=10000"))).toBe(true);
    sender.close();
  });

  test("sends no faster than the budget allows", () => {
    const clock = { nowMs: () => 0 };
    const budget = new StreamBudget(
      { streams: 1, bytesPerSecond: 1000, burstMs: 100 },
      { nowMs: () => clock.nowMs() },
    );
    const { sender, sent, time } = send(full(30), HEAD, budget);
    clock.nowMs = () => time.nowMs;
    for (; !sender.isDone; time.nowMs += 50) {
      const before = sent.length;
      expect(sender.tick()).toBe(true);
      sender.acknowledged(ack(sent.length));
      // Three parts of 100 kB take minutes. Each leaves as soon as the budget allows.
      expect(sent.length - before).toBeLessThanOrEqual(1);
    }
    const bytes = sent.reduce((sum, { data }) => sum + data.length, 0);
    expect(bytes).toBeGreaterThan(300_000);
    expect(time.nowMs).toBeGreaterThan(bytes - 150_000);
    expect(time.nowMs).toBeLessThan(bytes);
    sender.close();
  });

  test("neither repeats parts nor gives up while they wait for the link", () => {
    const leftMs = 2 * sizes.giveUpMs;
    const link = { ...FAST_LINKS, isQueued: (): boolean => time.nowMs <= leftMs };
    const { sender, sent, time } = send(full(30), HEAD, plentiful(), link);
    const first = sent.length;
    while (sent.length === first && sender.tick()) time.nowMs += 50;
    expect(time.nowMs).toBe(leftMs + 1050);
    sender.close();
  });

  test.each([
    [2, 1],
    [40, 2],
    [500, 4],
  ])("at a round trip of %d ms, sends %d windows ahead", (ms, windows) => {
    const { sender, sent } = send(full(600), HEAD, plentiful(), { ...FAST_LINKS, roundTripMs: () => ms });
    expect(Math.floor(sent.reduce((sum, { data }) => sum + data.length, 0) / WINDOW_BYTES)).toBe(windows);
    sender.close();
  });

  test("still repeats parts shortly before it gives up", () => {
    const { sender, sent, time } = send(full(30));
    for (; time.nowMs < sizes.giveUpMs - 5000; time.nowMs += 50) sender.tick();
    sent.length = 0;
    while (sender.tick()) time.nowMs += 50;
    expect(sent.length).toBeGreaterThan(0);
    sender.close();
  });

  test("repeats unacknowledged parts, and gives up in the end", () => {
    const { sender, sent, time } = send(full(30));
    const first = sent.length;
    time.nowMs = 999;
    expect(sender.tick()).toBe(true);
    expect(sent.length).toBe(first);
    time.nowMs = 1000;
    sender.tick();
    expect(sent.slice(first)).toEqual(sent.slice(0, first));
    sender.acknowledged(ack(1));
    sent.length = 0;
    time.nowMs = 2000;
    sender.tick();
    expect(sent[0]?.part).toBe(1);
    time.nowMs = 30_999;
    expect(sender.tick()).toBe(true);
    time.nowMs = 31_000;
    expect(sender.tick()).toBe(false);
    sender.close();
  });
});

describe("a receiver", () => {
  test("has all entries in the inactive bank, and the group's state", () => {
    const to = new Side();
    to.put("mine", "1");
    to.put("of a snapshot that broke off", "1", 1);
    const receiver = new SnapshotReceiver(n2, to.space, sound, UNHEARD);
    const parts = allParts(full(40));
    expect(parts.length).toBeGreaterThan(3);
    const results = parts.map((part) => receiver.receive(part));
    expect(results.map(({ ack: answer }) => answer?.next)).toEqual(parts.map((_, at) => at + 1));
    expect(results.map(({ whole }) => whole !== undefined)).toEqual(parts.map(({ last }) => last));
    expect(results.at(-1)!.whole).toEqual({ from: n1, leaderTerm: term(5), head: HEAD });
    expect(to.contents(0)).toEqual(["mine=1"]);
    expect(to.contents(1)).toHaveLength(40);
    // The last acknowledgement was lost: it is repeated, and nothing else happens.
    expect(receiver.receive(parts.at(-1)!)).toMatchObject({ ack: { next: parts.length }, whole: undefined });
  });

  test("takes each part once and in order", () => {
    const receiver = new SnapshotReceiver(n2, new Side().space, sound, UNHEARD);
    const parts = allParts(full(40));
    receiver.receive(parts[0]!);
    expect(receiver.receive(parts[2]!).ack).toMatchObject({ next: 1, refused: false });
    expect(receiver.receive(parts[0]!).ack).toMatchObject({ next: 1, refused: false });
    expect(receiver.receive(parts[1]!).ack).toMatchObject({ next: 2, refused: false });
  });

  test("continues a stream during a write stall, but begins none, and takes nothing on a full disk", () => {
    const to = new Side();
    const receiver = new SnapshotReceiver(n2, to.space, sound, UNHEARD);
    const parts = allParts(full(40));
    Object.assign(to.engine, { pressure: "stop" });
    expect(receiver.receive(parts[0]!).ack).toBeUndefined();
    Object.assign(to.engine, { pressure: "none" });
    receiver.receive(parts[0]!);
    Object.assign(to.engine, { pressure: "stop" });
    expect(receiver.receive(parts[1]!).ack).toMatchObject({ next: 2, refused: false });
    Object.assign(to.engine, { readOnlyReason: "the disk is full" });
    expect(receiver.receive(parts[2]!).ack).toBeUndefined();
  });

  test("refuses a part with a wrong digest, and a stream without its beginning", () => {
    const to = new Side();
    const receiver = new SnapshotReceiver(n2, to.space, sound, UNHEARD);
    const parts = allParts(full(40));
    expect(receiver.receive(parts[1]!).ack).toMatchObject({ refused: true });
    receiver.receive(parts[0]!);
    const [, second] = parts as [SnapshotPart, SnapshotPart];
    // Valid by itself, but not behind the parts before it.
    const alone = { ...second, digest: xxh32(second.data) };
    expect(receiver.receive(alone).ack).toMatchObject({ refused: true });
    expect(receiver.receive(parts[1]!).ack).toMatchObject({ refused: true });
    expect(to.contents(1)).toEqual([]);
  });

  test("refuses a malformed part, and accepts another stream", () => {
    const to = new Side();
    const receiver = new SnapshotReceiver(n2, to.space, sound, UNHEARD);
    const parts = allParts(full(20));
    for (const part of parts.slice(0, -1)) receiver.receive(part);
    expect(to.contents(1).length).toBeGreaterThan(0);
    const data = utf8("no part");
    const broken = { ...parts[0]!, stream: 78, data, digest: xxh32(data) };
    expect(receiver.receive(broken).ack).toMatchObject({ stream: 78, refused: true });
    expect(to.contents(1)).toEqual([]);
  });

  test("joins a head of several parts, also without entries", () => {
    const dump = "x".repeat(2.5 * sizes.partBytes);
    const sent: SnapshotPart[] = [];
    const sender = new SnapshotSender({
      largeBytes: LARGE_BYTES,
      ...FAST_LINKS,
      self: n1,
      to: n2,
      term: term(5),
      stream: 77,
      head: { ...HEAD, dump },
      sizes,
      space: undefined,
      budget: plentiful(),
      send: (part) => void sent.push(part),
      nowMs: () => 0,
    });
    sender.fill();
    expect(sent).toHaveLength(3);
    const receiver = new SnapshotReceiver(n2, undefined, sound, UNHEARD);
    const results = sent.map((part) => receiver.receive(part));
    expect(results.at(-1)!.whole?.head).toEqual({ ...HEAD, dump });
  });

  test("refuses an impossible head before it takes entries, and reports the reason", () => {
    const to = new Side();
    const strict = new SnapshotReceiver(
      n2,
      to.space,
      () => {
        throw new ProtocolError("BAD_REQUEST", "no such dump");
      },
      UNHEARD,
    );
    const parts = allParts(full(40));
    expect(strict.receive(parts[0]!)).toMatchObject({ ack: { refused: false }, fault: undefined });
    const second = strict.receive(parts[1]!);
    expect(second).toMatchObject({ ack: { refused: true }, fault: "no such dump" });
    expect(to.contents(1)).toEqual([]);
    // Nothing of it is left for the next stream.
    const next = allParts(full(2), { ...HEAD, dump: null }).map((part) => ({ ...part, stream: 78 }));
    for (const part of next) expect(strict.receive(part).ack).toMatchObject({ refused: false });
    expect(to.contents(1)).toEqual(["k000=10000", "k001=10000"]);
  });

  test("refuses head slices behind entries, and a head that is too long", () => {
    const receiver = new SnapshotReceiver(n2, new Side().space, sound, UNHEARD);
    const parts = allParts(full(40));
    receiver.receive(parts[0]!);
    receiver.receive(parts[1]!);
    const { data } = parts[0]!;
    const late = { ...parts[2]!, data, digest: xxh32(data, parts[1]!.digest) };
    expect(receiver.receive(late)).toMatchObject({ ack: { refused: true }, whole: undefined });
    const slice = encodeHeadSlice(new Uint8Array(HEAD_BYTES_MAX + 1), 0, HEAD_BYTES_MAX + 1);
    const long = { ...parts[0]!, stream: 79, data: slice, digest: xxh32(slice) };
    expect(receiver.receive(long).fault).toContain(`of more than ${HEAD_BYTES_MAX} bytes`);
  });

  test("does not continue a stream of another term with the same number", () => {
    const to = new Side();
    const receiver = new SnapshotReceiver(n2, to.space, sound, UNHEARD);
    const parts = allParts(full(40));
    receiver.receive(parts[0]!);
    const later = parts.map((part) => ({ ...part, term: term(6) }));
    expect(receiver.receive(later[1]!).ack).toMatchObject({ refused: true, term: term(6) });
    expect(receiver.receive(later[0]!).ack).toMatchObject({ refused: false, next: 1 });
    expect(receiver.receive(parts[1]!).ack).toMatchObject({ refused: true, term: term(5) });
    expect(receiver.receive(later[1]!).ack).toMatchObject({ refused: false, next: 2 });
  });
});
