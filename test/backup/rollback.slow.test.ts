/** `restore --prefix` exits with 0 only if the keys are those of the backup. */
import { expect, test } from "bun:test";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { formatTime } from "../../src/backup/format/backups.ts";
import { type PrefixOptions, restorePrefix } from "../../src/backup/prefix/restore-prefix.ts";
import type { CommandArgument } from "../../src/client/bytes.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import { interrupt } from "../support/restore-job.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { type TestJob, testJob } from "../support/test-job.ts";

const LATER_MS = 4_000_000_000_000;
const HOUR_MS = 3_600_000;
const NUMBERS = Array.from({ length: 6000 }, (_, n) => n);

/** For each kind of key, the command that creates it, and a small change. `%` stands for the key. */
const KINDS: Readonly<Record<string, readonly [creation: string, change: string]>> = {
  string: ["SET % a", "APPEND % b"],
  deadline: [`SET % a PXAT ${LATER_MS}`, `PEXPIREAT % ${LATER_MS + 1}`],
  list: ["RPUSH % a b", "LMOVE % % LEFT RIGHT"],
  large: [`RPUSH % ${NUMBERS.join(" ")}`, "LSET % 3000 3001"],
  set: ["SADD % a b", "SREM % a"],
  hash: ["HSET % a 1 b 2", "HSET % a 2 b 1"],
  field: ["HSET % a 1", `HPEXPIREAT % ${LATER_MS} FIELDS 1 a`],
  zset: ["ZADD % 1 a", "ZADD % 1.0000000000000002 a"],
  stream: ["XADD % 1-1 f v", "XSETID % 1-1 ENTRIESADDED 5"],
  group: ["XGROUP CREATE % g 0 MKSTREAM", "XGROUP SETID % g 0 ENTRIESREAD 0"],
  json: ["JSON.SET % $ [18.172969622537494]", "JSON.SET % $[0] 18.172969622537497"],
  bloom: ["BF.ADD % a", "BF.ADD % b"],
  counted: ["PFADD % a", "SETRANGE % 8 x"],
};
const namesOf = (prefix: string): string[] =>
  Object.keys(KINDS)
    .map((kind) => prefix + kind)
    .sort();

async function run(client: Client, ...lines: string[]): Promise<void> {
  for (const line of lines) await client.command(line.split(" "));
}

function create(client: Client, prefix: string, step: 0 | 1 = 0): Promise<void> {
  return run(
    client,
    ...Object.entries(KINDS).map(([kind, steps]) => steps[step].replaceAll("%", prefix + kind)),
  );
}

const change = (client: Client, prefix: string): Promise<void> => create(client, prefix, 1);

async function start(clock = systemClock()) {
  const store = new TestStore();
  const { node, port } = (await startMemoryNodes(1, { shards: 8, groups: 4, clock }))[0]!;
  const addresses = [`127.0.0.1:${port}`];
  const client = await connect({ addresses, requestTimeoutMs: 30_000 });
  return {
    store,
    client,
    addresses,
    /** The JSON result of the command, with its exit code. */
    async restore(prefix: string, ...flags: string[]) {
      const args = ["restore", store.location, "--prefix", prefix, "--yes", "--json", ...flags];
      const { code, output, errors } = await cli(addresses, ...args);
      return { code, errors, ...JSON.parse(output) };
    },
    rollBack(job: TestJob, options: Partial<PrefixOptions>) {
      const all = { keyspace: DEFAULT_KEYSPACE, prefix: utf8(""), untilMs: undefined, confirm: () => true };
      return restorePrefix(store, client, job, { ...all, deletesExtra: true, ...options });
    },
    async [Symbol.asyncDispose]() {
      client.close();
      await node.stop();
      store[Symbol.dispose]();
    },
  };
}

/** The revisions of the keys. */
async function revisionsOf(client: Client): Promise<Record<string, number>> {
  const revisions: Record<string, number> = {};
  for await (const event of client.watch({ initial: true })) {
    if (event.kind === "ready") break;
    if ("key" in event) revisions[fromUtf8(event.key)] = event.revision;
  }
  return revisions;
}

