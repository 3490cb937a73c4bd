/**
 * Imports, mirrors and comparisons with servers that report less than Redis does. A relay on loopback
 * imitates each service by changing the requests or the replies of a real server.
 */
import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { Client } from "../../src/client/cluster-client.ts";
import { wordsOf } from "../../src/migration/import/follow/units.ts";
import { ClusterStore } from "../../src/migration/mirror/cluster-store.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { ExportProcess, FollowProcess, MANAGED_OPTIONS } from "../support/followed-redis.ts";
import { freePorts } from "../support/free-port.ts";
import { type Edit, Relay } from "../support/planted/relay.ts";
import { empty } from "../support/redis-round-trip.ts";
import { type Peer, peerNamed, run, startPeer, usualPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { testJob } from "../support/test-job.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2 });
const flotilla = (...args: string[]) => cli(cluster().addresses(), ...args);
const start = (...options: string[]): Promise<Peer> => startPeer(usualPeer!, ...MANAGED_OPTIONS, ...options);

afterEach(async () => {
  await flotilla("import", "redis://127.0.0.1:1", "--detach");
  await empty(cluster());
});

async function ask(...commands: Word[][]): Promise<string | undefined> {
  using client = await RespClient.connect(cluster().nodes[0]!.port);
  return (await run(client, commands)).at(-1);
}

async function imitate({ port: target }: Pick<Peer, "port">, edit: Edit): Promise<Relay & { url: string }> {
  const port = freePorts(1)[0]!;
  return Object.assign(await Relay.listen(port, target), { edit, url: `redis://127.0.0.1:${port}` });
}

/** The edits of INFO keep its length. */
const withoutDatabases = (text: string): string => text.replaceAll(/^db(?=\d+:keys=)/gm, "xx");

const TWO_DATABASES = [
  ["SET", "first", "0"],
  ["SELECT", "5"],
  ["SET", "second", "5"],
];

describe.skipIf(usualPeer === undefined)("a server whose INFO lists no database", () => {
  test("is compared and imported whole, without a flag", async () => {
    await using redis = await start();
    await run(redis.client, TWO_DATABASES);
    using service = await imitate(redis, (text) => withoutDatabases(text).replaceAll("\nrdb_", "\nxxx_"));
    expect((await flotilla("compare", service.url)).output).toContain("2 differences");
    expect(await flotilla("import", service.url)).toMatchObject({ code: 0, errors: "" });
    expect(await ask(["SELECT", "5"], ["EXISTS", "second"])).toBe(":1");
    expect((await flotilla("compare", service.url)).code).toBe(0);
  });

  test("is mirrored whole", async () => {
    await using redis = await start();
    await run(redis.client, TWO_DATABASES);
    using service = await imitate(redis, withoutDatabases);
    await using follow = new FollowProcess(cluster(), service.url);
    await follow.complete();
    expect([follow.out, follow.err]).toEqual([
      expect.stringContaining("checked 2 keys"),
      expect.not.stringContaining("all keys"),
    ]);
  });

  test("does not count as empty for an export", async () => {
    await using redis = await start();
    await run(redis.client, TWO_DATABASES.slice(1));
    using service = await imitate(redis, withoutDatabases);
    await new ExportProcess(cluster(), service.url).fails(/has keys or functions/);
  });

  test("cannot be checked if SELECT fails for another reason than a missing database", async () => {
    await using redis = await start();
    using service = await imitate(redis, (text) =>
      text.replaceAll("DB index is out of range", "too many requests"),
    );
    expect((await flotilla("compare", service.url)).errors).toMatch(
      /cannot check: whether .* too many requests/,
    );
  });

  test("cannot be checked without the permission for SELECT", async () => {
    await using redis = await start();
    await run(redis.client, [...TWO_DATABASES, ["ACL", "SETUSER", "default", "-select"]]);
    using service = await imitate(redis, withoutDatabases);
    for (const command of ["import", "compare"]) {
      expect(await flotilla(command, service.url)).toMatchObject({
        code: 1,
        errors: expect.stringMatching(/cannot check: whether .* has keys in database 1 or above/),
      });
      expect((await flotilla(command, `${service.url}/0`)).code).toBe(0);
    }
  });
});

test.skipIf(usualPeer === undefined)("a key that SCAN repeats is no change", async () => {
  await using redis = await start();
  await run(redis.client, [["SET", "twice", "1"]]);
  const key = "$5\r\ntwice\r\n";
  let isRepeated = false;
  using service = await imitate(redis, (text) => {
    const edited = isRepeated ? text : text.replace(`*1\r\n${key}`, `*2\r\n${key}${key}`);
    isRepeated ||= edited !== text;
    return edited.replaceAll("\nrdb_", "\nxxx_");
  });
  expect(await flotilla("import", `${service.url}/0`)).toMatchObject({ code: 0, errors: "" });
  expect(isRepeated).toBe(true);
});

test("the databases of a Flotilla node are found without INFO, and none is created", async () => {
  await withCluster({ nodes: 1, shards: 2 }, async (source) => {
    using redis = await RespClient.connect(source.nodes[0]!.port);
    await run(redis, TWO_DATABASES);
    using client = await source.connect();
    await client.createKeyspace("orders");
    using node = await imitate(source.nodes[0]!, withoutDatabases);
    expect((await flotilla("compare", node.url)).output).toContain("2 differences");
    expect(await flotilla("import", node.url)).toMatchObject({
      code: 1,
      output: expect.stringMatching(/^imported 2 keys.*--accept keyspaces\n$/s),
      errors: expect.stringContaining("left out keyspace orders"),
    });
    expect((await client.listKeyspaces()).map(({ name }) => name).sort()).toEqual(["5", "orders"]);
  });
});

test.skipIf(usualPeer === undefined)("an import from KeyDB says what DUMP omits there", async () => {
  await using redis = await start();
  using service = await imitate(redis, (text) => text.replace("\nprocess_id:", "\nmvcc_depth:"));
  expect(await flotilla("import", service.url)).toMatchObject({
    code: 1,
    errors: expect.stringContaining("cannot check: the expiry times of EXPIREMEMBER"),
  });
});

describe.skipIf(usualPeer === undefined)("compare", () => {
  test("notices keys that the scan does not list, and keys that look like those of a mirror", async () => {
    await using redis = await start();
    await run(redis.client, [["MSET", "hidden", "1", "flotilla:mirror:mine", "1"]]);
    const page = /\*2\r\n(?:\$6\r\nhidden\r\n(.*\r\n.*mine\r\n)|(.*\r\n.*mine\r\n)\$6\r\nhidden\r\n)/;
    using service = await imitate(redis, (text) => text.replace(page, "*1\r\n$1$2"));
    expect(await flotilla("compare", service.url)).toMatchObject({
      code: 1,
      output: expect.stringContaining('"flotilla:mirror:mine" in database 0 exists only in Redis'),
      errors: expect.stringMatching(/cannot check: 1 key in database 0, which .* has not listed/),
    });
  });

  test("and an import read the keys of a server without DUMP", async () => {
    await using redis = await start("--rename-command", "DUMP", "");
    const numbers = Array.from({ length: 2500 }, (_, i) => `${i + 1}`);
    await run(redis.client, [
      ["SET", "string", "1", "PX", "100000000"],
      ...["RPUSH", "SADD", "HSET", "ZADD"].map((command) => [command, command, ...numbers]),
      ...numbers.map((id) => ["XADD", "stream", id, "f", "v"]),
      ["XGROUP", "CREATE", "stream", "g", "0"],
      ["XREADGROUP", "GROUP", "g", "c", "COUNT", "2000", "STREAMS", "stream", ">"],
      ["XDEL", "stream", "7"],
    ]);
    expect(await flotilla("import", redis.url)).toMatchObject({ code: 0, errors: "" });
    await using loaded = await startPeer(usualPeer!, "--dir", (await redis.save()).replace(/dump.rdb$/, ""));
    for (const { url } of [loaded, redis])
      expect((await flotilla("compare", url)).output).toMatch(/^compared 6 keys .* no differences/);
  });
});

describe.skipIf(usualPeer === undefined)("a mirror", () => {
  test("checks all keys at the cut-over after a command that it does not know", async () => {
    const program = peerNamed("Redis 8.8");
    if (program === undefined) return;
    await using redis = await startPeer(
      program,
      ...MANAGED_OPTIONS,
      "--notify-keyspace-events",
      "Eg$lshzxetd",
    );
    await using follow = new FollowProcess(cluster(), redis.url);
    await follow.caughtUp();
    await run(redis.client, [["ARSET", "readings", "0", "a"]]);
    follow.process.kill("SIGINT");
    await follow.fails(/has run ARSET.*checking all keys.*skipped key "readings"/s);
  });

  test("does not check all keys after writes that are reported, or that change nothing", async () => {
    await using redis = await start();
    await using follow = new FollowProcess(cluster(), redis.url);
    await follow.caughtUp();
    await run(redis.client, [
      ["SET", "lock", "1", "NX", "PX", "100000"],
      ["SET", "lock", "2", "NX"],
      ["LPOP", "none"],
      ["MSET", "a", "1", "b", "2", "c", "3"],
      ["RENAME", "a", "d"],
      ["DEL", "b", "c", "none"],
    ]);
    await follow.complete();
    expect(follow.err).not.toContain("all keys");
  });

  test("completes after a client's DEL, also if the server does not count its changes", async () => {
    await using redis = await start();
    await run(redis.client, [["SET", "k", "v"]]);
    using service = await imitate(redis, (text) => text.replaceAll("\nrdb_", "\nxxx_"));
    await using follow = new FollowProcess(cluster(), service.url);
    await follow.caughtUp();
    await run(redis.client, [["DEL", "k"]]);
    await eventually("the warning", async () => follow.err.includes("will check all keys"));
    await follow.complete();
  });

  test.each([
    [[], "new", /checking all keys/],
    [["--accept", "unchecked"], "old", /cannot check: .* has run SET more often than it has reported/],
  ])("with %p notices that the notifications were off for a moment", async (flags, value, message) => {
    await using redis = await startPeer(
      usualPeer!,
      "--rename-command",
      "PSYNC",
      "",
      "--notify-keyspace-events",
      "EA",
    );
    await run(redis.client, [["SET", "k", "old"]]);
    await using follow = new FollowProcess(cluster(), redis.url, ...flags);
    await follow.caughtUp();
    const notify = (letters: string): string[] => ["CONFIG", "SET", "notify-keyspace-events", letters];
    await run(redis.client, [["MULTI"], notify(""), ["SET", "k", "new"], notify("EA"), ["EXEC"]]);
    await follow.complete();
    expect([await ask(["GET", "k"]), follow.err]).toEqual([`$3\r\n${value}`, expect.stringMatching(message)]);
  });

  test("continues if Valkey does not know the type of Redis' filters", async () => {
    const program = peerNamed("Valkey 9.1");
    if (program === undefined) return;
    await using valkey = await startPeer(program, ...MANAGED_OPTIONS);
    using service = await imitate(valkey, (text) => text.replace("cmdstat_substr:", "cmdstat_bf.add:"));
    await using follow = new FollowProcess(cluster(), service.url);
    await follow.caughtUp();
    await run(valkey.client, [["SUBSTR", "k", "0", "1"]]);
    await follow.complete();
    expect(follow.err).toContain("cannot list its keys of the type MBbloom--; checking all keys");
  });

  test("names the search indexes in the other databases of Valkey", async () => {
    const program = peerNamed("Valkey 9.1");
    if (program === undefined) return;
    await using valkey = await startPeer(program, ...MANAGED_OPTIONS);
    await run(valkey.client, [
      ["SELECT", "4"],
      ["SADD", "indexes", "books"],
    ]);
    using service = await imitate(valkey, (text) =>
      text.replace("*1\r\n$8\r\nFT._LIST\r\n", "*2\r\n$8\r\nSMEMBERS\r\n$7\r\nindexes\r\n"),
    );
    await using follow = new FollowProcess(cluster(), service.url);
    await follow.caughtUp();
    follow.process.kill("SIGINT");
    await follow.fails(/the search index "books" of database 4.*--accept indexes/s);
  });

  test("notices that a client has altered a search index of the copy", async () => {
    await using redis = await start();
    const request = (...words: string[]): string =>
      `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
    const info =
      "{'index_name', 'books', 'attributes', {{'identifier', 'a', 'attribute', 'a', 'type', 'TAG'}}}";
    using service = await imitate(redis, (text) =>
      text
        .replace(request("FT._LIST"), request("EVAL", "return {'books'}", "0"))
        .replace(request("FT.INFO", "books"), request("EVAL", `return ${info}`, "0")),
    );
    await using follow = new FollowProcess(cluster(), service.url);
    await follow.caughtUp();
    await ask(["FT.ALTER", "books", "SCHEMA", "ADD", "b", "TAG"]);
    follow.process.kill("SIGINT");
    await follow.fails(/"books": it exists with another definition.*--accept indexes/s);
  });

  test("names the alternative if the server has no statistics of commands", async () => {
    await using redis = await start();
    using service = await imitate(redis, (text) => text.replaceAll("cmdstat_", "xxxxxxx_"));
    await new FollowProcess(cluster(), service.url).fails(/no INFO commandstats.*import without --follow/);
  });

  test("does not mark a sharded database", async () => {
    await using redis = await start();
    using service = await imitate(redis, (text) =>
      text.replace(/\*8\r\n(:0\r\n){8}/, "-CROSSSLOT Keys in request don't hash to the same slot\r\n"),
    );
    await new ExportProcess(cluster(), service.url).fails(/is a sharded database/);
    expect(await redis.client.call("DBSIZE")).toBe(":0");
  });

  test("names a key that the server denies, and exports the others", async () => {
    await using redis = await start();
    await run(redis.client, [
      ["ACL", "SETUSER", "app", "on", ">pw", "+@all", "~app:*", "~flotilla:mirror:*"],
    ]);
    await ask(["MSET", "denied", "1", ...["1", "2", "3", "4"].flatMap((i) => [`app:${i}`, i])]);
    await using follow = new ExportProcess(
      cluster(),
      redis.url.replace("//", "//app:pw@"),
      "--accept",
      "skipped",
    );
    await follow.complete();
    expect(follow.err).toMatch(/^skipped key "denied": .*NOPERM/m);
    expect(await redis.client.call("DBSIZE")).toBe(":4");
  });

  test("neither copies, deletes nor compares excluded keys", async () => {
    const flags = ["--exclude", "cache:*", "--exclude-type", "list"];
    await using redis = await start();
    await run(redis.client, [
      ["SET", "cache:theirs", "1"],
      ["RPUSH", "theirs", "1"],
    ]);
    await ask(["MSET", "cache:ours", "1", "kept", "1"], ["RPUSH", "ours", "1"]);
    await using follow = new ExportProcess(cluster(), redis.url, ...flags);
    await follow.caughtUp();
    await ask(["SET", "cache:theirs", "2"], ["RPUSH", "theirs", "2"], ["DEL", "cache:theirs", "theirs"]);
    await follow.complete();
    expect(await run(redis.client, [["EXISTS", "cache:theirs", "theirs", "kept"], ["DBSIZE"]])).toEqual([
      ":3",
      ":3",
    ]);
    expect((await flotilla("compare", redis.url, ...flags)).output).toMatch(
      /^compared 1 key .* no differences/,
    );

    await ask(["SET", "theirs", "a string"]);
    expect(
      (await flotilla("compare", redis.url, "--exclude", "cache:*", "--exclude-type", "string")).output,
    ).toContain('"ours"');
    await using blocked = new ExportProcess(cluster(), redis.url, "--yes", ...flags);
    await blocked.caughtUp();
    blocked.process.kill("SIGINT");
    await blocked.fails(/skipped key "theirs": .* one of the types is excluded/);
    expect(await redis.client.call("TYPE", "theirs")).toBe("+list");
  });

  test.each([
    ["import", FollowProcess],
    ["export", ExportProcess],
  ])("asks before an %s continues with other exclusions", async (direction, Process) => {
    await using redis = await start();
    const onTarget = async (...words: Word[]) =>
      direction === "import" ? ask(words) : redis.client.call(...words);
    await onTarget("SET", "own:1", "1");
    await using first = new Process(cluster(), redis.url, "--exclude", "own:*");
    await first.caughtUp();
    await first.kill();
    await new Process(cluster(), redis.url).fails(/other values of --exclude.*Nothing was deleted/);
    await using same = new Process(cluster(), redis.url, "--exclude", "own:*");
    await same.complete();
    expect(await onTarget("EXISTS", "own:1")).toBe(":1");
  });

  test("names a copied key whose type becomes an excluded one", async () => {
    await using redis = await start();
    await run(redis.client, [["SET", "k", "old"]]);
    await using follow = new FollowProcess(cluster(), redis.url, "--exclude-type", "hash");
    await follow.caughtUp();
    await run(redis.client, [["MULTI"], ["DEL", "k"], ["HSET", "k", "f", "v"], ["EXEC"]]);
    follow.process.kill("SIGINT");
    await follow.fails(/skipped key "k": .* one of the types is excluded/);
    expect((await flotilla("compare", redis.url, "--exclude-type", "hash")).output).toContain(
      "differs in its type",
    );
  });

  test("repeats a batch that times out in smaller parts", async () => {
    using client = await cluster().connect();
    const { pipeline } = Client;
    const answered: number[] = [];
    using _ = spyOn(Client, "pipeline").mockImplementation(async (own, key, commands) => {
      if (commands.length > 30) return commands.map(() => undefined);
      answered.push(commands.length);
      return await pipeline(own, key, commands);
    });
    const keys = wordsOf(...Array.from({ length: 100 }, (_, i) => `{k}${i}`));
    const replies = await new ClusterStore(testJob(), client).ask(0, keys, [wordsOf("EXISTS")]);
    expect([replies.flat(), answered]).toEqual([keys.map(() => 0), [25, 25, 25, 25]]);
  });
});
