import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestCertificates } from "../../../../test/support/certificates.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import { freePorts } from "../../../../test/support/free-port.ts";
import {
  DEADLINE_MS,
  LIBRARY,
  type Peer,
  peerNamed,
  run,
  startPeer,
  usualPeer,
} from "../../../../test/support/server/redis-peers.ts";
import { TcpProxy } from "../../../../test/support/tcp-proxy.ts";
import { testJob } from "../../../../test/support/test-job.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Item } from "../../items.ts";
import { readRedisServer, type ServerOptions } from "./server-source.ts";

const temporaryDirectory = mkdtempSync(join(tmpdir(), "flotilla-source-"));
const certificateDirectory = mkdtempSync(join(tmpdir(), "flotilla-source-certs-"));
afterAll(() => {
  for (const directory of [temporaryDirectory, certificateDirectory]) rmSync(directory, { recursive: true });
});

const OPTIONS: ServerOptions = {
  password: undefined,
  tls: undefined,
  temporaryDirectory,
  hasKeyspace: false,
};

function describeItem(item: Item): string {
  if (item.kind === "refused") return `refused ${item.key ? nameOfBytes(item.key) : "-"}: ${item.reason}`;
  if (item.kind !== "key") return item.kind;
  const size = "elements" in item.value ? ` with ${[...item.value.elements].length}` : "";
  return `${item.keyspace} ${nameOfBytes(item.key)}${size}${item.expiresAtMs ? ` until ${item.expiresAtMs}` : ""}`;
}

/** The sorted items, or the message of the failure. */
async function read(
  url: string,
  options: Partial<ServerOptions> = {},
  job = testJob(),
  onBatch = async () => {},
) {
  const items: string[] = [];
  try {
    for await (const itemPage of readRedisServer(url, job, { ...OPTIONS, ...options })) {
      for (const item of itemPage) items.push(describeItem(item));
      await onBatch();
    }
  } catch (error) {
    return (error as Error).message;
  }
  return items.sort();
}

test("a port that is closed, or is not Redis, is named", async () => {
  const port = freePorts(1)[0]!;
  expect(await read(`redis://:secret@127.0.0.1:${port}`)).toBe(
    `cannot connect to 127.0.0.1:${port}: connection refused`,
  );
  using web = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
  expect(await read(`redis://127.0.0.1:${web.port}`)).toEndWith("does not reply like a Redis server");
});

test("Ctrl-C ends the wait for a silent server", async () => {
  const job = testJob();
  const data = (): void => job.stop.abort(new Error("interrupted"));
  using silent = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data } });
  expect(await read(`redis://127.0.0.1:${silent.port}`, {}, job)).toBe("interrupted");
});