async function stateOf(client: Client): Promise<Record<string, unknown>> {
  const state: Record<string, unknown> = {};
  for (const key of await client.command<string[]>(["KEYS", "*"]))
    state[key] = [await client.commandBytes(["DUMP", key]), await client.command(["PEXPIRETIME", key])];
  return state;
}

/** A time after all earlier writes, and before all later ones. */
async function moment(): Promise<string> {
  const timeMs = Date.now() + 2;
  await eventually("the moment has passed", () => Date.now() > timeMs + 2, { intervalMs: 1 });
  return formatTime(timeMs);
}

const keysOf = (job: TestJob, kind: string): unknown[] =>
  job.omissions.json().problems.flatMap((problem) => (problem.kind === kind ? [problem.key] : []));

test.each(["default", "3"])("in keyspace %s, a rollback writes only the differences", async (name) => {
  await using node = await start();
  await node.client.createKeyspace("3", { colocated: true });
  const [client, other] = [
    await node.client.keyspace(name),
    await node.client.keyspace(name === "3" ? "default" : "3"),
  ];
  for (const prefix of ["in:same:", "in:changed:", "in:deleted:"]) await create(client, prefix);
  await using _following = followBackup(node.addresses, node.store);
  await untilCurrent(node.store);
  const flags = ["--until", await moment(), "--keyspace", name];
  const original = await stateOf(client);
  await change(client, "in:changed:");
  await client.command(["DEL", ...namesOf("in:deleted:")]);
  await create(client, "in:new:");
  await client.put("out", "later");
  await other.put("in:new:string", "later");
  await untilCurrent(node.store);
  const before = await revisionsOf(client);
  const count = namesOf("").length;
  const plan = { create: count, replace: count, kept: count, extra: count, extraKeys: namesOf("in:new:") };

  const dry = await node.restore("in:", ...flags, "--delete-extra", "--dry-run");
  expect(dry).toMatchObject({ code: 0, ...plan, written: 0, deleted: 0 });
  expect(dry.errors.match(/(?<=to delete: ").*(?=")/g)).toEqual(namesOf("in:new:"));
  expect(await revisionsOf(client)).toEqual(before);

  const problems = namesOf("in:new:").map((key) => ({ kind: "existing", keyspace: name, key }));
  expect(await node.restore("in:", ...flags)).toMatchObject({
    code: 1,
    ...plan,
    written: 2 * count,
    problems,
  });
  const after = await revisionsOf(client);
  expect(
    Object.keys(after)
      .filter((key) => after[key] !== before[key])
      .sort(),
  ).toEqual([...namesOf("in:changed:"), ...namesOf("in:deleted:")]);
  expect(await node.restore("in:", ...flags, "--accept", "existing")).toMatchObject({ code: 0, written: 0 });

  expect(await node.restore("in:", ...flags, "--delete-extra")).toMatchObject({
    code: 0,
    written: 0,
    deleted: count,
  });
  expect(await node.restore("in:", ...flags)).toMatchObject({ code: 0, kept: 3 * count, extra: 0 });
  expect([await client.delete("out"), await other.exists("in:new:string")]).toEqual([true, true]);
  expect(await stateOf(client)).toEqual(original);
});

test("a key that a client writes after the listing stays, and the result names it", async () => {
  await using node = await start();
  const { client } = node;
  await create(client, "old:");
  await takeBackup(client, node.store);
  for (const prefix of ["written:", "idle:"]) await create(client, prefix);
  await run(client, "SET again a", "SET gone a", "XADD acked 1-1 f v", "XGROUP CREATE acked g 0");
  await run(client, "XREADGROUP GROUP g c STREAMS acked >");
  const confirm = async (): Promise<boolean> => {
    for (const prefix of ["written:", "old:"]) await change(client, prefix);
    await run(client, "DEL again", "SET again a", "DEL gone", "XACK acked g 1-1", "SET unlisted a");
    return true;
  };
  const job = testJob();
  await node.rollBack(job, { confirm });
  const staying = ["acked", "again", "unlisted", ...namesOf("written:")];
  expect(keysOf(job, "existing")).toEqual(staying);
  expect(keysOf(job, "inconsistent")).toEqual(namesOf("old:"));
  expect(Object.keys(await stateOf(client)).sort()).toEqual([...staying, ...namesOf("old:")].sort());
});

