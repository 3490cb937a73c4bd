/** What nodes do about damaged tables: `docs/internals/decisions/repair.md#damaged-tables`. */
import { describe, expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { checkDamage } from "../../../src/health/damage.ts";
import { DEFAULT_SNAPSHOT_SIZES } from "../../../src/replica/snapshot/snapshot-format.ts";
import { testSeed } from "../../support/seed.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { atShare, DamagedCluster, KEYS, storedValue } from "./damaged-cluster.ts";

const SEED = testSeed("damage");
const LOAD = [
  "INCR a; APPEND log x",
  "MULTI; INCR c; INCR d; EXEC",
  "RPUSH jobs 1; BLPOP jobs 1",
  "HINCRBY h f 1",
];
/** A snapshot of the keys then takes hundreds of round trips. */
const SLOW_SNAPSHOTS = { snapshots: { ...DEFAULT_SNAPSHOT_SIZES, partBytes: 256, windowBytes: 256 } };

const rebuildOf = (machine: SimulatedMachine) => machine.status()?.damage?.rebuild;
const keptFilesOf = (machine: SimulatedMachine) => machine.filesIn("/data/damaged/1");
const lostFoldersOf = (machine: SimulatedMachine) => machine.status()?.damage?.lostFolders;
const keptValuesOf = (machine: SimulatedMachine, folder: string) =>
  machine.valuesIn(`/data/lost-engine/${folder}`);
const forAllKeys = (command: (key: string) => string): string => KEYS.map(command).join("; ");

describe.each([1, 4])("with %d groups", (groups) => {
  test.each([
    ["reads", forAllKeys((key) => `GET ${key}`)],
    ["writes", forAllKeys((key) => `SETRANGE ${key} 0 k`)],
    ["a transaction", `MULTI; ${forAllKeys((key) => `SETRANGE ${key} 0 k`)}; EXEC`],
    ["single reads", KEYS.map((key) => `GET ${key}`).join("\n")],
    ["a scan", "KEYS *"],
    ["stale reads", `READONLY; ${forAllKeys((key) => `GET ${key}`)}`],
    ["reads of several keys", `MGET ${KEYS.join(" ")}`],
    ["conditional writes", KEYS.map((key) => `SET ${key} other NX`).join("\n")],
    ["single writes", KEYS.map((key) => `SETRANGE ${key} 0 k`).join("\n")],
  ])("a leader that meets damage in %s is rebuilt, and no client gets an error", async (_, pipeline) => {
    // By default, the connections would hide errors by repeating their commands.
    const cluster = await DamagedCluster.start(SEED, { groups, redisOutage: "errors" });
    const { leader } = cluster;
    await cluster.startRedisClients(cluster.machines, LOAD);
    cluster.flip(leader);
    // With several groups, the damaged block may belong to a group that another node leads.
    for (const { components } of cluster.machines)
      for (const replica of components!.host.replicas) {
        components!.host.hold(replica);
        replica.transferLeadership(nodeId(leader.name));
      }
    await cluster.pass(200);
    // These commands read the tables of the node that receives them, or take a leader's fast path.
    const isLocal = /^(READONLY|MGET|GET[^;]*$)/.test(pipeline);
    const send = await cluster.connect(isLocal ? leader : cluster.followers[0]!);
    const { damage } = leader.components!;
    expect(damage.hasFindings("engine")).toBe(false);
    for (const line of pipeline.split("\n")) {
      const startMs = cluster.clock.nowMs();
      if (!damage.hasFindings("engine")) await cluster.run(send(line));
      expect(cluster.clock.nowMs() - startMs).toBeLessThan(1000);
    }
    expect(leader.status()!.damage!.findings).toMatchObject([
      { store: "engine", what: expect.stringMatching(/checksum/) },
    ]);
    await cluster.untilRepaired([leader]);
    await cluster.expectAllKeys(leader);
    await cluster.expectEqualEnd();
  });
});

test("expiry that meets damage on the leader stops no node", async () => {
  const cluster = await DamagedCluster.start(SEED);
  const { leader } = cluster;
  const send = await cluster.connect(leader);
  await cluster.run(send(forAllKeys((key) => `SET ${key} ${storedValue(key)}${storedValue(key)} PX 3000`)));
  await cluster.flush();
  await cluster.startRedisClients(cluster.machines, LOAD);
  cluster.flip(leader);
  await cluster.untilRepaired([leader]);
  expect(await cluster.run(send(`EXISTS ${KEYS.join(" ")}`))).toEqual(["0"]);
  await cluster.expectEqualEnd();
});

test("a follower that cannot apply an entry stays without data across a restart, and keeps logging", async () => {
  const cluster = await DamagedCluster.start(SEED, { autoRebuild: "off" });
  const [follower, other] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  const send = await cluster.connect(cluster.leader);
  cluster.flip(follower);
  await cluster.run(send(forAllKeys((key) => `APPEND ${key} +`)));
  await cluster.flush();
  follower.end("powerLost");
  follower.boot();
  other.end("killed");
  await cluster.until("the follower runs", () => cluster.replicaOn(follower)?.leader !== undefined);
  expect(cluster.replicaOn(follower)!.hasData).toBe(false);
  const stale = await cluster.connect(follower);
  const replies = await cluster.run(stale(`SET new 1; READONLY; ${forAllKeys((key) => `GET ${key}`)}`));
  expect(replies.slice(2)).toEqual(KEYS.map((key) => `${storedValue(key)}+`));
  await cluster.pass(5000);
  expect(rebuildOf(follower)).toMatchObject({
    isRunning: false,
    needsOperator: true,
    obstacle: expect.stringMatching(/--auto-rebuild/),
  });

  follower.components!.rebuild.request();
  await cluster.untilRepaired([follower]);
  await cluster.expectEqualEnd();
});

test("an entry that only a node without data and the dead leader hold survives", async () => {
  const cluster = await DamagedCluster.start(SEED, { autoRebuild: "off" });
  const { leader } = cluster;
  const [emptied, lagging] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  lagging.end("killed");
  const send = await cluster.connect(leader);
  await cluster.run(send("SET before 1"));
  cluster.loseEngine(emptied);
  await cluster.until("the node runs again", () => cluster.replicaOn(emptied)?.leader !== undefined);
  await cluster.run(send("SET after 2"));
  leader.end("powerLost");
  lagging.boot();
  await cluster.until("the intact node leads", () => cluster.replicaOn(lagging)?.isLeader === true);
  expect(await cluster.run((await cluster.connect(emptied))("MGET before after"))).toEqual([["1", "2"]]);
  await cluster.expectAllKeys(emptied);
});

test("a majority without data serves nothing, and recovers once the intact node returns", async () => {
  const cluster = await DamagedCluster.start(SEED);
  const { leader, followers } = cluster;
  leader.end("killed");
  for (const machine of followers) cluster.loseEngine(machine);
  await cluster.pass(5000);
  for (const machine of followers) {
    for (const pipeline of ["GET key:1", "READONLY; GET key:1", "SET new 1"]) {
      const send = await cluster.connect(machine);
      expect(await cluster.run(send(pipeline)).catch(String)).toContain("LOADING");
    }
  }
  leader.boot();
  await cluster.untilRepaired(followers);
  await cluster.expectAllKeys(followers[0]!);
  await cluster.expectEqualEnd();
});

test("a node without its engine knows the members and splits that its log has dropped", async () => {
  const cluster = await DamagedCluster.start(SEED, { autoRebuild: "off" });
  const { leader } = cluster;
  const [emptied, other] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  const split = { kind: "splitGroup", at: shardId(2), isForced: true, forwarded: false } as const;
  expect(await cluster.run(leader.execute(split, "forward"))).toEqual({ kind: "boolean", value: true });
  await cluster.run((await cluster.connect(leader))("MSET a 1 b 1 c 1 d 1"));
  await cluster.flush();
  const describe = () =>
    emptied.components?.host.replicas.map(({ space, members }) => [space?.shards, members]);
  const before = describe();
  expect(before).toHaveLength(3);
  leader.end("killed");
  other.end("killed");
  cluster.loseEngine(emptied);
  await cluster.until("the node runs again", () => describe() !== undefined);
  expect(describe()).toEqual(before);

  other.boot();
  emptied.components!.rebuild.request();
  await cluster.untilRepaired([emptied]);
  await cluster.expectAllKeys(emptied);
});

test("the groups of a damaged node do not split", async () => {
  const cluster = await DamagedCluster.start(SEED, { autoRebuild: "off" });
  cluster.damage(cluster.followers[0]!);
  await cluster.pass(3000);
  const split = { kind: "splitGroup", at: shardId(2), isForced: true, forwarded: false } as const;
  expect(await cluster.run(cluster.leader.execute(split, "forward"))).toMatchObject({
    error: "UNAVAILABLE",
    message: expect.stringContaining("is damaged"),
  });
});

test("a damaged learner becomes a voter only after its rebuild", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 4, replicas: 3, autoRebuild: "off" });
  const learner = cluster.machines.find((machine) => cluster.replicaOn(machine) === undefined)!;
  const node = nodeId(learner.name);
  const votes = () => cluster.replicaOn(learner)!.members.voters.includes(node);
  const change = (action: "add" | "promote") =>
    cluster.change({ kind: "changeReplica", action, node, shard: shardId(0), forwarded: false });
  await change("add");
  await cluster.pass(3000);
  await cluster.flush();
  cluster.damage(learner);
  await cluster.pass(1000);
  expect(await change("promote")).toBe("TIMEOUT");
  expect(votes()).toBe(false);
  learner.components!.rebuild.request();
  await cluster.until("the node votes", votes);
});