describe.skipIf(usualPeer === undefined)("with redis-server", () => {
  const start = (...options: string[]): Promise<Peer> => startPeer(usualPeer!, ...options);

  test("all databases are read, or that of the URL, and the server does not change", async () => {
    await using redis = await start("--databases", "32");
    await run(redis.client, [
      ["FUNCTION", "LOAD", LIBRARY],
      ...["20", "3", "0"].flatMap((database) => [
        ["SELECT", database],
        ["SET", "k", "v", "PXAT", `${DEADLINE_MS + Number(database)}`],
      ]),
    ]);
    const changes = async (): Promise<unknown> =>
      (await redis.client.call("INFO")).match(/^(rdb_changes_since_last_save|total_forks):.*/gm);
    const before = await changes();
    expect(await read(redis.url)).toEqual([
      `3 k until ${DEADLINE_MS + 3}`,
      `default k until ${DEADLINE_MS}`,
      "library",
      expect.stringMatching(/^refused -: database 20 with 1 key/),
    ]);
    expect(await read(`${redis.url}/3`)).toEqual([`3 k until ${DEADLINE_MS + 3}`, "library"]);
    expect(await read(`${redis.url}/20`, { hasKeyspace: true })).toContain(
      `undefined k until ${DEADLINE_MS + 20}`,
    );
    expect(await read(`${redis.url}/40`)).toContain("refused SELECT: ERR DB index is out of range");
    expect(await changes()).toEqual(before);
  });

  test("a user needs only the documented commands, and no message has the password", async () => {
    await using redis = await start();
    const at = `127.0.0.1:${redis.port}`;
    expect(await read(`redis://:secret@${at}`)).toMatch(/^cannot log in (?!.*secret).*may not require/);
    const commands = ["+info", "+select", "+scan", "+dump", "+pexpiretime"];
    await run(redis.client, [
      ["MSET", "public", "1", "private", "2"],
      ["ACL", "SETUSER", "reader", "on", ">secret", "%R~*", ...commands, "+function|list"],
      ["ACL", "SETUSER", "limited", "on", ">secret", "~public", ...commands],
      ["ACL", "SETUSER", "nodump", "on", ">secret", "~*", ...commands, "-dump"],
      ["CONFIG", "SET", "requirepass", "other"],
    ]);
    const all = ["default private", "default public"];
    expect(await read(`redis://reader:secret@${at}`)).toEqual(all);
    expect(await read(`redis://reader:@${at}`, { password: "secret" })).toEqual(all);
    expect(await read(redis.url, { password: "other" })).toEqual(all);
    expect(await read(`redis://limited:secret@${at}`)).toEqual([
      "default public",
      expect.stringMatching(/^refused -: function libraries.*NOPERM/),
      expect.stringMatching(/^refused private: NOPERM/),
    ]);
    expect(await read(`redis://nodump:secret@${at}`)).toContain("refused DUMP: NOPERM");
    expect(await read(redis.url)).toContain("requires a password");
    expect(await read(`redis://limited@${at}`)).toBe(
      `cannot log in to ${at}: the password of the default user is wrong; to log in as another user, write a colon after its name`,
    );
    expect(await read(`redis://limited:wrong@${at}`)).toBe(
      `cannot log in to ${at}: the user or the password is wrong`,
    );
  });

  const FAR = `${DEADLINE_MS}`;
  const SAVE = ["SAVE"];
  /** A save resets the server's count of changes, so only a second reading can tell. */
  test.each<[string, boolean, string[][]]>([
    ["nothing but a save", false, [SAVE]],
    ["a write that changes nothing", false, [["SET", "k", "v"]]],
    [
      "a write to another database",
      false,
      [
        ["SELECT", "1"],
        ["SET", "k", "other"],
      ],
    ],
    ["a new value", true, [["SET", "k", "w"], SAVE]],
    ["a key that cannot be copied", true, [["EVAL", "redis.call('SADD', 'big', ('x'):rep(9e6))", "0"], SAVE]],
    ["a new member", true, [["SADD", "set", "new"], SAVE]],
    ["a new field", true, [["HSET", "hash", "new", "v"], SAVE]],
    ["a deletion", true, [["DEL", "k"], SAVE]],
    ["a new expiry time", true, [["PEXPIREAT", "k", FAR], SAVE]],
    ["a new function", true, [["FUNCTION", "LOAD", LIBRARY], SAVE]],
  ])("after %s, the import reports a changed source: %p", async (_, isChanged, commands) => {
    await using redis = await start();
    const words = Array.from({ length: 1200 }, (_, i) => `word ${i}`);
    await run(redis.client, [
      ["SET", "k", "v"],
      ["SADD", "set", ...words],
      ["HSET", "hash", ...words],
    ]);
    const job = testJob();
    let keys = 0;
    for await (const page of readRedisServer(`${redis.url}/0`, job, OPTIONS)) {
      const count = [...page].length;
      keys += count;
      if (count > 0 && keys === 3) await run(redis.client, commands);
    }
    expect(job.omissions.count("inconsistent")).toBe(isChanged ? 1 : 0);
  });

  test.each([
    ["nothing but a save", false, [SAVE]],
    ["a later expiry time", true, [["EXPIRE", "k", "2000"], SAVE]],
  ])("after %s, the import reports a changed Redis 6.2: %p", async (_, isChanged, commands) => {
    const program = peerNamed("Redis 6.2");
    if (program === undefined) return;
    await using redis = await startPeer(program);
    await run(redis.client, [["SET", "k", "v", "EX", "1000"]]);
    const job = testJob();
    for await (const page of readRedisServer(`${redis.url}/0`, job, OPTIONS))
      if ([...page].length > 0) await run(redis.client, commands);
    expect(job.omissions.count("inconsistent")).toBe(isChanged ? 1 : 0);
  });

  test("a quiet server is read once, and expiry is no change", async () => {
    const program = peerNamed("Redis 8.8");
    if (program === undefined) return;
    await using redis = await startPeer(program);
    await run(redis.client, [["HSET", "hash", "brief", "1", "lasting", "2"]]);
    const job = testJob();
    await read(redis.url, {}, job);
    expect(await redis.client.call("INFO", "commandstats")).toContain("cmdstat_dump:calls=1,");
    await run(redis.client, [
      ["SET", "brief", "1", "PX", "2000"],
      ["HPEXPIRE", "hash", "2000", "FIELDS", "1", "brief"],
    ]);
    for await (const page of readRedisServer(redis.url, job, OPTIONS)) {
      if ([...page].length === 0) continue;
      await eventually(
        "the expiry",
        async () => (await redis.client.call("HEXISTS", "hash", "brief")) === ":0",
      );
      await redis.save();
    }
    expect(job.warnings).toEqual([]);
  });

  test("large values pass through a temporary file that leaves no trace", async () => {
    await using redis = await start("--rdbcompression", "no");
    const fill = "for i = 1, ARGV[1] do redis.call('rpush', KEYS[1], string.rep('x', 1000000)) end";
    await run(redis.client, [
      ["EVAL", fill, "1", "a", "20"],
      ["EVAL", fill, "1", "b", "18"],
      ["SETRANGE", "c", "20000000", "x"],
    ]);
    expect(await read(redis.url)).toEqual(["default a with 20", "default b with 18", "default c"]);
    expect(readdirSync(temporaryDirectory)).toEqual([]);
  });

  test("the scan continues in its database after each lost connection, and reads every key once", async () => {
    await using redis = await start();
    await run(redis.client, [
      ["SELECT", "2"],
      ["DEBUG", "POPULATE", "5000", "key", "5000"],
    ]);
    const cut = async (): Promise<void> => void (await redis.client.call("CLIENT", "KILL", "TYPE", "normal"));
    const job = testJob();
    const keys = Array.from({ length: 5000 }, (_, i) => `2 key:${i}`);
    expect(await read(redis.url, {}, job, cut)).toEqual(keys.sort());
    expect(job.warnings.length).toBeGreaterThan(3);
  });

  test("the scan does not continue with the cursor of another process", async () => {
    await using redis = await start();
    await run(redis.client, [["DEBUG", "POPULATE", "5000"]]);
    await using other = await start();
    let proxy = await TcpProxy.listen(redis.port);
    const { port } = proxy;
    const replace = async (): Promise<void> => {
      await proxy.close();
      proxy = await TcpProxy.listen(other.port, "127.0.0.1", port);
    };
    const result = await read(`redis://127.0.0.1:${port}`, {}, testJob(), async () => {
      // The first page has the functions, and precedes the scan.
      if (proxy.connections === 2) await replace();
    });
    await proxy.close();
    expect(result).toContain("has restarted or failed over");
  });

  test.each(["cut", "restart"])("a %s between two databases loses no key unnoticed", async (fault) => {
    await using redis = await start();
    await run(redis.client, [
      ["SET", "k", "v"],
      ["SELECT", "1"],
      ["SET", "k", "v"],
    ]);
    await using empty = await start();
    let proxy = await TcpProxy.listen(redis.port);
    const { port } = proxy;
    // The connections are those of the survey, of database 0 and of database 1.
    proxy.replyFilter = () => (proxy.connections === 3 ? "cut" : "pass");
    const result = await read(`redis://127.0.0.1:${port}`, {}, testJob(), async () => {
      if (fault === "cut" || proxy.connections !== 2) return;
      // The scan of database 0 has ended if the server has seen its last command.
      if (!(await redis.client.call("INFO", "commandstats")).includes("cmdstat_pexpiretime")) return;
      await proxy.close();
      proxy = await TcpProxy.listen(empty.port, "127.0.0.1", port);
    });
    await proxy.close();
    if (fault === "cut") expect(result).toEqual(["1 k", "default k"]);
    else expect(result).toContain("has restarted or failed over");
  });

  test("an address may lead to another replica for each connection", async () => {
    await using redis = await start("--repl-diskless-sync-delay", "0");
    await using replica = await start("--replicaof", "127.0.0.1", `${redis.port}`);
    await run(redis.client, [
      ["SET", "k", "v"],
      ["WAIT", "1", "30000"],
    ]);
    let proxy = await TcpProxy.listen(redis.port);
    const { port } = proxy;
    // The first page holds the libraries, and comes after the survey.
    const result = await read(`redis://127.0.0.1:${port}`, {}, testJob(), async () => {
      if (
        proxy.connections !== 1 ||
        (await replica.client.call("INFO", "commandstats")).includes("cmdstat_scan")
      )
        return;
      await proxy.close();
      proxy = await TcpProxy.listen(replica.port, "127.0.0.1", port);
    });
    await proxy.close();
    expect(result).toEqual(["default k"]);
    expect(await replica.client.call("INFO", "commandstats")).toContain("cmdstat_dump");
  });

  test("the import does not change to a replica that has lost its primary and lacks writes", async () => {
    await using redis = await start("--repl-diskless-sync-delay", "0");
    const replication = await TcpProxy.listen(redis.port);
    await using replica = await start("--replicaof", "127.0.0.1", `${replication.port}`);
    await run(redis.client, [
      ["SET", "old", "v"],
      ["WAIT", "1", "30000"],
    ]);
    await replication.close();
    await eventually("the replica loses its primary", async () =>
      (await replica.client.call("INFO")).includes("master_link_status:down"),
    );
    await run(redis.client, [["SET", "new", "v"]]);
    let proxy = await TcpProxy.listen(redis.port);
    const { port } = proxy;
    let isSurveyed = false;
    const result = await read(`redis://127.0.0.1:${port}`, {}, testJob(), async () => {
      if (isSurveyed) return;
      isSurveyed = true;
      await proxy.close();
      proxy = await TcpProxy.listen(replica.port, "127.0.0.1", port);
    });
    await proxy.close();
    expect(result).toContain("has restarted or failed over");
  });

  test("a key whose reply always closes the connection ends the import", async () => {
    await using redis = await start("--rdbcompression", "no");
    await run(redis.client, [
      ["SETRANGE", "large", "2000000", "x"],
      ["CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0"],
    ]);
    expect(await read(redis.url)).toMatch(/3 times at the same key.*client-output-buffer-limit/);
  });

  test.each([
    ["their announced names", "localhost"],
    ["the host of the URL", ""],
  ])("the nodes of a Redis Cluster may have certificates for %s", async (_, hostname) => {
    const [cert, key] = [join(certificateDirectory, "cert.pem"), join(certificateDirectory, "key.pem")];
    const request = "req -x509 -nodes -newkey rsa:2048 -subj /CN=redis -addext subjectAltName=DNS:localhost";
    expect(Bun.spawnSync(["openssl", ...request.split(" "), "-out", cert, "-keyout", key]).exitCode).toBe(0);
    const [port, bus] = freePorts(2);
    await using redis = await start(
      ...[
        "--tls-port",
        `${port}`,
        "--tls-cert-file",
        cert,
        "--tls-key-file",
        key,
        "--tls-ca-cert-file",
        cert,
      ],
      ...[
        "--tls-auth-clients",
        "no",
        "--tls-cluster",
        "yes",
        "--cluster-enabled",
        "yes",
        "--cluster-port",
        `${bus}`,
      ],
      ...["--cluster-announce-ip", "127.0.0.1", "--cluster-announce-hostname", hostname],
    );
    await run(redis.client, [["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]]);
    await eventually("a working cluster", async () => (await redis.client.call("SET", "k", "v")) === "+OK");
    const tls = { ca: readFileSync(cert, "utf8") };
    expect(await read(`rediss://localhost:${port}`, { tls })).toEqual(["default k"]);
    expect(await read(`rediss://127.0.0.1:${port}`, { tls })).toContain("ERR_TLS_CERT_ALTNAME_INVALID");
  });

  test("rediss:// checks the certificate", async () => {
    const certificates = new TestCertificates("n1");
    const { ca, cert, key } = certificates.files("n1");
    const port = freePorts(1)[0]!;
    const files = ["--tls-ca-cert-file", ca, "--tls-cert-file", cert, "--tls-key-file", key];
    await using redis = await start("--tls-port", `${port}`, ...files);
    const texts = certificates.texts("n1");
    certificates.remove();
    await run(redis.client, [["SET", "k", "v"]]);
    const url = `rediss://127.0.0.1:${port}`;
    expect(await read(url, { tls: texts })).toEqual(["default k"]);
    expect(await read(url)).toContain("not trusted");
    expect(await read(redis.url, { tls: texts })).toContain("need a URL that begins with rediss://");
    expect(await read(`redis://127.0.0.1:${port}`)).toContain("use rediss://");
  });

  test("one node of a Redis Cluster leads to all primaries, and a moved slot fails the import", async () => {
    const [firstBus, secondBus] = freePorts(2).map(String) as [string, string];
    await using first = await start("--cluster-enabled", "yes", "--cluster-port", firstBus);
    await using second = await start("--cluster-enabled", "yes", "--cluster-port", secondBus);
    await run(second.client, [["CLUSTER", "ADDSLOTSRANGE", "8000", "16383"]]);
    await run(first.client, [
      ["CLUSTER", "ADDSLOTSRANGE", "0", "7999"],
      ["CLUSTER", "MEET", "127.0.0.1", `${second.port}`, secondBus],
    ]);
    for (const [{ client }, key] of [
      [first, "b"],
      [second, "a"],
    ] as const) {
      await eventually("a working cluster", async () => (await client.call("SET", key, "v")) === "+OK");
    }
    const job = testJob();
    expect(await read(first.url, {}, job)).toEqual(["default a", "default b"]);
    expect(job.warnings).toEqual([expect.stringContaining(`127.0.0.1:${second.port}`)]);

    const secondId = (await second.client.call("CLUSTER", "MYID")).split("\r\n")[1]!;
    const move = async (): Promise<void> => {
      for (const { client } of [second, first])
        await run(client, [["CLUSTER", "SETSLOT", "5", "NODE", secondId]]);
    };
    expect(await read(first.url, {}, testJob(), move)).toContain("hash slots of the Redis Cluster moved");
  });
});