test("no acknowledged write is lost while the keys are deleted", async () => {
  await using node = await start();
  const { client } = node;
  await takeBackup(client, node.store);
  const keys = NUMBERS.slice(0, 1500).map((n) => `list:${n}`);
  await Promise.all(keys.map((key) => client.command(["RPUSH", key, "listed"])));
  let pushes: Promise<unknown> | undefined;
  const push = async (): Promise<void> => {
    for (let at = keys.length; at > 0; at -= 50)
      await Promise.all(keys.slice(at - 50, at).map((key) => client.command(["RPUSH", key, "later"])));
  };
  const confirm = async (): Promise<boolean> => {
    await client.command(["RPUSH", keys[0]!, "later"]);
    pushes = push();
    return true;
  };
  const { deleted, extraKeys } = await node.rollBack(testJob(), { confirm });
  await pushes;
  const lists = await Promise.all(keys.map((key) => client.command<string[]>(["LRANGE", key, 0, -1])));
  expect(lists.filter((list) => list.at(-1) !== "later")).toEqual([]);
  expect(lists.filter((list) => list.length === 1)).toHaveLength(deleted);
  expect(deleted).toBeWithin(1, keys.length);
  expect(extraKeys).toHaveLength(1000);
});

test.each(["deleting", "restoring"])(
  "a second run completes one that was interrupted while %s",
  async (phase) => {
    await using node = await start();
    const { client } = node;
    const fill = (prefix: string, text: string) =>
      client.putMany(NUMBERS.map((n) => [`${prefix}${n}`, text]));
    await fill("old:", "good");
    await takeBackup(client, node.store);
    await fill("old:", "bad");
    await fill("new:", "bad");
    const job = testJob();
    let left = Number.POSITIVE_INFINITY;
    job.progress.begin = (name) => {
      if (name === phase) left = 1000;
    };
    job.progress.advance = () => void (--left === 0 && interrupt(job));
    await expect(node.rollBack(job, {})).rejects.toThrow("interrupted");
    const again = await node.restore("", "--delete-extra");
    expect(again.code).toBe(0);
    expect(again.written + again.deleted).toBeWithin(1, 2 * NUMBERS.length);
    const values = await Array.fromAsync(client.scan({ prefix: "" }), ({ value }) => fromUtf8(value));
    expect(values).toEqual(NUMBERS.map(() => "good"));
  },
);

test("values that are read in pages are compared, replaced and deleted", async () => {
  await using node = await start();
  const { client } = node;
  const text = "x".repeat(1_000_000);
  const createLarge = async (prefix: string): Promise<void> => {
    for (let n = 0; n < 5; n++) {
      const commands: CommandArgument[][] = [
        ["RPUSH", `${prefix}list`, text],
        ["HSET", `${prefix}hash`, n, text],
        ["ZADD", `${prefix}zset`, n, n + text],
        ["XADD", `${prefix}stream`, `1-${n}`, "f", text],
      ];
      for (const command of commands) await client.command(command);
    }
    await run(
      client,
      `XGROUP CREATE ${prefix}stream g 0`,
      `XREADGROUP GROUP g c COUNT 1 STREAMS ${prefix}stream >`,
    );
    await run(client, `BF.RESERVE ${prefix}bloom 0.001 3000000`, `BF.ADD ${prefix}bloom a`);
    await client.put(`${prefix}string`, text);
  };
  await createLarge("old:");
  await takeBackup(client, node.store);
  expect(await node.restore("")).toMatchObject({ code: 0, kept: 6, written: 0 });
  await createLarge("new:");
  await run(client, "LSET old:list 4 y", "HDEL old:hash 4", "ZPOPMAX old:zset", "XACK old:stream g 1-0");
  await run(client, "BF.ADD old:bloom b", "SETRANGE old:string 999999 y");
  expect(await node.restore("", "--delete-extra")).toMatchObject({ code: 0, written: 6, deleted: 6 });
});