test("a group that shrinks keeps an intact voter", async () => {
  const cluster = await DamagedCluster.start(SEED, { autoRebuild: "off" });
  const { leader, followers } = cluster;
  const [last, other] = followers as [SimulatedMachine, SimulatedMachine];
  const voters = () => cluster.replicaOn(last)!.members.voters;
  for (const machine of followers) cluster.damage(machine);
  await cluster.pass(1000);
  await cluster.change({ kind: "setReplicas", replicas: 1, dryRun: false, forwarded: false });
  for (const { name } of [leader, other])
    await cluster.change({
      kind: "changeMember",
      action: "drain",
      node: nodeId(name),
      successor: "",
      forwarded: false,
    });
  await cluster.pass(10_000);
  expect(voters()).toContain(nodeId(leader.name));
  last.components!.rebuild.request();
  await cluster.until("the rebuilt node is the only voter", () => voters().join() === last.name);
  await cluster.expectAllKeys(last);
});

test("two damaged nodes are rebuilt one after the other, and keep their files until then", async () => {
  const cluster = await DamagedCluster.start(SEED, { groups: 4, sizes: SLOW_SNAPSHOTS });
  const damaged = cluster.followers;
  await cluster.startRedisClients(cluster.machines, LOAD);
  for (const machine of damaged) cluster.damage(machine);
  let checks = 0;
  await cluster.untilRepaired(damaged, () => {
    const emptied = damaged.filter(({ components }) =>
      components!.host.replicas.some(({ hasData }) => !hasData),
    );
    expect(emptied.length).toBeLessThan(2);
    for (const machine of emptied)
      expect(keptFilesOf(machine).length, `check ${++checks}`).toBeGreaterThan(2);
  });
  expect(checks).toBeGreaterThan(10);
  await cluster.expectEqualEnd();
});

