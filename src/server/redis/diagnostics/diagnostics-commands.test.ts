import { expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import type { HeldRequest } from "../../../../test/support/server/interceptor.ts";
import { pushableClock } from "../../../../test/support/server/pushable-clock.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { REDIS_7, startRedisServer } from "../../../../test/support/server/redis-server.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { topologyNode } from "../../../../test/support/topology-node.ts";

const start = serverPerTest();

/** Sends a command, and returns its reply: the client echoes a word behind it. */
async function ask(client: RawClient, command: string): Promise<string> {
  client.write(`${command}\r\n`);
  // SLOWLOG lists commands as they end, and a pipelined ECHO ends before a write.
  await client.until(() => client.received.length > 0);
  client.write("echo end-of-reply\r\n");
  const end = "$12\r\nend-of-reply\r\n";
  await client.until(() => client.received.toString("latin1").endsWith(end));
  const reply = client.received.toString("latin1").slice(0, -end.length);
  client.received = Buffer.alloc(0);
  return reply;
}

/** The lines of a monitor, without times and ports. */
function shown(monitor: RawClient): string[] {
  const lines = monitor.received.toString("latin1").split("\r\n").slice(0, -1);
  return lines.map((line) => line.replace(/^\+\d{10}\.\d{6} \[(\S+) 127\.0\.0\.1:\d+\]/, "[$1]"));
}

test.skipIf(REDIS_7 === null)("MONITOR and SLOWLOG show what Redis shows", async () => {
  const theirs = await startRedisServer(REDIS_7!);
  try {
    const found: unknown[] = [];
    for (const port of [theirs.port, (await start()).port]) {
      const [monitor, client] = [await RawClient.connect(port), await RawClient.connect(port)];
      await ask(client, "config set slowlog-log-slower-than 0");
      await ask(client, "slowlog reset");
      monitor.write("MONITOR\r\n");
      expect(await monitor.expect("+OK\r\n")).toBe("+OK\r\n");
      const long = "x".repeat(300);
      const many = Array.from({ length: 40 }, (_, i) => `k${i}`).join(" ");
      const commands = [
        `set a "1\\n\\"\\\\\\x01\\xc3"`,
        `set b ${long}`,
        "get",
        `mget ${many}`,
        "config get save",
        "auth x",
      ];
      for (const command of [...commands, "hello 2 auth default secret", "client setname me", "get a"]) {
        await ask(client, command);
      }
      await monitor.until(() => {
        const [command, echo] = shown(monitor).slice(-2);
        return command === '[0] "get" "a"' && echo === '[0] "echo" "end-of-reply"';
      });
      const lines = shown(monitor);
      const slow = (await ask(client, "slowlog get -1"))
        .replace(/127\.0\.0\.1:\d+/g, "<client>")
        .replace(/\$\d+\r\n<client>/g, "<client>")
        .replace(/:\d+\r\n:\d{10}\r\n:\d+\r\n/g, "<id and times>");
      found.push({ lines, slow });
      monitor.close();
      client.close();
    }
    expect(found[1]).toEqual(found[0]);
  } finally {
    await theirs.stop();
  }
});

test("MONITOR shows the commands on all nodes that its patterns match, until RESET", async () => {
  const one = await start();
  const two = await start();
  const nodes = ["n1", "n2"].map((id, i) => topologyNode(nodeId(id), `127.0.0.1:${7001 + i}`));
  one.handler.topology = { ...(await one.handler.ownTopology()), nodes, view: 1 };
  one.handler.askRedisClients = (...request) => two.server.askRedisClients(...request);
  const [all, gets, here, there] = await Promise.all(
    [one, one, one, two].map(({ port }) => RawClient.connect(port)),
  );
  all!.write("MONITOR\r\n");
  gets!.write("MONITOR COMMAND *get match user:*\r\n");
  for (const monitor of [all!, gets!]) expect(await monitor.expect("+OK\r\n")).toBe("+OK\r\n");
  await ask(there!, "get user:1");
  await waitFor(() => shown(gets!).length === 1);
  await ask(here!, "mget other user:2");
  await ask(there!, "set user:1 x");
  await waitFor(() => shown(gets!).length === 2 && shown(all!).length === 6);
  expect(shown(gets!)).toEqual(['[0] "get" "user:1"', '[0] "mget" "other" "user:2"']);
  expect(shown(all!)).toContain('[0] "set" "user:1" "x"');
  gets!.received = Buffer.alloc(0);
  expect(await ask(gets!, "reset")).toBe("+RESET\r\n");
  await ask(here!, "get user:3");
  await ask(there!, "get user:3");
  expect(await ask(gets!, "get user:3")).toBe("$-1\r\n");
});

test("LATENCY and INFO count commands, and how long they took", async () => {
  const clock = pushableClock();
  const { port, handler } = await start({}, { clock });
  const client = await RawClient.connect(port);
  await ask(client, "config resetstat");
  await ask(client, "config set latency-monitor-threshold 100");
  const held: HeldRequest[] = [];
  for (const ms of [140, 300, 70]) {
    handler.held = held;
    client.write("get a\r\n");
    await waitFor(() => held.length === 1);
    clock.push(ms);
    handler.release(held.pop()!);
    handler.held = undefined;
    expect(await client.expect("$-1\r\n")).toBe("$-1\r\n");
  }
  await ask(client, "incr a b");
  await ask(client, "set a x");
  await ask(client, "incr a");
  expect(await ask(client, "latency latest")).toMatch(
    /^\*1\r\n\*4\r\n\$12\r\nfast-command\r\n:\d+\r\n:3\d\d\r\n:3\d\d\r\n$/,
  );
  expect(await ask(client, "latency reset")).toBe(":1\r\n");
  expect(await ask(client, "latency latest")).toBe("*0\r\n");
  // 70 ms are at most 2^17 us, 140 and 300 ms at most 2^18 and 2^19.
  expect(await ask(client, "latency histogram get")).toBe(
    "*2\r\n$3\r\nget\r\n*4\r\n$5\r\ncalls\r\n:3\r\n$14\r\nhistogram_usec\r\n*6\r\n:131072\r\n:1\r\n:262144\r\n:2\r\n:524288\r\n:3\r\n",
  );
  const info = await ask(client, "info commandstats");
  expect(info).toMatch(
    /cmdstat_get:calls=3,usec=[56]\d{5},usec_per_call=1\d{5}\.\d\d,rejected_calls=0,failed_calls=0\r\n/,
  );
  expect(info).toMatch(
    /cmdstat_incr:calls=1,usec=\d+,usec_per_call=[\d.]+,rejected_calls=1,failed_calls=1\r\n/,
  );
  expect(await ask(client, "info")).not.toContain("cmdstat_");
});

test("CLIENT KILL closes connections by address, id and type", async () => {
  const { port } = await start();
  const [one, two, three, killer] = await Promise.all([1, 2, 3, 4].map(() => RawClient.connect(port)));
  await ask(one!, "client setname one");
  const id = (await ask(two!, "client id")).slice(1).trim();
  three!.write("subscribe c\r\n");
  await three!.until(() => three!.received.toString().endsWith(":1\r\n"));
  const address = /addr=(\S+) name=one/.exec(await ask(killer!, "client list"))![1];
  expect(await ask(killer!, `client kill ${address}`)).toBe("+OK\r\n");
  expect(await ask(killer!, `client kill id ${id}`)).toBe(":1\r\n");
  expect(await ask(killer!, "client kill type pubsub")).toBe(":1\r\n");
  for (const client of [one!, two!, three!]) await client.end();
  killer!.write("client kill type normal skipme no\r\n");
  expect(await killer!.end()).toBe(":1\r\n");
});

test("CLIENT PAUSE holds back writes, or all commands, until it ends", async () => {
  const clock = pushableClock();
  const { port, handler } = await start({}, { clock });
  const [client, admin] = [await RawClient.connect(port), await RawClient.connect(port)];
  expect(await ask(admin, "client pause 100000 write")).toBe("+OK\r\n");
  client.write("get a\r\nset a 1\r\nget a\r\n");
  expect(await client.expect("$-1\r\n")).toBe("$-1\r\n");
  await ask(admin, "get a");
  expect([(await handler.keys()).length, client.received.length]).toEqual([0, 0]);
  expect(await ask(admin, "client unpause")).toBe("+OK\r\n");
  expect(await client.expect("+OK\r\n$1\r\n1\r\n")).toBe("+OK\r\n$1\r\n1\r\n");
  admin.write("client pause 50\r\n");
  expect(await admin.expect("+OK\r\n")).toBe("+OK\r\n");
  client.write("get a\r\n");
  // It ends by itself.
  expect(await client.expect("$1\r\n1\r\n")).toBe("$1\r\n1\r\n");
});

test.each([
  ["maxmemory 1mb", "--max-size"],
  ["maxmemory-policy allkeys-lru", "--when-full"],
  ["maxmemory-clients 0", "--memory-mib"],
  ["min-replicas-to-write 99", "CLIENT PAUSE"],
  ["min-slaves-to-write 1", "flotilla replicas"],
  ["timeout 10", "CLIENT KILL"],
  ["appendonly no", "flotilla backup"],
  ["save 60", "flotilla backup"],
  ["loglevel debug", "--log-level"],
  ["requirepass secret", "ACL SETUSER"],
])("CONFIG SET refuses %s, names the alternative, and changes nothing", async (setting, alternative) => {
  using client = await RespClient.connect((await start()).port);
  const before = await client.call("CONFIG", "GET", "*");
  const reply = await client.call("CONFIG", "SET", "hz", "20", ...setting.split(" "));
  expect(reply).toStartWith("-ERR CONFIG SET failed");
  expect(reply).toContain(alternative);
  expect(await client.call("CONFIG", "GET", "*")).toBe(before);
});

test("CONFIG SET accepts each value that CONFIG GET reports", async () => {
  using client = await RespClient.connect((await start()).port);
  const words = (await client.call("CONFIG", "GET", "*"))
    .split("\r\n")
    .filter((_, at) => at > 0 && at % 2 === 0);
  expect(words).toContain("maxmemory");
  for (let at = 0; at < words.length; at += 2)
    expect([words[at], await client.call("CONFIG", "SET", words[at]!, words[at + 1]!)]).toEqual([
      words[at],
      "+OK",
    ]);
});

test("CONFIG does not confirm an empty requirepass while the default user has a password", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ACL", "SETUSER", "default", "on", ">secret", "~*", "+@all");
  await client.call("AUTH", "secret");
  expect(await client.call("CONFIG", "GET", "requirepass")).toBe("*0");
  expect(await client.call("CONFIG", "SET", "requirepass", "")).toContain("ACL SETUSER");
});