test("a key whose saved deadline has passed does not belong to the restored state", async () => {
  let aheadMs = 0;
  const clock = Object.assign(systemClock(), { wallMs: () => Date.now() + aheadMs });
  await using node = await start(clock);
  const { client } = node;
  const endMs = Date.now() + HOUR_MS;
  await run(client, `SET renewed a PXAT ${endMs}`, `SET expired a PXAT ${endMs}`);
  await run(client, "HSET fields a 1 b 2", `HPEXPIREAT fields ${endMs} FIELDS 1 a`, "SET changed a");
  await takeBackup(client, node.store);
  await run(client, "PERSIST renewed", "SET changed b");
  // The deadlines pass between the two comparisons.
  const confirm = async (): Promise<boolean> => {
    aheadMs = HOUR_MS;
    return eventually("the key has expired", async () => !(await client.exists("expired")));
  };
  const job = Object.assign(testJob(), { env: { ...testJob().env, clock } });
  expect(await node.rollBack(job, { confirm })).toMatchObject({ written: 1, deleted: 0 });
  expect(await node.rollBack(job, {})).toMatchObject({ expired: 2, deleted: 1, kept: 2 });
  expect(job.omissions.json().problems).toMatchObject([{ kind: "existing", key: "renewed" }]);
});

test("a limited user rolls back its own keys, and is told what it may not do", async () => {
  await using node = await start();
  const { client } = node;
  await create(client, "shop:");
  await takeBackup(client, node.store);
  const original = await stateOf(client);
  const restoreAs = async (prefix: string, ...rules: string[]) => {
    await client.setUser("default", ["allkeys", "+@all"]);
    await run(client, "SET shop:string bad", "SADD shop:new a");
    await client.setUser("default", ["resetkeys", "~shop:*", "-@all", "+@read", "+@write", "+acl", ...rules]);
    return node.restore(prefix, "--delete-extra");
  };
  const kinds = (...names: string[]) => ({ code: 1, problems: names.map((kind) => ({ kind })) });
  expect(await restoreAs("shop:", "-del")).toMatchObject({ ...kinds("skipped"), written: 1, deleted: 0 });
  expect(await restoreAs("shop:", "-set")).toMatchObject({ ...kinds("skipped"), written: 0, deleted: 1 });
  const errors = expect.stringContaining("may differ from the backup");
  expect(await restoreAs("shop:", "-scan")).toMatchObject({ ...kinds("unchecked"), deleted: 0, errors });
  expect(await restoreAs("shop:", "-dump", "-smembers", "-sscan")).toMatchObject(kinds("unchecked"));
  expect(await restoreAs("")).toMatchObject({ ...kinds("unchecked"), deleted: 0 });
  expect(await restoreAs("shop:", "-@dangerous", "+acl")).toMatchObject({ code: 0, written: 1, deleted: 1 });
  await client.setUser("default", ["allkeys", "+@all"]);
  expect(await stateOf(client)).toEqual(original);
});

test("a database that was first used after the backup is emptied", async () => {
  await using node = await start();
  await node.client.put("k", "of database 0");
  await takeBackup(node.client, node.store);
  await node.client.createKeyspace("5", { colocated: true });
  await (await node.client.keyspace("5")).put("k", "later");
  expect(await node.restore("", "--keyspace", "5", "--delete-extra")).toMatchObject({
    code: 0,
    written: 0,
    deleted: 1,
  });
  expect(await node.client.getText("k")).toBe("of database 0");
});