test("a node names the holder of the grant that is down", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 5, replicas: 5, sizes: SLOW_SNAPSHOTS });
  const [holder, next] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  cluster.damage(holder);
  await cluster.until("the rebuild has begun", () => !cluster.replicaOn(holder)!.hasData);
  holder.end("killed");
  cluster.damage(next);
  await cluster.until("the node asks for help", () => rebuildOf(next)?.needsOperator === true);
  expect(rebuildOf(next)!.obstacle).toEndWith(`start or replace ${holder.name}`);
});

test("a rebuild copies nothing from a leader whose data differs", async () => {
  const cluster = await DamagedCluster.start(SEED, { sizes: SLOW_SNAPSHOTS });
  const intact = cluster.leader;
  const [rebuilt, differing] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  differing.components!.damage.setDiffers(3, true);
  cluster.damage(rebuilt);
  await cluster.until("the rebuild has begun", () => !cluster.replicaOn(rebuilt)!.hasData);
  intact.end("killed");
  await cluster.pass(20_000);
  expect([cluster.replicaOn(differing)!.isLeader, cluster.replicaOn(rebuilt)!.hasData]).toEqual([
    true,
    false,
  ]);
  expect(keptFilesOf(rebuilt)).not.toEqual([]);
  intact.boot();
  await cluster.untilRepaired([rebuilt]);
});

test.each(["COPY big {big}2", "RENAME big a; RENAME a b; RENAME b c"])(
  "a single node survives %s of a list with a damaged page",
  async (pipeline) => {
    const cluster = await DamagedCluster.start(SEED, { nodes: 1 });
    const send = await cluster.connect(cluster.leader);
    const elements = Array.from({ length: 2000 }, (_, at) => Math.sin(at).toString(36).repeat(12));
    await cluster.run(send(`RPUSH big ${elements.join(" ")}`));
    await cluster.flush();
    cluster.flip(cluster.leader, atShare(0.5));
    expect(await cluster.run(send(pipeline)).catch(String)).toContain("damaged");
    expect(await cluster.run(send("SET new 1; GET new"))).toEqual(["OK", "1"]);
  },
);