test.each(["OBJECT IDLETIME k", "CLIENT NO-EVICT ON", "COPY k k DB 1"])("%s is refused", async (command) => {
  using client = await RespClient.connect((await start()).port);
  await client.call("SET", "k", "v");
  expect(await client.call(...command.split(" "))).toMatch(/^-ERR .* is not supported: /);
});

test("redis.log writes to the log of the node", async () => {
  const { port, log } = await start();
  using client = await RespClient.connect(port);
  await client.call("EVAL", "redis.log(redis.LOG_WARNING, 'jobs left:', 7)", "0");
  expect(log.lines).toContainEqual(expect.stringContaining("jobs left: 7"));
});

test("MEMORY STATS reports the memory and the keys of the node", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.pipeline(["SET a 1", "SELECT 1", "SET b 1", "HELLO 3"].map((line) => line.split(" ")));
  const reply = await client.call("MEMORY", "STATS");
  const field = (name: string): number => Number(new RegExp(`\n${name}\r\n[:,](.*)`).exec(reply)![1]);
  expect(reply).toStartWith("%");
  expect(field("keys.count")).toBe(2);
  expect(field("total.allocated")).toBeWithin(1_000_000, field("peak.allocated") + 1);
  expect(field("fragmentation")).toBeGreaterThan(0);
});
