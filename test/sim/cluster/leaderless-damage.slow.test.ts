/** A node whose leaderless engine is damaged keeps serving, and rebuilds that engine. */

import { expect, spyOn, test } from "bun:test";
import { keyspaceId, nodeId, shardId } from "../../../protocol/ids.ts";
import {
  type ClientRequest,
  type ClientResponse,
  NO_SESSION,
  type QuorumSettings,
} from "../../../protocol/messages.ts";
import { decodeVector } from "../../../src/leaderless/core/record-format.ts";
import type { Timestamp } from "../../../src/leaderless/core/version.ts";
import { deadKey, recordKey } from "../../../src/leaderless/keys.ts";
import { Repair } from "../../../src/leaderless/repair.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import type { Harm } from "../faults/table-damage.ts";
import { bootFounders, type Choices } from "../world/boot-founders.ts";
import type { SimulatedMachine as Machine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { atShare } from "./damaged-cluster.ts";

const SEED = testSeed("leaderless-damage");
const SHARD = shardId(0);
const KEYSPACE = keyspaceId(1);
const DONE = { kind: "boolean" };
const AT_ONE = { quorum: { level: "one", context: undefined } } as const;

const target = (key: string) => ({ keyspace: KEYSPACE, key: utf8(key), stamp: NO_SESSION });
const put = (key: string, value = key) =>
  ({ ...target(key), kind: "put", value: utf8(value), condition: "always" }) as const;
const get = (key: string, consistency: "one" | "quorum" = "quorum") =>
  ({ keyspace: KEYSPACE, key: utf8(key), kind: "get", consistency }) as const;
const SCAN = {
  kind: "scan",
  start: new Uint8Array(0),
  end: undefined,
  limit: 100,
  keysOnly: false,
  consistency: "quorum",
  shard: SHARD,
  keyspace: KEYSPACE,
} as const;

const engineOf = (machine: Machine) => machine.components!.leaderless.engine!;
const statusOf = (machine: Machine) => machine.components?.rebuild.status;
const keepsFiles = (machine: Machine) => machine.filesIn("/data/lost-quorum").length > 0;
const isRepaired = (machine: Machine) => machine.isRepaired;

const suspendRepairs = () => spyOn(Repair.prototype, "tick").mockImplementation(() => {});

interface Options extends Partial<Choices> {
  readonly nodes?: number;
  readonly quorum?: Partial<QuorumSettings>;
}

/** Starts a cluster with one shard. Without `repairsLeaderless`, only a new leader starts anti-entropy. */
async function start({ nodes = 3, quorum, ...choices }: Options = {}) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  const replicas = Math.min(3, nodes);
  const all = bootFounders(names, {
    network,
    random,
    shards: 1,
    replicas,
    repairsLeaderless: false,
    ...choices,
  });
  const until = (condition: () => unknown) =>
    clock.until(() => {
      for (const { failures } of all) if (failures.length > 0) throw new Error(failures[0]);
      return Boolean(condition());
    }, 30_000);
  const pass = (durationMs: number): Promise<void> => {
    const endMs = clock.nowMs() + durationMs;
    return until(() => clock.nowMs() >= endMs);
  };
  const settle = async <T>(work: Promise<T>): Promise<T> => {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await until(() => isSettled);
    return work;
  };
  const execute = (machine: Machine, request: ClientRequest) => settle(machine.execute(request, "forward"));
  const write = async (machine: Machine, request: ClientRequest): Promise<void> => {
    expect(await execute(machine, request)).toMatchObject(DONE);
    await pass(50);
  };
  /** The value, or the name of the error. */
  const read = async (machine: Machine, key: string, level?: "one"): Promise<string | undefined> => {
    const answer = await execute(machine, get(key, level));
    if (typeof answer !== "string" && answer.kind === "value") return answer.value && fromUtf8(answer.value);
    return typeof answer !== "string" && answer.kind === "error" ? answer.error : String(answer);
  };
  /** Flushes the memtable, and returns the path of its table. */
  const flush = async (machine: Machine): Promise<string> => {
    await settle(engineOf(machine).flush());
    const tables = engineOf(machine)
      .files()
      .filter(({ kind }) => kind === "table");
    return tables.toSorted((a, b) => a.number - b.number).at(-1)!.path;
  };
  const boot = async (machine: Machine): Promise<void> => {
    machine.boot();
    await until(() => machine.components);
  };
  /** Damages files while the node is down, so that no cache hides the damage. */
  const harm = async (machine: Machine, paths: readonly string[], how: Harm = "loses"): Promise<void> => {
    machine.end("killed");
    for (const path of paths) machine.harm(path, how, random);
    await boot(machine);
  };
  const change = (machine: Machine, action: "drain" | "remove", { name }: Machine) =>
    write(machine, { kind: "changeMember", action, node: nodeId(name), successor: "", forwarded: false });

  await pass(2000);
  const settings = { read: "quorum", write: "quorum", conflicts: "lww", ...quorum } as const;
  await execute(all[0]!, {
    kind: "createKeyspace",
    name: "k",
    mode: "quorum",
    quorum: settings,
    token: 1,
    forwarded: false,
  });
  await pass(1000);
  const [a, b, c] = all.filter((machine) => machine.describe(SHARD, 0)) as [Machine, Machine, Machine];
  return {
    network,
    random,
    all,
    a,
    b,
    c,
    until,
    pass,
    settle,
    execute,
    write,
    read,
    flush,
    boot,
    harm,
    change,
  };
}