test.each([1, 3])(
  "with %d damaged nodes, a step across groups that needs a damaged page fails alone, and leaves no lock",
  async (nodes) => {
    const cluster = await DamagedCluster.start(SEED, { nodes, groups: 4 });
    const send = await cluster.connect(cluster.leader);
    const elements = Array.from({ length: 2000 }, (_, at) => Math.sin(at).toString(36).repeat(12));
    await cluster.run(send(`RPUSH big ${elements.join(" ")}`));
    await cluster.flush();
    for (const machine of cluster.machines) {
      cluster.flip(machine, atShare(0.5));
      machine.components!.damage.add("engine", "", "a wrong checksum");
    }
    await cluster.pass(3000);
    const other = await cluster.connect(cluster.leader);
    const [renamed, written] = await cluster.run(
      Promise.all([send("RENAME big a; MSET b 1 c 1 d 1").catch(String), other("MSET e 1 f 1 g 1 h 1")]),
    );
    expect([renamed, written]).toEqual([expect.stringContaining("damaged on the node's disk"), ["OK"]]);
    const startMs = cluster.clock.nowMs();
    expect(await cluster.run(send("LLEN big; SET a 1 NX; GET d"))).toEqual(["2000", "OK", "1"]);
    expect(cluster.clock.nowMs() - startMs).toBeLessThan(200);
    // Followers learn of the last commit with the next heartbeat.
    await cluster.pass(500);
    for (const { components } of cluster.machines)
      for (const { machine } of components!.host.replicas) expect(machine?.locks.isEmpty).not.toBe(false);
  },
);

test("a single node fails only the steps across groups that need a damaged key", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 1, groups: 4 });
  cluster.flip(cluster.leader);
  const send = await cluster.connect(cluster.leader);
  const failing = new Set<string>();
  for (const key of KEYS) await cluster.run(send(`GET ${key}`)).catch(() => failing.add(key));
  const pipeline = send(forAllKeys((key) => `RENAME ${key} new${key}`));
  expect(await cluster.run(pipeline).catch(String)).toContain("damaged on the node's disk");
  const readable = KEYS.filter((key) => !failing.has(key));
  expect(await cluster.run(send(`MGET new${readable.join(" new")}`))).toEqual([readable.map(storedValue)]);
});

test("a single node survives a transaction across groups that copies a damaged page", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 1, groups: 4 });
  const send = await cluster.connect(cluster.leader);
  const elements = Array.from({ length: 2000 }, (_, at) => Math.sin(at).toString(36).repeat(12));
  await cluster.run(send(`RPUSH big ${elements.join(" ")}`));
  await cluster.flush();
  cluster.flip(cluster.leader, atShare(0.5));
  await cluster.run(send("MULTI; COPY big {big}2; MSET a 1 b 1 c 1 d 1; EXEC"));
  await cluster.until("the node asks for help", () => rebuildOf(cluster.leader)?.needsOperator === true);
  for (let count = 1; count <= 20; count++)
    expect(await cluster.run(send("INCR {big}other"))).toEqual([`${count}`]);
  expect(await cluster.run(send("GET {big}2")).catch(String)).toContain("locked");
  expect(await cluster.stop()).toEqual([]);
});

test.each(["damage", "loseEngine"] as const)(
  "a leader asks for help if the only intact voter needs a snapshot that it cannot send: %s",
  async (harm) => {
    const cluster = await DamagedCluster.start(SEED, { sizes: { logBytesMax: 0 } });
    const { leader } = cluster;
    const [lagging, lost] = cluster.followers as [SimulatedMachine, SimulatedMachine];
    lagging.end("killed");
    await cluster.run((await cluster.connect(leader))("SET new 1"));
    await cluster.flush();
    lost.end("killed");
    cluster[harm](leader);
    lagging.boot();
    await cluster.until("the node asks for help", () => rebuildOf(leader)?.needsOperator === true);
    expect(rebuildOf(leader)!.obstacle).toContain("#repair-the-last-copy");
    lost.boot();
    await cluster.untilRepaired([leader]);
    await cluster.expectEqualEnd();
  },
);