test("a leaderless keyspace lists later keys, refuses to delete them, and has only the time of its snapshot", async () => {
  await using node = await start();
  await using copy = await start();
  await node.client.createKeyspace("carts", { mode: "quorum" });
  const carts = await node.client.keyspace("carts");
  await carts.putMany([
    ["same", "a"],
    ["changed", "a"],
  ]);
  await takeBackup(node.client, node.store);
  await carts.putMany([
    ["changed", "b"],
    ["new", "b"],
  ]);
  const restore = (...flags: string[]) => node.restore("", "--keyspace", "carts", ...flags);
  expect(await restore("--delete-extra")).toMatchObject({
    code: 1,
    error: { message: expect.stringContaining("leaderless"), outcome: "notDone" },
  });
  expect(await restore()).toMatchObject({ code: 1, written: 1, kept: 1, problems: [{ key: "new" }] });

  await using _following = followBackup(node.addresses, node.store);
  await untilCurrent(node.store);
  const until = await moment();
  await untilCurrent(node.store);
  const stale = { kind: "inconsistent", keyspace: "carts" };
  expect(await restore("--until", until)).toMatchObject({ code: 1, problems: [stale] });
  const full = await cli(copy.addresses, "restore", node.store.location, "--yes", "--json");
  expect([full.code, JSON.parse(full.output)]).toMatchObject([1, { keys: 3, problems: [stale] }]);
  const search = ["backup", node.store.location, "--verify", "--key", "new", "--keyspace", "carts"];
  expect(await cli(node.addresses, ...search)).toMatchObject({
    code: 1,
    errors: expect.stringContaining("not archived"),
  });
});

test("a dropped keyspace returns without its size limit and its indexes, and the result says so", async () => {
  await using node = await start();
  await node.client.createKeyspace("named");
  await node.client.limitKeyspace("named", { bytes: 1 << 20, whenFull: "refuse" });
  await run(await node.client.keyspace("named"), "FT.CREATE titles SCHEMA title TEXT", "HSET k title a");
  await takeBackup(node.client, node.store);
  await node.client.dropKeyspace("named");
  expect(await node.restore("", "--keyspace", "named")).toMatchObject({
    code: 1,
    written: 1,
    problems: [
      { kind: "skipped", reason: expect.stringContaining("size limit") },
      { kind: "indexes", reason: expect.stringContaining("titles") },
    ],
  });
});

test("--since names the collections that have lost their last element, with a time that brings them back", async () => {
  await using node = await start();
  const { client } = node;
  const emptyings: Record<string, readonly [creation: string, emptying: string]> = {
    board: ["ZADD % 1 a 2 b", "ZREMRANGEBYSCORE % -inf +inf"],
    fields: ["HSET % a 1", "HDEL % a"],
    json: ['JSON.SET % $ {"a":1}', "JSON.DEL % $.a"],
    list: ["RPUSH % a b", "LTRIM % 1 0"],
    popped: ["SADD % a b", "SPOP % 2"],
  };
  const steps = (at: 0 | 1) => Object.entries(emptyings).map(([key, lines]) => lines[at].replace("%", key));
  await run(client, ...steps(0), "ZADD deleted 1 a", "HSET expiring a 1", "RPUSH rotated a");
  await using _following = followBackup(node.addresses, node.store);
  await untilCurrent(node.store);
  const since = ["--only-missing", "--since", await moment()];
  const { expiring: _, ...original } = await stateOf(client);
  await run(
    client,
    "DEL deleted",
    ...steps(1),
    "RPUSH queue job",
    "LPOP queue",
    "LMOVE rotated rotated LEFT RIGHT",
  );
  await run(client, "HPEXPIRE expiring 1 FIELDS 1 a");
  await eventually("the field has expired", async () => (await client.command(["DBSIZE"])) === 1);
  await untilCurrent(node.store);

  expect(await node.restore("deleted", ...since, "--dry-run")).toMatchObject({ code: 0, create: 1 });
  const { code, written, problems } = await node.restore("", ...since);
  const named: { key: string; reason: string }[] = problems;
  expect([code, written, named.map(({ key }) => key).sort()]).toEqual([1, 1, Object.keys(emptyings)]);
  for (const { key, reason } of named)
    expect(await node.restore(key, "--until", /--until (\S+)/.exec(reason)![1]!)).toMatchObject({ code: 0 });
  expect(await stateOf(client)).toEqual(original);
});