/** Only `a` and `c` acknowledge the key `k`. Then `a` loses it, and `c` fails as the rebuild begins. */
async function refillWithoutVoter(options?: Options) {
  const cluster = await start(options);
  const { a, b, c, boot, flush, harm, pass, until, write } = cluster;
  // A new leader would bring the key to `b`.
  using _repairs = suspendRepairs();
  b.end("killed");
  await pass(1500);
  await write(a, put("k"));
  const table = await flush(a);
  a.end("killed");
  await boot(b);
  await harm(a, [table]);
  await until(() => statusOf(a)?.isRunning);
  c.end("killed");
  await pass(3000);
  return cluster;
}

test("without automatic rebuilds, other replicas serve the requests that need a damaged table", async () => {
  const { a, b, execute, flush, harm, pass, read, settle, write } = await start({ autoRebuild: "off" });
  await write(a, put("k"));
  await harm(a, [await flush(a)]);
  await pass(2000);
  expect([await read(a, "k"), await read(a, "k", "one"), await read(b, "k")]).toEqual(["k", "k", "k"]);
  for (const machine of [a, b])
    expect(await execute(machine, SCAN)).toMatchObject({ entries: [{ key: utf8("k") }] });
  await write(a, put("k", "put"));
  expect(await read(a, "k")).toBe("put");
  const entries = [{ key: utf8("k"), value: utf8("batch") }];
  await write(a, { kind: "batch", stamp: NO_SESSION, keyspace: KEYSPACE, entries });
  expect(await read(a, "k")).toBe("batch");
  expect(await settle(a.execute(get("k"), "redirect"))).toMatchObject({ error: "NOT_LEADER" });
  expect(statusOf(a)).toMatchObject({ isRunning: false, obstacle: expect.stringContaining("auto-rebuild") });
});

test("other replicas take the writes of a node whose damage blocks its compactions", async () => {
  const sizes = { engine: { level0Tables: 2, level0TablesSlow: 3, level0TablesStop: 5 } };
  const { a, flush, harm, pass, write } = await start({ autoRebuild: "off", sizes });
  await write(a, put("k"));
  const table = await flush(a);
  await write(a, put("readable"));
  await harm(a, [table]);
  await pass(2000);
  while (!engineOf(a).isBlockedByDamage) {
    await write(a, put("readable"));
    await flush(a);
  }
  await write(a, put("readable"));
});

test("the write that discovers the damage succeeds on another replica", async () => {
  const { a, flush, random, read, write } = await start();
  await write(a, put("k"));
  a.harm(await flush(a), "cannot read", random);
  expect(statusOf(a)).toBeUndefined();
  await write(a, put("k", "new"));
  expect(statusOf(a)).toBeDefined();
  expect(await read(a, "k")).toBe("new");
});

test.each([
  [3, { entries: [{ key: utf8("k") }] }],
  [1, { error: "INTERNAL" }],
])(
  "a backup reads the leader's damaged records from the other replicas, if any: %d nodes",
  async (nodes, result) => {
    const { a, all, execute, flush, random, write } = await start({ nodes, autoRebuild: "off" });
    await write(a, put("k"));
    const leader = all.find(({ components }) => components!.host.replicaOf(SHARD)!.isLeader)!;
    leader.harm(await flush(leader), "cannot read", random);
    const request = {
      kind: "readRecords",
      shard: SHARD,
      id: KEYSPACE,
      after: undefined,
      forwarded: false,
    } as const;
    expect(await execute(a, request)).toMatchObject(result);
    expect(statusOf(leader)).toBeDefined();
  },
);