test.each([0.1, 0.5, 0.7])(
  "a single node with damage at %d of its table still expires and evicts keys",
  async (share) => {
    const cluster = await DamagedCluster.start(SEED, { nodes: 1 });
    const { leader } = cluster;
    await cluster.change({
      kind: "limitKeyspace",
      id: undefined,
      bytes: 1 << 20,
      whenFull: "evict",
      forwarded: false,
    });
    const send = await cluster.connect(leader);
    await cluster.run(send(forAllKeys((key) => `SET ${key} ${storedValue(key)}${storedValue(key)} PX 3000`)));
    await cluster.flush();
    cluster.flip(leader, atShare(share));
    await cluster.pass(4000);
    expect(leader.components!.damage.hasFindings("engine")).toBe(true);
    const rowsWith = (text: string): number => {
      using rows = leader.components!.engine.iterate({ skipsDamage: true });
      let count = 0;
      while (rows.next()) if (Buffer.from(rows.key).includes(text)) count++;
      return count;
    };
    // The limit makes each write look up its key, which may need the damaged block.
    await cluster.run(send(forAllKeys((key) => `SET fresh${key} v PX 500`))).catch(String);
    expect(rowsWith("fresh")).toBeGreaterThanOrEqual(KEYS.length);
    await cluster.until("the new keys are deleted", () => rowsWith("fresh") === 0);

    for (let round = 0; round < 8; round++)
      await cluster.run(send(forAllKeys((key) => `SET new${round}${key} ${"v".repeat(1000)}`))).catch(String);
    expect(rowsWith("new7")).toBeGreaterThan(KEYS.length / 2);
    expect(rowsWith("new")).toBeLessThan(4 * KEYS.length);
  },
);

