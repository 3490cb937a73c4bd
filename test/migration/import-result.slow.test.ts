/**
 * An import exits with 0 only if the cluster equals its source, apart from the keys that the user excludes.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { MODULE_SAMPLES } from "../generated/module-samples.ts";
import { eventually } from "../support/eventually.ts";
import { endExpiry, randomWrites, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { expectEnd, flotilla } from "../support/in-process-cli.ts";
import { startNode, type TestNode, writeModuleKeys } from "../support/module-keys.ts";
import { testSeed } from "../support/seed.ts";
import {
  DEADLINE_MS,
  everyEncoding,
  furtherPeers,
  LIBRARY,
  type Peer,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";

const SEED = testSeed(import.meta.file);
const directory = mkdtempSync(join(tmpdir(), "flotilla-import-result-"));
afterAll(() => rmSync(directory, { recursive: true }));

function fileOf(name: string, ...lines: unknown[]): string {
  const path = join(directory, name);
  writeFileSync(
    path,
    lines.map((line) => (typeof line === "string" ? line : JSON.stringify(line))).join("\n"),
  );
  return path;
}

const keysOf = async ({ client }: TestNode): Promise<string[]> =>
  (await client.command<string[]>(["KEYS", "*"])).sort();
const commandsOf = (text: string): string[][] => text.split(", ").map((line) => line.split(" "));
const write = ({ client }: Peer, text: string): Promise<unknown> => run(client, commandsOf(text));
const startRedis = (program = usualPeer!): Promise<Peer> => startPeer(program, ...SOURCE_OPTIONS);

describe("an import of a file", () => {
  test.each([
    ["value", ["SET", "s", "other"]],
    ["value", ["HSET", "h", "f", "other"]],
    ["value", ["LSET", "large", 7000, "other"]],
    ["type", ["RENAME", "h", "s"]],
    ["expiry time", ["PEXPIREAT", "s", 4_000_000_000_001]],
  ])("fails if a kept key differs in its %s after %p", async (aspect, command) => {
    await using node = await startNode();
    const path = fileOf(
      "keys.jsonl",
      { key: "s", value: "v", expiresAtMs: 4_000_000_000_000 },
      { key: "h", type: "hash", value: { f: "v" } },
      { key: "large", type: "list", value: Array.from({ length: 12_000 }, (_, at) => `${at}`) },
    );
    for (let time = 0; time < 2; time++) expectEnd(await flotilla(node, ["import", path]), 0);
    await node.client.command(command);
    const message = new RegExp(
      `differs in its ${aspect}\n.*1 existing item that differs.*--accept existing`,
      "s",
    );
    expectEnd(await flotilla(node, ["import", path, "--dry-run"]), 1, message);
    expectEnd(await flotilla(node, ["import", path]), 1, message);
    expectEnd(await flotilla(node, ["import", path, "--accept", "skipped"]), 1);
    expectEnd(await flotilla(node, ["import", path, "--accept", "skipped,existing"]), 0, /accepted: 1/);
    expectEnd(await flotilla(node, ["import", path, "--accept", "all"]), 2, /--accept takes skipped, /);
    expectEnd(await flotilla(node, ["import", path, "--replace"]), 0);
    expectEnd(await flotilla(node, ["import", path]), 0);
  });

  test("needs no flag to be repeated, with any type, keyspace or time to live", async () => {
    await using node = await startNode();
    await writeModuleKeys(node.client);
    await node.client.createKeyspace("carts", { mode: "quorum", conflicts: "siblings" });
    const carts = await node.client.keyspace("carts");
    for (const value of ["a", "b"]) await carts.put("cart", value);
    const path = join(directory, "all.jsonl");
    expectEnd(await flotilla(node, ["export", path]), 0);
    const keys = 9 + 2 * Object.keys(MODULE_SAMPLES).length;
    expectEnd(await flotilla(node, ["import", path]), 0, new RegExp(`kept ${keys} existing keys`));
    const rows = ["import", fileOf("rows.csv", "key,value,ttl", "row,v,1000"), "--ttl-column", "ttl"];
    expectEnd(await flotilla(node, rows), 0);
    await node.client.command(["EXPIRE", "row", 900]);
    expectEnd(await flotilla(node, rows), 0);
    await node.client.command(["PERSIST", "row"]);
    expectEnd(await flotilla(node, rows), 1);
  });

  test("fails if a repeated key has another value", async () => {
    await using node = await startNode();
    const path = fileOf("repeats.csv", "key,value", "a,1", "a,1", "b,1", "b,2");
    const { code, text } = await flotilla(node, ["import", path, "--json"]);
    expect([code, JSON.parse(text.trim().split("\n").at(-1)!)]).toMatchObject([
      1,
      { skipped: 1, problems: [{ kind: "existing", key: "b", line: 5 }] },
    ]);
  });

  test("leaves excluded keys behind, and never replaces one", async () => {
    await using node = await startNode();
    const path = fileOf(
      "excluded.jsonl",
      ...["a", "tmp:1", "cache:1", "own"].map((key) => ({ key, value: "v" })),
      { key: "h", type: "hash", value: { f: "v" } },
      { key: "tmp:2", type: "unknown", value: 1 },
    );
    await node.client.command(["HSET", "own", "f", "v"]);
    const flags = ["--exclude", "tmp:*", "--exclude", "cache:*", "--exclude-type", "zset,HASH", "--replace"];
    expectEnd(
      await flotilla(node, ["import", path, ...flags]),
      1,
      /"own".*type\n.*4 excluded keys.*--accept existing\n/s,
    );
    expect([await keysOf(node), await node.client.command(["TYPE", "own"])]).toEqual([["a", "own"], "hash"]);
  });
});

describe.skipIf(usualPeer === undefined)("an import of a server", () => {
  test.each(furtherPeers())("from $name can be repeated until the source has changed", async (program) => {
    await using node = await startNode();
    await using redis = await startRedis(program);
    await redis.client.pipeline(everyEncoding(SEED, 600));
    for (const source of [redis.url, redis.url, await redis.save()])
      expectEnd(
        await flotilla(node, [
          "import",
          source,
          ...(program.version < 7 && source !== redis.url ? ["--replace"] : []),
        ]),
        0,
      );
    await write(redis, "SELECT 0, SET counter 1");
    await node.client.put("counter", "2");
    expectEnd(await flotilla(node, ["import", redis.url]), 1, /kept key "counter"/);
  });

  test("fails if a kept function library has other code", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await run(redis.client, [["FUNCTION", "LOAD", LIBRARY]]);
    await node.client.command(["FUNCTION", "LOAD", LIBRARY.replace("hello", "bye")]);
    expectEnd(await flotilla(node, ["import", redis.url]), 1, /library greetings has other code/);
  });
});

describe.skipIf(usualPeer === undefined)("a following import", () => {
  test("refuses other writers by default, and notices changed functions", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await write(redis, "SET n 2");
    const follow = ["import", redis.url, "--follow"];
    const ended = await flotilla(node, follow, async () => {
      await expect(node.client.command(["INCRBY", "n", 10])).rejects.toThrow("READONLY");
      await node.client.command(["FUNCTION", "LOAD", LIBRARY]);
    });
    expectEnd(ended, 1, /functions differ/);
    await node.client.command(["FUNCTION", "FLUSH"]);
    expectEnd(await flotilla(node, follow), 0, /the copy is complete;/);
  });

  test("with --no-read-only compares the copy, also in a later run without that flag", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await write(redis, "SET n 2");
    const follow = ["import", redis.url, "--follow"];
    const ended = await flotilla(node, [...follow, "--no-read-only"], () =>
      node.client.command(["INCRBY", "n", 10]),
    );
    expectEnd(ended, 1, /"n": it differs in its value/);
    expect(ended.text).not.toContain("is complete");
    expectEnd(await flotilla(node, follow), 1, /"n": it differs in its value/);
    expectEnd(await flotilla(node, follow, () => write(redis, "SET n 3")), 0, /the copy is complete;/);
  });

  test("remembers that the copy may differ, until the user accepts that", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    const follow = ["import", redis.url, "--follow"];
    const hidden = "BITFIELD bits OVERFLOW FAIL SET u8 0 1, BITFIELD padded OVERFLOW FAIL INCRBY u2 0 9";
    expectEnd(
      await flotilla(node, follow, () => write(redis, hidden)),
      1,
      /OVERFLOW FAIL.*--accept altered/s,
    );
    expectEnd(await flotilla(node, follow), 1, /an earlier run/);
    expectEnd(await flotilla(node, [...follow, "--accept", "altered"]), 0, /is complete, except for/);
  });

  test("needs no flag if a command that may hide changes has hidden none", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    const ended = await flotilla(node, ["import", redis.url, "--follow"], () =>
      write(redis, "BITFIELD bits OVERFLOW FAIL SET u8 0 1"),
    );
    expectEnd(ended, 0, /the copy is complete;/);
  });

  test("keeps the deadline of a key of an excluded type that SET replaces, also in a later run", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await write(redis, `HSET a f v, PEXPIREAT a ${DEADLINE_MS}, HSET b f v, PEXPIREAT b ${DEADLINE_MS}`);
    const follow = ["import", redis.url, "--follow", "--exclude-type", "hash"];
    const failed = await flotilla(node, follow, async () => {
      await write(redis, "SET a v KEEPTTL, SET b v KEEPTTL, RENAME b c, SET d v KEEPTTL");
      await node.client.command(["FUNCTION", "LOAD", LIBRARY]);
    });
    expectEnd(failed, 1, /functions differ/);
    await node.client.command(["FUNCTION", "FLUSH"]);
    expectEnd(await flotilla(node, follow), 0, /the copy is complete;/);
    expectEnd(await flotilla(node, ["compare", redis.url]), 0, /compared 3 keys/);
  });

  test.each(furtherPeers().filter(({ version }) => version < 7))(
    "corrects the deadlines that $name has set during an interruption",
    async (program) => {
      await using node = await startNode();
      await using redis = await startRedis(program);
      const follow = ["import", redis.url, "--follow"];
      expectEnd(await flotilla(node, follow, () => node.client.command(["FUNCTION", "LOAD", LIBRARY])), 1);
      await node.client.command(["FUNCTION", "FLUSH"]);
      await write(redis, "SET a v EX 1000, SET b v, EXPIRE b 1000, SET clock v PX 1500");
      await eventually("time passes", async () => (await redis.client.call("EXISTS", "clock")) === ":0");
      expectEnd(await flotilla(node, follow), 0, /the copy is complete;/);
      expectEnd(await flotilla(node, ["compare", redis.url]), 0, /compared 2 keys/);
    },
  );

  test.each(furtherPeers())("corrects the consumer groups that $name does not propagate", async (program) => {
    await using node = await startNode();
    await using redis = await startRedis(program);
    const read = (key: string, consumer: string, id: string): string =>
      `XREADGROUP GROUP g ${consumer} COUNT 2 STREAMS ${key} ${id}`;
    const fill = (key: string): string =>
      `XGROUP CREATE ${key} g $ MKSTREAM, XADD ${key} 1 f v, XADD ${key} 2 f v, XADD ${key} 3 f v, ${read(key, "c", ">")}`;
    await write(redis, `${fill("old")}, ${read("old", "c", "0")}, XDEL old 1`);
    const ended = await flotilla(node, ["import", redis.url, "--follow"], () =>
      write(
        redis,
        `${read("old", "c", "0")}, ${read("old", "idle", "0")}, SELECT 2, ${fill("new")}, XACK new g 1`,
      ),
    );
    expectEnd(ended, 0, /the copy is complete;/);
    expectEnd(await flotilla(node, ["compare", redis.url]), 0, /compared 2 keys/);
  });

  test("corrects the delivery counts of many entries, also one that has risen from 0 to 1", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    const read = (id: string): string => `XREADGROUP GROUP g c STREAMS s ${id}`;
    const entries = Array.from({ length: 250 }, (_, at) => `XADD s ${at + 1} f v`).join(", ");
    const ended = await flotilla(node, ["import", redis.url, "--follow"], () =>
      write(
        redis,
        `${entries}, XGROUP CREATE s g 0, ${read(">")}, XCLAIM s g c 0 7 RETRYCOUNT 0, ${read("0")}`,
      ),
    );
    expectEnd(ended, 0, /the copy is complete;/);
    expectEnd(await flotilla(node, ["compare", redis.url]), 0, /compared 1 key/);
  });

  test("corrects consumer groups with the permissions that the manual lists", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    const rights = "+psync +replconf +info +function|list %R~* +select +scan +xinfo +xpending";
    await write(redis, `ACL SETUSER mover on >secret ${rights}, SELECT 3, XGROUP CREATE s g $ MKSTREAM`);
    const read = (id: string): string => `XREADGROUP GROUP g c STREAMS s ${id}`;
    const ended = await flotilla(
      node,
      ["import", redis.url.replace("//", "//mover:secret@"), "--follow"],
      () => write(redis, `XADD s 1 f v, ${read(">")}, ${read("0")}`),
    );
    expectEnd(ended, 0, /the copy is complete;/);
    expectEnd(await flotilla(node, ["compare", redis.url]), 0, /compared 1 key/);
  });

  test.each([
    "XGROUP DESTROY s g",
    "SET s v",
    "XREADGROUP GROUP g c NOACK STREAMS s >",
    "XCLAIM s g d 0 1 RETRYCOUNT 1",
    "XCLAIM s g c 0 1 RETRYCOUNT 5",
  ])("with --no-read-only reports a client's %s, and does not undo it", async (change) => {
    await using node = await startNode();
    await using redis = await startRedis();
    const read = (id: string): string => `XREADGROUP GROUP g c COUNT 1 STREAMS s ${id}`;
    await write(redis, `XADD s 1 f v, XADD s 2 f v, XGROUP CREATE s g 0, ${read(">")}, ${read("0")}`);
    await write(redis, "XGROUP CREATECONSUMER s g d");
    const follow = ["import", redis.url, "--follow", "--no-read-only"];
    const ended = await flotilla(node, follow, () => node.client.command(change.split(" ")));
    expectEnd(ended, 1, /"s": it differs/);
    expectEnd(await flotilla(node, [...follow, "--accept", "altered"]), 0, /"s": it differs/);
  });

  test("gives no deadline to a client's key of an excluded type", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await write(redis, `HSET own f v, PEXPIREAT own ${DEADLINE_MS}`);
    const follow = ["import", redis.url, "--follow", "--no-read-only", "--exclude-type", "hash"];
    const ended = await flotilla(node, follow, async () => {
      await node.client.command(["HSET", "own", "f", "mine"]);
      await write(redis, "SET a v KEEPTTL");
    });
    expectEnd(ended, 0, /the copy is complete;/);
    expect(await node.client.command<number>(["PEXPIRETIME", "own"])).toBe(-1);
  });

  test.each(["FLUSHALL", "FLUSHDB", "MULTI, SET b 1, FLUSHDB, EXEC"])(
    "keeps the cluster's excluded keys, but no expired one, at %s",
    async (flush) => {
      await using node = await startNode({ shards: 4, groups: 2 });
      await using redis = await startRedis();
      await node.client.put("x:own", "mine");
      const many = Array.from({ length: 1500 }, (_, at) => `k${at} 1`).join(" ");
      await write(redis, `DEBUG SET-ACTIVE-EXPIRE 0, MSET x:own theirs x:2 2 ${many}`);
      const ended = await flotilla(node, ["import", redis.url, "--follow", "--exclude", "x:*"], async () => {
        await write(redis, "RPUSH list old, PEXPIRE list 20, SET last 1");
        await eventually(
          "the list expires in the copy",
          async () => (await node.client.exists("last")) && !(await node.client.exists("list")),
        );
        await write(
          redis,
          `MOVE x:2 1, DEL x:own, ${flush}, RPUSH list new, MULTI, SET x:own 1, SET a 1, EXEC`,
        );
      });
      expectEnd(ended, 0, /the copy is complete;/);
      expect(await keysOf(node)).toEqual(["a", "list", "x:own"]);
      expect([
        await node.client.getText("x:own"),
        await node.client.command(["LRANGE", "list", 0, -1]),
      ]).toEqual(["mine", ["new"]]);
    },
  );

  test("stops at a command that reads an excluded key, and starts again with other patterns", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await node.client.put("x:own", "mine");
    const follow = ["import", redis.url, "--follow", "--exclude"];
    const rename = "SET x:1 v, MULTI, SET b 1, RENAME x:1 a, EXEC";
    expectEnd(
      await flotilla(node, [...follow, "x:*"], () => write(redis, rename)),
      1,
      /"a" from the excluded key "x:1"/,
    );
    expectEnd(await flotilla(node, [...follow, "x:own"]), 1, /other values of --exclude/);
    expectEnd(await flotilla(node, [...follow, "x:own", "--yes"]), 0);
    expect(await keysOf(node)).toEqual(["a", "b", "x:own"]);
  });

  test("refuses a cluster whose key of an excluded type the stream could replace", async () => {
    await using node = await startNode();
    await using redis = await startRedis();
    await node.client.command(["HSET", "own", "f", "v"]);
    const follow = ["import", redis.url, "--follow", "--exclude-type", "hash", "--yes"];
    expectEnd(await flotilla(node, follow), 1, /"own" has an excluded type/);
    expectEnd(
      await flotilla(node, [...follow, "--exclude", "own"], () => write(redis, "DEL own, FLUSHALL")),
      0,
    );
    expect(await keysOf(node)).toEqual(["own"]);
  });

  const newest = furtherPeers().filter(({ name }) => name.startsWith("Redis 8"));
  test.each(
    newest.flatMap((program) => [
      ["--exclude", "v*", program] as const,
      ["--exclude-type", "array", program] as const,
    ]),
  )("leaves arrays behind with %s %s", async (flag, value, program) => {
    await using node = await startNode();
    await using redis = await startRedis(program);
    await write(redis, "ARSET v1 0 e, SET a 1");
    for (const source of [redis.url, await redis.save()]) {
      expectEnd(await flotilla(node, ["import", source]), 1, /skipped key "v1"/);
      expectEnd(await flotilla(node, ["import", source, flag, value]), 0, /1 excluded key/);
    }
    await node.client.command(["FLUSHALL"]);
    const stream = "ARSET v1 1 f, SET v2 1, ARSET v4 0 f, RENAME v4 v2, SET v3 1, RENAME v1 v3, SET b 1";
    expectEnd(
      await flotilla(node, ["import", redis.url, "--follow", flag, value], () => write(redis, stream)),
      0,
    );
    expect(await keysOf(node)).toEqual(["a", "b"]);
  });

  test.each(["string", "hash", "list", "set", "zset", "stream"])(
    "follows random writes without the type %s",
    async (type) => {
      await using node = await startNode();
      await using redis = await startRedis();
      const [random, next] = [seededRandom(SEED), randomWrites(usualPeer!)];
      const writeRandomly = async (): Promise<void> => {
        for (let round = 0; round < 400; round++)
          await redis.client.pipeline(
            next(random).filter(
              (words) => !words.some((word) => /^(SORT|Z[A-Z]+STORE|EVAL)$/i.test(`${word}`)),
            ),
          );
        await endExpiry(redis);
      };
      await writeRandomly();
      const follow = ["import", redis.url, "--follow", "--exclude-type", type, "--accept", "altered"];
      expectEnd(await flotilla(node, follow, writeRandomly), 0);
      // The comparison does not know the exclusion, so it also finds excluded keys in the copy.
      const remove =
        "for _, key in ipairs(redis.call('KEYS', '*')) do if redis.call('TYPE', key).ok == ARGV[1] then redis.call('DEL', key) end end";
      for (const database of ["0", "1", "7"])
        await run(redis.client, [
          ["SELECT", database],
          ["EVAL", remove, "0", type],
        ]);
      const { text } = await flotilla(node, ["compare", redis.url]);
      // Redis does not replicate all changes of consumers.
      expect(
        text
          .trim()
          .split("\n")
          .filter((line) => !/consumer groups|pending entries/.test(line)),
      ).toEqual([expect.stringMatching(/^compared [1-9]/)]);
    },
  );
});