test("an unreadable record does not count as a missing one", async () => {
  const { a, b, c, boot, flush, harm, pass, read, write } = await start();
  b.end("killed");
  await pass(1500);
  await write(a, put("k"));
  c.end("killed");
  await harm(a, [await flush(a)]);
  await boot(b);
  await pass(2000);
  expect(await read(b, "k")).toBe("UNAVAILABLE");
  expect(statusOf(a)).toMatchObject({ isRunning: false, obstacle: expect.stringContaining(c.name) });
});

test("a damaged replica that reaches no other one lets the client try again", async () => {
  const { a, b, c, flush, harm, pass, read, write } = await start({ autoRebuild: "off" });
  await write(a, put("k"));
  await harm(a, [await flush(a)]);
  await pass(2000);
  for (const machine of [b, c]) machine.end("killed");
  await pass(500);
  expect(await read(a, "k", "one")).toBe("UNAVAILABLE");
});

test("a single node fails only the requests for damaged keys, and keeps its files", async () => {
  const { a, execute, flush, harm, pass, read, write } = await start({ nodes: 1 });
  await write(a, put("old"));
  const table = await flush(a);
  await write(a, put("new"));
  await flush(a);
  await harm(a, [table]);
  await pass(2000);
  await write(a, put("new", "newer"));
  expect(await read(a, "new")).toBe("newer");
  expect(await execute(a, get("old"))).toMatchObject({ message: expect.stringContaining("damaged") });
  expect(statusOf(a)).toMatchObject({
    isRunning: false,
    needsOperator: true,
    obstacle: expect.stringContaining("engine repair"),
  });
});

test("a rebuild that would stop the quorum waits for the operator", async () => {
  const { a, b, flush, pass, random, read, until, write } = await start({ nodes: 2 });
  await write(a, put("k"));
  const table = await flush(a);
  await write(a, put("other"));
  a.harm(table, "flips a bit of", random);
  a.components!.scrubber.begin();
  await pass(3000);
  expect(statusOf(a)).toMatchObject({
    isRunning: false,
    obstacle: expect.stringContaining("flotilla rebuild"),
  });
  expect(await read(b, "other")).toBe("other");
  a.components!.rebuild.request();
  await until(() => a.isRepaired);
  expect(await read(a, "k", "one")).toBe("k");
});

test("a rebuild restores the lost records, and hands over a sloppy write that no other replica has", async () => {
  const { a, b, c, boot, flush, harm, pass, read, until, write } = await start({ quorum: { sloppy: true } });
  await write(a, put("lost"));
  const table = await flush(a);
  for (const machine of [b, c]) machine.end("killed");
  await pass(1500);
  await write(a, put("lost2", "first"));
  const newer = await flush(a);
  expect(newer).not.toBe(table);
  await harm(a, [table]);
  // No hint is delivered before the rebuild.
  await until(() => a.components!.leaderless.host);
  a.components!.leaderless.host!.hints.deliver = () => {};
  for (const machine of [b, c]) await boot(machine);
  await until(() => a.isRepaired);
  for (const machine of [a, b, c])
    expect([await read(machine, "lost", "one"), await read(machine, "lost2", "one")]).toEqual([
      "lost",
      "first",
    ]);
  expect(keepsFiles(a)).toBe(false);
});

test("a rebuild keeps the old files if a lost table hides a record that no other replica has", async () => {
  const { a, b, c, boot, flush, harm, pass, until, write } = await start();
  for (const machine of [b, c]) machine.end("killed");
  await pass(1500);
  await write(a, { ...put("k"), ...AT_ONE });
  await flush(a);
  for (const key of ["a", "z"]) await write(a, { ...put(key), ...AT_ONE });
  await harm(a, [await flush(a)]);
  for (const machine of [b, c]) await boot(machine);
  await until(() => a.isRepaired);
  expect(keepsFiles(a)).toBe(true);
  expect(a.status()!.damage).toEqual({ findings: [], lostFolders: ["lost-quorum"] });
});

test.each([
  ["data block", 0, false],
  ["index", 0.5, true],
  ["footer", 0.99, true],
])("a rebuild keeps a table only if it cannot search it: damaged %s", async (_part, share, isKept) => {
  const { a, boot, flush, read, until, write } = await start();
  await write(a, put("k"));
  const table = await flush(a);
  a.end("killed");
  a.harm(table, "flips a bit of", atShare(share));
  await boot(a);
  expect(await read(a, "k", "one")).toBe("k");
  await until(() => a.isRepaired);
  expect(keepsFiles(a)).toBe(isKept);
});