test("if all copies are damaged, every node keeps its tables, and serves what it can read", async () => {
  const cluster = await DamagedCluster.start(SEED);
  for (const machine of cluster.machines) cluster.damage(machine);
  await cluster.startRedisClients(cluster.machines, LOAD);
  await cluster.pass(10_000);
  for (const machine of cluster.machines) {
    expect(rebuildOf(machine)).toMatchObject({
      isRunning: false,
      needsOperator: true,
      obstacle: expect.stringMatching(/#repair-the-last-copy/),
    });
    expect(cluster.replicaOn(machine)!.hasData).toBe(true);
  }
  expect(await cluster.stop()).toEqual([]);
});

test.each(["damaged", "down"])(
  "a node never deletes its old files if its source may have been salvaged: the third node is %s",
  async (state) => {
    const cluster = await DamagedCluster.start(SEED);
    const salvaged = cluster.leader;
    const [rebuilt, third] = cluster.followers as [SimulatedMachine, SimulatedMachine];
    salvaged.components!.damage.add("engine", "1.table", "a wrong checksum");
    cluster.damage(rebuilt);
    if (state === "damaged") cluster.damage(third);
    else {
      // After their restarts, the other nodes have never heard from the third one.
      for (const machine of cluster.machines) machine.end("killed");
      for (const machine of [salvaged, rebuilt]) machine.boot();
    }
    await cluster.pass(10_000);
    rebuilt.end("powerLost");
    // A repair clears the record in the same way.
    salvaged.components!.damage.resolve("engine");
    third.boot();
    await cluster.pass(3000);
    rebuilt.boot();
    await cluster.untilRepaired([rebuilt, third]);
    expect(rebuilt.filesIn("/data/lost-engine/1/1").length).toBeGreaterThan(2);
    expect([...checkDamage(rebuilt.status()!, 0)]).toMatchObject([
      { severity: "warning", cause: expect.stringContaining("lost-engine") },
    ]);

    cluster.damage(rebuilt);
    await cluster.untilRepaired([rebuilt]);
    expect(rebuilt.filesIn("/data/lost-engine")).toHaveLength(1);
  },
);

test.each([
  ["up", "a read"],
  ["down", "a read"],
  ["up", "an entry"],
])(
  "a node that was down during a salvage keeps its data: the third node is %s, and %s has met the damage",
  async (state, finder) => {
    const cluster = await DamagedCluster.start(SEED, { autoRebuild: "off" });
    const salvaged = cluster.leader;
    const [absent, third] = cluster.followers as [SimulatedMachine, SimulatedMachine];
    const rebuild = async (machine: SimulatedMachine): Promise<void> => {
      machine.components!.rebuild.request();
      await cluster.untilRepaired([machine]);
    };
    const send = await cluster.connect(salvaged);
    if (finder === "a read") cluster.damage(absent);
    else {
      cluster.flip(absent);
      await cluster.run(send(forAllKeys((key) => `APPEND ${key} +`)));
      await cluster.flush();
    }
    const { appliedIndex, hasData } = cluster.replicaOn(absent)!;
    expect(hasData).toBe(finder === "a read");
    absent.end("killed");
    await cluster.run(send("SET missed 1"));
    await cluster.flush();
    cluster.damage(salvaged);
    for (const machine of [salvaged, third]) machine.end("killed");
    expect(await salvaged.salvage()).toBe(0);
    for (const machine of state === "up" ? [salvaged, third] : [salvaged]) machine.boot();
    await cluster.pass(5000);
    absent.boot();
    await cluster.pass(5000);
    // The repair has shortened the log, and a snapshot would replace the data before the rebuild keeps it.
    expect(cluster.replicaOn(absent)!.appliedIndex).toBeLessThanOrEqual(appliedIndex);
    await rebuild(absent);
    expect(lostFoldersOf(absent)).toEqual(["lost-engine"]);

    // The salvaged node must first hear that its source is intact.
    await cluster.pass(1000);
    expect(salvaged.filesIn("/data")).not.toContain("/data/damage.json");
    await rebuild(salvaged);
    expect(lostFoldersOf(salvaged)).toBeUndefined();
  },
);

test.each(["damage", "loseEngine"] as const)(
  "a node that differs from the majority never deletes its old files: %s",
  async (harm) => {
    const cluster = await DamagedCluster.start(SEED);
    const [differing, other] = cluster.followers as [SimulatedMachine, SimulatedMachine];
    const verdict = {
      kind: "compareShard",
      action: "differs",
      shard: shardId(3),
      token: 0,
      index: 0,
    } as const;
    await cluster.run(differing.execute(verdict, "forward"));
    for (const machine of [differing, other]) {
      cluster[harm](machine);
      await cluster.until("the rebuild has begun", () => rebuildOf(machine)?.isRunning === true);
      await cluster.untilRepaired([machine]);
    }
    expect([lostFoldersOf(differing), lostFoldersOf(other)]).toEqual([["lost-engine"], undefined]);
  },
);

test.each([
  ["differs", "intact"],
  ["differs", "damaged"],
  ["disputed", "intact"],
] as const)("no snapshot replaces the data of a replica that has differed: %s, %s", async (action, files) => {
  const cluster = await DamagedCluster.start(SEED, { sizes: { logBytesMax: 0 } });
  const [lagging] = cluster.followers as [SimulatedMachine];
  const verdict = { kind: "compareShard", action, shard: shardId(3), token: 0, index: 0 } as const;
  await cluster.run(lagging.execute(verdict, "forward"));
  if (files === "damaged") cluster.damage(lagging);
  lagging.end("killed");
  await cluster.run((await cluster.connect(cluster.leader))("SET missed 1"));
  await cluster.flush();
  const { appliedIndex } = cluster.replicaOn(cluster.leader)!;
  lagging.boot();
  await cluster.until(
    "it has caught up",
    () => (cluster.replicaOn(lagging)?.appliedIndex ?? 0) >= appliedIndex,
  );
  expect(keptFilesOf(lagging).length + lagging.filesIn("/data/lost-engine").length).toBeGreaterThan(0);
  await cluster.untilRepaired([lagging]);
  expect(lostFoldersOf(lagging)).toEqual(["lost-engine"]);
  expect(lagging.filesIn("/data/lost-engine")).toEqual(["/data/lost-engine/1"]);
  await cluster.expectEqualEnd();
});

test.each([1, 4])(
  "an intact node keeps its data once before the snapshots of %d salvaged groups",
  async (groups) => {
    const cluster = await DamagedCluster.start(SEED, { groups, sizes: { logBytesMax: 0 } });
    const salvaged = cluster.leader;
    const [lagging, third] = cluster.followers as [SimulatedMachine, SimulatedMachine];
    const catchUp = async (): Promise<void> => {
      third.boot();
      await cluster.pass(5000);
      await cluster.run((await cluster.connect(cluster.leader))(forAllKeys((key) => `SET ${key} missed`)));
      await cluster.change({ kind: "recordBackup", timeMs: 1, forwarded: false });
      await cluster.flush();
      third.end("killed");
      lagging.boot();
      await cluster.pass(10_000);
      expect(lagging.digest(shardId(3))).toEqual(salvaged.digest(shardId(3))!);
    };
    cluster.flip(salvaged);
    for (const machine of [lagging, salvaged]) machine.end("killed");
    expect(await salvaged.salvage()).toBe(0);
    salvaged.boot();
    await catchUp();
    expect(await keptValuesOf(lagging, "before-salvage")).toEqual(
      expect.arrayContaining(KEYS.map(storedValue)),
    );
    lagging.end("powerLost");
    await catchUp();
    expect(lagging.filesIn("/data/lost-engine")).toHaveLength(1);
    expect(lostFoldersOf(salvaged)).toBeUndefined();
  },
);

test.each(["before-salvage", "disputed"])(
  "a node keeps the data of a removed replica: %s",
  async (folder) => {
    const cluster = await DamagedCluster.start(SEED, { nodes: 4, replicas: 3 });
    const holders = cluster.followers.filter((machine) => cluster.replicaOn(machine) !== undefined);
    const [drained, salvaged] = holders as [SimulatedMachine, SimulatedMachine];
    if (folder === "disputed") drained.components!.damage.setDisputed(3, true);
    else {
      cluster.flip(salvaged);
      salvaged.end("killed");
      expect(await salvaged.salvage()).toBe(0);
      salvaged.boot();
      await cluster.pass(5000);
    }
    const node = nodeId(drained.name);
    await cluster.change({ kind: "changeMember", action: "drain", node, successor: "", forwarded: false });
    await cluster.until("the replica is removed", () => cluster.replicaOn(drained) === undefined);
    expect(await keptValuesOf(drained, folder)).toEqual(expect.arrayContaining(KEYS.map(storedValue)));
  },
);

test("the snapshots that a damaged node cannot take do not hold up those of another node", async () => {
  const layout = { nodes: 5, replicas: 5, groups: 4, autoRebuild: "off", sizes: { logBytesMax: 0 } } as const;
  const cluster = await DamagedCluster.start(SEED, layout);
  const { leader } = cluster;
  const [damaged, intact] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  damaged.components!.damage.add("engine", "1.table", "a wrong checksum");
  for (const machine of [damaged, intact]) machine.end("killed");
  await cluster.pass(3000);
  for (const { components } of cluster.machines)
    for (const replica of components?.host.replicas ?? []) {
      components!.host.hold(replica);
      replica.transferLeadership(nodeId(leader.name));
    }
  await cluster.run((await cluster.connect(leader))(forAllKeys((key) => `SET ${key} new`)));
  await cluster.flush();
  damaged.boot();
  await cluster.until("the damaged node runs", () => damaged.components !== undefined);
  // The node keeps disputed data until an operator decides.
  spyOn(damaged.components!.damage, "isDisputed").mockReturnValue(true);
  await cluster.pass(1000);
  intact.boot();
  const startMs = cluster.clock.nowMs();
  const indexOf = (machine: SimulatedMachine, shard: number) =>
    machine.components?.host.replicaOf(shardId(shard))?.appliedIndex ?? 0;
  const indexes = [0, 1, 2, 3].map((shard) => indexOf(leader, shard));
  await cluster.until("the intact node catches up", () =>
    indexes.every((index, shard) => indexOf(intact, shard) >= index),
  );
  expect(cluster.clock.nowMs() - startMs).toBeLessThan(DEFAULT_SNAPSHOT_SIZES.giveUpMs / 2);
});

test("the snapshots that a damaged node cannot take yet do not hold up that of the system group", async () => {
  const cluster = await DamagedCluster.start(SEED, { groups: 4, sizes: { logBytesMax: 0 } });
  const { leader } = cluster;
  const [lagging] = cluster.followers as [SimulatedMachine];
  lagging.components!.damage.add("engine", "1.table", "a wrong checksum");
  lagging.end("killed");
  await cluster.pass(3000);
  // One node then has more snapshots to send than it may send at once.
  for (const { components } of cluster.machines)
    for (const replica of components?.host.replicas ?? []) {
      components!.host.hold(replica);
      replica.transferLeadership(nodeId(leader.name));
    }
  await cluster.run((await cluster.connect(leader))(forAllKeys((key) => `SET ${key} new`)));
  await cluster.change({ kind: "recordBackup", timeMs: 1, forwarded: false });
  await cluster.flush();
  lagging.boot();
  const startMs = cluster.clock.nowMs();
  await cluster.untilRepaired([lagging]);
  expect(cluster.clock.nowMs() - startMs).toBeLessThan(DEFAULT_SNAPSHOT_SIZES.giveUpMs / 2);
});

test("a damaged node keeps its tables while the intact nodes are down", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 5, replicas: 3 });
  const holders = cluster.machines.filter((machine) => cluster.replicaOn(machine) !== undefined);
  const [intact, ...damaged] = holders as [SimulatedMachine, ...SimulatedMachine[]];
  intact.end("killed");
  for (const machine of damaged) cluster.damage(machine);
  await cluster.pass(10_000);
  for (const machine of damaged) expect(cluster.replicaOn(machine)!.hasData).toBe(true);
  await cluster.run((await cluster.connect(damaged[0]!))("SET new 1"));
  intact.boot();
  await cluster.untilRepaired(damaged);
  await cluster.expectAllKeys(damaged[0]!);
});

