/** The deadlines of hash fields in import, export, DUMP and RESTORE. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "../../src/env/system-clock.ts";
import { cli, type Ran } from "../support/cli.ts";
import { HASHES, stateOfHashes, writeHashes } from "../support/field-deadlines.ts";
import type { MemoryNodeOptions } from "../support/server/memory-node.ts";
import { DEADLINE_MS, furtherPeers, run, startPeer } from "../support/server/redis-peers.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";

const start = serverPerTest();
const directory = mkdtempSync(join(tmpdir(), "flotilla-field-deadlines-"));
afterAll(() => rmSync(directory, { recursive: true }));

const HOUR_MS = 3_600_000;
const PEERS = furtherPeers().filter(({ version }) => version >= 7.4);
const REDIS = PEERS.find(({ name }) => name.startsWith("Redis"));
const AS_LIMITED = ["--user", "limited", "--password-file", fileWith("password", "secret")];

function fileWith(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

const linesFile = (...records: object[]): string =>
  fileWith("input.jsonl", records.map((record) => `${JSON.stringify(record)}\n`).join(""));

async function startNode(options: MemoryNodeOptions = { shards: 2, groups: 2 }) {
  const { port } = await start({}, options);
  const client = await RespClient.connect(port);
  const address = `127.0.0.1:${port}`;
  const command = (...args: string[]): Promise<Ran> => cli([address], ...args);
  return {
    address,
    client,
    command,
    async succeeds(...args: string[]): Promise<Ran> {
      const ran = await command(...args);
      expect(ran.code, ran.errors).toBe(0);
      return ran;
    },
    limit: (...rules: string[]) =>
      run(client, [["ACL", "SETUSER", "limited", "on", ">secret", "~*", "+@all", ...rules]]),
    [Symbol.dispose]: () => client[Symbol.dispose](),
  };
}

async function copyByDump(from: RespClient, to: RespClient): Promise<void> {
  for (const key of HASHES) {
    const [dump, deadline] = await run(from, [
      ["DUMP", key],
      ["PEXPIRETIME", key],
    ]);
    const payload = Buffer.from(dump!.slice(dump!.indexOf("\n") + 1), "latin1");
    await run(to, [["RESTORE", key, deadline === ":-1" ? "0" : deadline!.slice(1), payload, "ABSTTL"]]);
  }
}

test.each(PEERS)("the deadlines of $name arrive by file, URL and RESTORE", async (program) => {
  await using peer = await startPeer(program);
  await writeHashes(peer.client);
  const expected = await stateOfHashes(peer.client);
  const saved = await peer.save();
  using node = await startNode();
  await node.limit("-restore");
  for (const fill of [
    () => node.succeeds("import", saved),
    () => node.succeeds("import", peer.url, ...AS_LIMITED),
    () => copyByDump(peer.client, node.client),
  ]) {
    await fill();
    expect(await stateOfHashes(node.client)).toEqual(expected);
    expect(await run(node.client, [["DBSIZE"], ["FLUSHALL"]])).toEqual([`:${HASHES.length}`, "+OK"]);
  }
});

test.skipIf(REDIS === undefined)("Redis gets the deadlines by file and by RESTORE", async () => {
  using node = await startNode();
  await writeHashes(node.client);
  const expected = await stateOfHashes(node.client);
  const { errors } = await node.succeeds("export", join(directory, "dump.rdb"));
  expect(errors).toContain("needs Redis 7.4");
  await using redis = await startPeer(REDIS!, "--dir", directory, "--sanitize-dump-payload", "yes");
  expect(await stateOfHashes(redis.client)).toEqual(expected);
  await run(redis.client, [["FLUSHALL"]]);
  await copyByDump(node.client, redis.client);
  expect(await stateOfHashes(redis.client)).toEqual(expected);
});

test.each(["rdb", "jsonl"])(
  "an export as %s keeps deadlines, also that of one field in a late page",
  async (format) => {
    const path = join(directory, `all.${format}`);
    using node = await startNode();
    await writeHashes(node.client);
    const fields = Array.from({ length: 2500 }, (_, i) => `f${i}`);
    await run(node.client, [["HSET", "late", ...fields.flatMap((field) => [field, "1"])]]);
    const last = /(f\d+)\r\n\$1\r\n1$/.exec(await node.client.call("HGETALL", "late"))![1]!;
    await run(node.client, [["HPEXPIREAT", "late", `${DEADLINE_MS}`, "FIELDS", "1", last]]);
    const expected = await stateOfHashes(node.client);
    await node.limit("-dump");
    await node.succeeds("export", path, ...AS_LIMITED);
    await run(node.client, [["FLUSHALL"]]);
    await node.succeeds("import", path);
    expect(await stateOfHashes(node.client)).toEqual(expected);
    expect(
      await run(node.client, [
        ["HLEN", "late"],
        ["HPEXPIRETIME", "late", "FIELDS", "1", last],
      ]),
    ).toEqual([":2500", `*1\r\n:${DEADLINE_MS}`]);
  },
);

test("an export without deadlines has the lower format versions, and a user who may not read them is told", async () => {
  using node = await startNode();
  const startOf = async (name: string, ...options: string[]): Promise<string> => {
    const { errors } = await node.succeeds("export", join(directory, name), "--replace", ...options);
    return `${readFileSync(join(directory, name), "latin1").slice(0, 40)} ${errors}`;
  };
  await run(node.client, [["HSETEX", "h", "EX", "1000", "FIELDS", "1", "a", "1"]]);
  expect(await startOf("small.rdb")).toStartWith("REDIS0012");
  expect(await startOf("small.jsonl")).toContain('"version":2}');
  await node.limit("-dump", "-hpexpiretime", "-hpttl");
  const { code, errors } = await node.command("export", join(directory, "limited.rdb"), ...AS_LIMITED);
  expect([code, errors]).toEqual([1, expect.stringContaining("no permission for hpexpiretime")]);
  await run(node.client, [["HPERSIST", "h", "FIELDS", "1", "a"]]);
  expect(await startOf("small.rdb")).toStartWith("REDIS0010");
  expect(await startOf("small.jsonl")).toContain('"version":1}');
});

test("expired fields are left out, and a hash without another field counts as expired", async () => {
  using node = await startNode();
  const many = (deadlineMs: number) => Array.from({ length: 11_000 }, (_, i) => [`f${i}`, "v", deadlineMs]);
  const path = linesFile(
    {
      key: "some",
      type: "hash",
      value: [
        ["a", "1", 5],
        ["b", 2, DEADLINE_MS],
        ["c", "3"],
      ],
    },
    { key: "none", type: "hash", value: [["a", "1", 0]] },
    { key: "none:large", type: "hash", value: many(5) },
    {
      key: "twice",
      type: "hash",
      value: [
        ["a", "1", DEADLINE_MS],
        ["a", "2"],
      ],
    },
    { key: "long", type: "hash", value: [["x".repeat(65_536), "1", DEADLINE_MS]] },
    { key: "bad", type: "hash", value: [["a", "1", "soon"]] },
  );
  for (const options of [["--dry-run"], []]) {
    const result = JSON.parse((await node.command("import", path, "--json", ...options)).output);
    expect(result).toMatchObject({
      written: 2,
      expired: 2,
      problems: [
        { reason: expect.stringContaining("has 65536 bytes") },
        { reason: expect.stringContaining("soon") },
      ],
    });
  }
  expect(
    await run(node.client, [
      ["DBSIZE"],
      ["HPEXPIRETIME", "some", "FIELDS", "3", "a", "b", "c"],
      ["HPEXPIRETIME", "twice", "FIELDS", "1", "a"],
    ]),
  ).toEqual([":2", `*3\r\n:-2\r\n:${DEADLINE_MS}\r\n:-1`, "*1\r\n:-1"]);
});

test("fields may expire while a large hash is written", async () => {
  // The node's clock is ahead, so the importer sends deadlines that have passed.
  using node = await startNode({
    clock: Object.assign(systemClock(), { wallMs: () => Date.now() + 2 * HOUR_MS }),
  });
  const soon = Array.from({ length: 6000 }, (_, i) => [`f${i}`, "v", Date.now() + HOUR_MS]);
  const path = linesFile(
    { key: "rest", type: "hash", value: [...soon, ["kept", "1"]] },
    { key: "nothing", type: "hash", value: soon },
  );
  await node.succeeds("import", path);
  expect(await run(node.client, [["DBSIZE"], ["HKEYS", "rest"]])).toEqual([":1", "*1\r\n$4\r\nkept"]);
});