test("a key whose purged deletion was in the damaged table does not return", async () => {
  const { a, b, c, flush, harm, read, until, write } = await start({ repairsLeaderless: true });
  await write(a, put("k"));
  await flush(a);
  await write(a, { ...target("k"), kind: "delete" });
  const key = recordKey({ ...target("k"), shard: SHARD });
  await until(() => [a, b, c].every((machine) => engineOf(machine).getSync(key) === undefined));
  await harm(a, [await flush(a)]);
  await until(() => a.isRepaired);
  expect([await read(a, "k", "one"), await read(b, "k", "one")]).toEqual([undefined, undefined]);
});

test("a tombstone whose index entry was lost is still purged", async () => {
  const { a, b, c, flush, harm, settle, until, write } = await start({ repairsLeaderless: true });
  await write(a, put("other"));
  const table = await flush(a);
  await write(a, { ...target("k"), kind: "delete" });
  const place = { ...target("k"), shard: SHARD };
  const batch = engineOf(a).newBatch();
  batch.deleteRange(deadKey(place, 0 as Timestamp), deadKey(place, Number.MAX_SAFE_INTEGER as Timestamp));
  await settle(engineOf(a).write(batch));
  await harm(a, [table]);
  await until(() => a.isRepaired);
  await until(() => [a, b, c].every((machine) => engineOf(machine).getSync(recordKey(place)) === undefined));
});

test("a refilling replica counts toward no read quorum until it has heard from every voter", async () => {
  const { a, b, c, boot, execute, pass, read, until } = await refillWithoutVoter();
  for (const isRestarted of [false, true]) {
    if (isRestarted) {
      a.end("powerLost");
      await boot(a);
      await pass(3000);
    }
    expect([await read(a, "k"), await read(b, "k")]).toEqual(["UNAVAILABLE", "UNAVAILABLE"]);
    expect(await execute(b, SCAN)).toMatchObject({ error: "UNAVAILABLE" });
    expect(statusOf(a)).toMatchObject({ isRunning: true, obstacle: expect.stringContaining(c.name) });
    expect(a.filesIn("/data/damaged-quorum")).not.toEqual([]);
  }
  using _repairs = suspendRepairs();
  await boot(c);
  await until(() => a.isRepaired);
  expect(await read(a, "k", "one")).toBe("k");
});

test("a refilling replica coordinates no scan of a backup", async () => {
  const { a, until } = await refillWithoutVoter();
  let answer: unknown;
  a.components!.leaderless.host!.execute(SHARD, SCAN, { reply: (_id, response) => (answer = response) }, 0);
  await until(() => answer);
  expect(answer).toMatchObject({ error: "UNAVAILABLE" });
});

test.each(["refilling", "intact"])(
  "a repair led by the %s replica does not count the refilling one",
  async (led) => {
    const { a, b, settle } = await refillWithoutVoter();
    const { repair } = (led === "refilling" ? a : b).components!.leaderless.host!;
    await settle(repair.repair(SHARD));
    expect(repair.hasMerged(SHARD)).toBe(false);
  },
);

test("a refill skips a voter that the operator has removed, and keeps the old files", async () => {
  const { a, b, c, change, until, write } = await refillWithoutVoter({ nodes: 4 });
  await change(b, "remove", c);
  await until(() => a.isRepaired);
  expect(keepsFiles(a)).toBe(true);
  await until(() => {
    const { voters, outgoing } = a.describe(SHARD, 0)!;
    return voters.length === 3 && ![...voters, ...outgoing].includes(nodeId(c.name));
  });
  await write(a, put("k"));
});

test("a second damage during the refill repeats the rebuild", async () => {
  const { a, b, c, boot, flush, harm, read, until, write } = await refillWithoutVoter();
  await write(b, { ...put("later"), ...AT_ONE });
  await harm(a, [await flush(a)]);
  await boot(c);
  await until(() => a.isRepaired);
  expect([await read(a, "k", "one"), await read(a, "later", "one")]).toEqual(["k", "later"]);
  // The first files may hold the last copy of a record that the second damage has hit.
  expect(a.filesIn("/data/lost-quorum/1/1")).not.toEqual([]);
});

test.each([2, 3])("%d damaged replicas restore each other's records, and keep their files", async (count) => {
  const { a, b, c, flush, harm, pass, read, until, write } = await start();
  const victims = [a, b, c].slice(0, count);
  await write(a, put("k"));
  const tables: string[] = [];
  for (const victim of victims) tables.push(await flush(victim));
  await write(a, put("later"));
  for (const victim of victims) victim.end("killed");
  for (const [at, victim] of victims.entries()) await harm(victim, [tables[at]!]);
  if (count === 3) {
    await pass(4000);
    expect(statusOf(a)).toMatchObject({
      isRunning: false,
      obstacle: expect.stringContaining("no intact replica"),
    });
    expect(await read(a, "later")).toBe("later");
    a.components!.rebuild.request();
  }
  await until(() => victims.every(isRepaired));
  expect(victims.some(keepsFiles)).toBe(true);
  for (const victim of victims) {
    expect(await read(victim, "later", "one")).toBe("later");
    expect(await read(victim, "k", "one")).toBe(count === 3 ? undefined : "k");
  }
});