test("new damage in the middle of a snapshot starts that snapshot again", async () => {
  const cluster = await DamagedCluster.start(SEED, { sizes: SLOW_SNAPSHOTS });
  const [follower] = cluster.followers as [SimulatedMachine];
  cluster.damage(follower);
  const { engine, damage } = follower.components!;
  const hasPart = () => !damage.hasFindings("engine") && engine.stats().memtableBytes > 10_000;
  await cluster.until("a part of the snapshot has arrived", hasPart);
  damage.add("engine", "", "more damage");
  await cluster.untilRepaired([follower]);
  await cluster.expectEqualEnd();
});

test("a rebuild survives a power loss at any of its disk operations", async () => {
  const cluster = await DamagedCluster.start(SEED, { groups: 4 });
  const [follower] = cluster.followers as [SimulatedMachine];
  let crashes = 0;
  for (let operations = 0; crashes === operations / 7; operations += 7) {
    await cluster.run((await cluster.connect(cluster.leader))(`APPEND log ${operations}`));
    follower.components!.rebuild.request();
    await cluster.until("the rebuild is granted", () => follower.components!.rebuild.isGranted);
    follower.endAtOperation(operations, "powerLost");
    await cluster.untilRepaired([follower], () => {
      if (!follower.isRunning) crashes++;
      follower.boot();
    });
    follower.endAtOperation(Number.POSITIVE_INFINITY, "powerLost");
    await cluster.expectEqualEnd();
  }
  expect(crashes).toBeGreaterThan(5);
});

