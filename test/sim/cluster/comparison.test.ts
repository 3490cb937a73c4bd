/** The comparison of replicas in a scrub, on three nodes with one group of two shards. */
import { expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { DATA_PREFIX_BYTES, SECTIONS, spanOfShards } from "../../../src/replica/state/engine-keys.ts";
import type { EngineIterator, WriteBatch } from "../../../src/storage/engine.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { ReadCluster, replicaOn } from "./read-cluster.ts";

/** Keys with the tag `{a}` are in shard 1. The list has pages, and the shard takes several steps to hash. */
async function start(): Promise<ReadCluster> {
  const cluster = await ReadCluster.start(3);
  const elements = Array.from({ length: 60 }, (_, n) => `${n}`.padEnd(300, ".")).join(" ");
  const writes = ["SET b 1", `RPUSH {a}list ${elements}`, "SETRANGE {a}long 2200000 x"];
  expect(await cluster.send(cluster.leader, ...writes)).toEqual(["OK", "60", "2200001"]);
  await cluster.pass(200);
  return cluster;
}

function maintain(cluster: ReadCluster, machine: SimulatedMachine, action: "scrub" | "rebuild") {
  return cluster.run(
    machine.execute({ kind: "maintainDisk", node: nodeId(machine.name), action }, "forward"),
  );
}

/** Runs a pass on the node that compares, and repeats `meanwhile` until the pass ends. */
async function scrub(cluster: ReadCluster, meanwhile = (): Promise<unknown> => cluster.pass(50)) {
  const machine = cluster.machines.find(({ isRunning }) => isRunning)!;
  await maintain(cluster, machine, "scrub");
  const { scrubber } = machine.components!;
  while (scrubber.status.running !== undefined) await meanwhile();
  const { comparedShards, disputedShards } = scrubber.status.last!;
  return { comparedShards, disputedShards, differing: differing(cluster) };
}

const differing = ({ machines }: ReadCluster): string[] =>
  machines.flatMap(({ name, components }) =>
    (components?.damage.stored.findings ?? []).map(({ differingShards }) => `${name}: ${differingShards}`),
  );

type Change = (batch: WriteBatch, row: EngineIterator) => void;

/** Changes the first row of shard 1 on one node, behind the log: the key `a`, or a row of `section`. */
function corrupt(machine: SimulatedMachine, change: Change, section = 0): void {
  const { engine } = machine.components!;
  const [gte, lt] = spanOfShards({ first: shardId(1), end: shardId(2) });
  const batch = engine.newBatch();
  using row = engine.iterate({ gte, lt });
  while (row.next() && row.key[DATA_PREFIX_BYTES]! < section);
  change(batch, row);
  engine.writeUnlogged(batch);
}

const withValue =
  (value: string): Change =>
  (batch, { key, revision }) =>
    batch.put(key, utf8(value), 0, revision);

const EQUAL = { comparedShards: 2, disputedShards: [], differing: [] };

test("replicas are equal under writes, whatever their caches, files and expired values", async () => {
  const cluster = await start();
  const [first, second] = cluster.followers;
  await cluster.send(cluster.leader, "LSET {a}list 30 edited");
  await cluster.pass(200);
  // Only this node has written its cached page back, and holds a value that expires without a log entry.
  corrupt(first, (batch, { key }) => batch.put(Uint8Array.of(...key, 0), utf8("legacy"), 2e12));
  await cluster.run(first.components!.engine.compact());
  second.end("powerLost");
  second.boot();
  await cluster.pass(3000);
  let n = 0;
  const write = () =>
    cluster.send(cluster.leader, `LSET {a}list ${n % 60} ${n}`, `SET {a}${n++} v PX 5`, "INCR b");
  expect(await scrub(cluster, write)).toEqual(EQUAL);
  expect(n).toBeGreaterThan(3);
});

test("a split during a comparison makes no difference", async () => {
  const cluster = await start();
  const split = { kind: "splitGroup", at: shardId(1), isForced: true, forwarded: false } as const;
  const { scrubber } = cluster.machines[0]!.components!;
  let answer: unknown;
  const splitOnce = async (): Promise<void> => {
    await cluster.pass(10);
    if (scrubber.status.running?.shardsLeft === 1)
      answer ??= await cluster.run(cluster.leader.execute(split, "forward"));
  };
  expect(await scrub(cluster, splitOnce)).toEqual(EQUAL);
  expect(answer).toMatchObject({ value: true });
  expect(await scrub(cluster)).toEqual(EQUAL);
});

test("each part of a row counts, and a finding ends when the replica agrees again", async () => {
  const cluster = await start();
  const [victim] = cluster.followers;
  const changes: Change[] = [
    withValue("odd"),
    (batch, { key, value, revision }) => batch.put(key, value, 2e12, revision),
    (batch, { key, value, revision }) => batch.put(key, value, 0, revision + 1),
    (batch, { key, value, revision }) => batch.put(key, value, 0, revision, true),
    (batch, { key }) => batch.delete(key),
  ];
  const DIFFERS = { ...EQUAL, differing: [`${victim.name}: 1`] };
  for (const change of changes) {
    corrupt(victim, change);
    expect(await scrub(cluster)).toEqual(DIFFERS);
    await cluster.send(cluster.leader, "SET a old");
    expect(await scrub(cluster)).toEqual(EQUAL);
  }
  corrupt(victim, withValue("odd"), SECTIONS.pages);
  expect(await scrub(cluster)).toEqual(DIFFERS);
});

test.each<[string, Change]>([
  ["another", (batch, { key, value }) => batch.put(key, new Uint8Array(value.length).fill(1))],
  ["a missing", (batch, { key }) => batch.delete(key)],
])("a replica with %s chunk of a long string differs", async (_, change) => {
  const cluster = await start();
  const [victim] = cluster.followers;
  corrupt(victim, change, SECTIONS.chunks);
  expect(await scrub(cluster)).toEqual({ ...EQUAL, differing: [`${victim.name}: 1`] });
});

test("a leader that differs hands over, and is rebuilt only on request", async () => {
  const cluster = await start();
  const victim = cluster.leader;
  corrupt(victim, withValue("odd"));
  await cluster.run(victim.components!.engine.flush());
  expect(await cluster.send(victim, "GET a")).toEqual(["odd"]);
  await scrub(cluster);
  await cluster.until(() => !replicaOn(victim)!.isLeader);
  expect(await cluster.send(victim, "GET a")).toEqual(["old"]);
  victim.end("killed");
  victim.boot();
  await cluster.pass(20_000);
  expect(differing(cluster)).toEqual([`${victim.name}: 1`]);
  expect(victim.status()!.damage!.rebuild).toBeUndefined();
  expect(await maintain(cluster, victim, "rebuild")).toMatchObject({ value: true });
  await cluster.until(() => victim.isRepaired);
  expect(victim.status()!.damage).toEqual({ findings: [], lostFolders: ["lost-engine"] });
  expect(await scrub(cluster)).toEqual(EQUAL);
});

test("without a majority no node is blamed, and a replica that is down is no difference", async () => {
  const cluster = await start();
  const [first, second] = cluster.followers;
  corrupt(first, withValue("odd"));
  second.end("killed");
  await cluster.pass(3000);
  expect(await scrub(cluster)).toEqual({ comparedShards: 0, disputedShards: [1], differing: [] });
});

test("a replica that has differed without a majority keeps its files, until a majority agrees", async () => {
  const cluster = await start();
  const [first, second] = cluster.followers;
  const keepsFiles = async (machine: SimulatedMachine): Promise<boolean> => {
    machine.end("powerLost");
    machine.boot();
    await cluster.pass(3000);
    expect(await maintain(cluster, machine, "rebuild")).toMatchObject({ value: true });
    await cluster.until(() => machine.isRepaired);
    return machine.filesIn("/data/lost-engine").length > 0;
  };
  corrupt(first, withValue("odd"));
  corrupt(second, withValue("other"));
  expect(await scrub(cluster)).toEqual({ comparedShards: 1, disputedShards: [1], differing: [] });
  expect(await keepsFiles(first)).toBe(true);
  await cluster.send(cluster.leader, "SET a old");
  expect(await scrub(cluster)).toEqual(EQUAL);
  expect(await keepsFiles(second)).toBe(false);
});

test("a pass waits only once for a leader that cannot log", async () => {
  const cluster = await start();
  using _ = spyOn(Replica.prototype, "proposeRaw").mockReturnValue(undefined);
  const beganMs = cluster.clock.nowMs();
  expect(await scrub(cluster)).toEqual({ ...EQUAL, comparedShards: 0 });
  expect(cluster.clock.nowMs() - beganMs).toBeWithin(10_000, 20_000);
});

test("the only intact node refuses a rebuild, and stays intact", async () => {
  const cluster = await start();
  for (const { components } of cluster.followers) components!.damage.setDiffers(0, true);
  await cluster.pass(3000);
  expect(await maintain(cluster, cluster.leader, "rebuild")).toMatchObject({ error: "BAD_REQUEST" });
  expect(cluster.leader.status()!.damage).toBeUndefined();
});

test("a replica keeps its rate, and releases a snapshot that is not read", async () => {
  const cluster = await start();
  const ask = (action: "begin" | "read" | "readFast", token: number) =>
    cluster.run(
      cluster.leader.execute({ kind: "compareShard", action, shard: shardId(1), token, index: 0 }, "forward"),
    );
  for (const token of [1, 2, 3]) await ask("begin", token);
  await cluster.pass(20_000);
  const beganMs = cluster.clock.nowMs();
  let requests = 1;
  while (Bun.deepEquals(await ask("read", 1), { kind: "boolean", value: true })) requests++;
  // One value of 2.2 MB takes a second at the scheduled rate, and no request may wait that long.
  expect(requests).toBeGreaterThan(2);
  expect(cluster.clock.nowMs() - beganMs).toBeGreaterThan(1000);
  expect(await ask("readFast", 2)).toMatchObject({ value: expect.any(Uint8Array) });
  await cluster.pass(20_000);
  expect(await ask("read", 3)).toMatchObject({ kind: "value", value: undefined });
});

test("an attempt whose reply is lost shares no token with the next, which hashes later data", async () => {
  const cluster = await start();
  const { proposeRaw } = Replica.prototype;
  const tokens: number[] = [];
  using spy = spyOn(Replica.prototype, "proposeRaw");
  spy.mockImplementation(function (this: Replica, ...commands) {
    const index = proposeRaw.apply(this, commands);
    const [command] = commands;
    return command && "token" in command && tokens.push(command.token) === 1 ? undefined : index;
  });
  expect(await scrub(cluster)).toEqual(EQUAL);
  expect(new Set(tokens).size).toBe(3);
});