test.each(["CURRENT", ".wal", ""])("an engine that has lost the files *%s is refilled", async (suffix) => {
  const { a, harm, read, until, write } = await start();
  await write(a, put("k"));
  await harm(
    a,
    a.filesIn("/data/quorum").filter((path) => path.endsWith(suffix)),
  );
  await until(() => a.isRepaired && a.components!.leaderless.host);
  expect(await read(a, "k", "one")).toBe("k");
  expect(keepsFiles(a)).toBe(true);
});

test("an engine that does not open needs no grant, because a refilling node may wait for it", async () => {
  const { a, c, harm, until } = await refillWithoutVoter();
  await harm(c, ["/data/quorum/CURRENT"]);
  await until(() => a.isRepaired && c.isRepaired);
});

test("a rebuilt node writes siblings as a new actor", async () => {
  const { a, execute, flush, harm, until, write } = await start({ quorum: { conflicts: "siblings" } });
  const blind = { quorum: { level: undefined, context: undefined } };
  await write(a, { ...put("k", "1"), ...blind });
  await harm(a, [await flush(a)]);
  await until(() => a.isRepaired);
  await write(a, { ...put("k", "2"), ...blind });
  const answer = await execute(a, get("k"));
  expect(answer).toMatchObject({ values: [utf8("1"), utf8("2")] });
  expect(decodeVector((answer as { context: Uint8Array }).context)).toHaveLength(2);
});

test("a counter keeps the increments of a rebuilt node", async () => {
  const { a, execute, flush, harm, pass, until } = await start({ quorum: { conflicts: "counter" } });
  const increment = { ...target("k"), kind: "increment", delta: 5n } as const;
  await execute(a, increment);
  await harm(a, [await flush(a)]);
  await pass(500);
  expect(await execute(a, { ...increment, ...AT_ONE })).toMatchObject({ value: 10n });
  await until(() => a.isRepaired);
  expect(await execute(a, increment)).toMatchObject({ value: 15n });
});

test("requests that are in flight when the rebuild begins get their responses", async () => {
  const { a, flush, pass, settle, until, write } = await start();
  await write(a, put("k"));
  // Damage in the first block leaves the node able to read other keys.
  a.harm(await flush(a), "flips a bit of", { ...seededRandom(1), below: () => 0 });
  await write(a, put("other"));
  a.components!.scrubber.begin();
  // A read takes longer than this interval, so one is always in flight.
  const answers = [];
  for (; a.components!.leaderless.host !== undefined; await pass(0.5))
    answers.push(a.execute(get("other"), "redirect"));
  await until(() => a.isRepaired);
  const kinds = (await settle(Promise.all(answers))).map((answer) => (answer as ClientResponse).kind);
  expect(kinds[0]).toBe("value");
  expect(kinds.filter((kind) => kind !== "value" && kind !== "error")).toEqual([]);
});

test("a rebuild survives a power loss at each disk operation, and a stop during its copy", async () => {
  const { a, boot, flush, pass, random, read, settle, until, write } = await start();
  for (let operations = -1, hasEnded = true; hasEnded; operations++) {
    const [key, own] = [`k${operations}`, `own${operations}`];
    await write(a, put(key));
    const table = await flush(a);
    // No other replica has this record, so only the copy can save it.
    const batch = engineOf(a).newBatch();
    const record = engineOf(a).getSync(recordKey({ ...target(key), shard: SHARD }))!;
    batch.put(recordKey({ ...target(own), shard: SHARD }), record);
    await settle(engineOf(a).write(batch));
    a.harm(table, "loses", random);
    a.components!.scrubber.begin();
    await until(() => a.components!.rebuild.isGranted);
    if (operations >= 0) a.endAtOperation(operations, "powerLost");
    else {
      await until(() => a.filesIn("/data/quorum.new").length > 0);
      a.stop();
    }
    await until(() => !a.isRunning || a.isRepaired);
    hasEnded = !a.isRunning;
    if (hasEnded) await boot(a);
    else a.endAtOperation(Number.POSITIVE_INFINITY, "killed");
    await until(() => a.isRepaired && a.components!.leaderless.host);
    await pass(300);
    expect([await read(a, key, "one"), await read(a, own, "one")]).toEqual([key, key]);
  }
});