test("a single node that cannot read its table still reports its status", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 1 });
  const node = cluster.leader;
  const table = node.components!.engine.files().find(({ kind }) => kind === "table")!;
  node.harm(table.path, "cannot read", cluster.random);
  const send = await cluster.connect(node);
  // After a flush of the keys, the status must read the import mark from the table again.
  const reply = await cluster.run(send("FLUSHALL")).catch(String);
  expect(reply).toContain("damaged on the node's disk; nothing was changed");
  await cluster.until("the node asks for help", () => rebuildOf(node)?.needsOperator === true);
});

test("a single node fails only the commands that need the damaged block, and remembers it", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 1 });
  const [node] = cluster.machines as [SimulatedMachine];
  cluster.flip(node);
  const send = await cluster.connect(node);
  const failing: string[] = [];
  for (const key of KEYS) await cluster.run(send(`GET ${key}`)).catch(() => failing.push(key));
  expect(failing.length).toBeWithin(1, 40);
  const pipeline = send(`INCR n; APPEND ${failing[0]} x; INCR n`);
  expect(await cluster.run(pipeline).catch(String)).toContain("damaged on the node's disk");
  expect(await cluster.run(send("GET n"))).toEqual(["2"]);

  await cluster.flush();
  node.end("powerLost");
  node.boot();
  await cluster.until("the node runs again", () => rebuildOf(node)?.obstacle !== undefined);
  expect(rebuildOf(node)).toMatchObject({
    needsOperator: true,
    obstacle: expect.stringMatching(/no other voter.*engine repair/),
  });
  expect(await cluster.stop()).toEqual([]);
});

test("a damaged leader is rebuilt while large steps make the other nodes pause all the time", async () => {
  const cluster = await DamagedCluster.start(SEED, { sizes: { server: { largeBytes: 512 } } });
  const { leader, followers } = cluster;
  const send = await cluster.connect(followers[0]!);
  cluster.repeat(() => send(`SET large ${"x".repeat(2000)}`));
  await cluster.pass(1000);
  expect(followers.map(({ components }) => components!.host.handover.candidacy.reason)).toEqual([
    "pausing",
    "pausing",
  ]);
  cluster.damage(leader);
  await cluster.pass(2000);
  expect(followers.map(({ name }) => name)).toContain(cluster.leader.name);
  await cluster.untilRepaired([leader]);
  await cluster.stop();
  await cluster.until("the pauses have ended, and the node leads again", () => cluster.leader === leader);
  await cluster.expectEqualEnd();
});
