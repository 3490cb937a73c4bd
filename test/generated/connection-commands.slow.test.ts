/**
 * Sends each connection command of the table while a node starts, has no leader and stops. The next command
 * must find the connection in the state that a healthy node gives it, or not run at all.
 */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { COMMANDS } from "../../src/server/redis/commands/command-table.ts";
import { TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RespClient } from "../support/server/resp-client.ts";

/** For the commands that need arguments. `#` stands for a database that does not exist yet. */
const SAMPLES: Readonly<Record<string, readonly string[]>> = {
  auth: ["app secret"],
  hello: ["3", "3 AUTH app secret SETNAME name"],
  select: ["0", "1", "#"],
  watch: ["k", "k other"],
  echo: ["text"],
  "client|setname": ["name"],
  "client|setinfo": ["LIB-NAME name"],
  "client|kill": ["ID 1"],
  "client|unblock": ["1"],
  "client|pause": ["0"],
  "client|no-touch": ["ON"],
  "client|no-evict": ["OFF"],
  "client|reply": ["ON"],
  "client|tracking": ["ON", "ON BCAST"],
  "client|caching": ["YES"],
  // The probe of WATCH writes `k`, whose event could arrive in place of a reply.
  subscribe: ["channel", "__keyspace@0__:unwritten"],
  psubscribe: ["pattern*"],
  ssubscribe: ["channel"],
};

const LINES = COMMANDS.flatMap((one) => (one.subcommands.size > 0 ? [...one.subcommands.values()] : [one]))
  .filter(
    ({ name, row }) =>
      /^(connection|transactions)$/.test(row.group) || /subscribe$|^read(only|write)$/.test(name),
  )
  .flatMap(({ name, arity }) => {
    const words = name.split("|");
    const samples = SAMPLES[name] ?? (Math.abs(arity) > words.length ? undefined : [""]);
    if (samples === undefined) throw new Error(`add a sample for ${name}`);
    return samples.map((sample) => `${words.join(" ")} ${sample}`.trim());
  });

const NOT_RUN = "-LOADING an earlier command of this connection has failed; nothing was done";

/** What the next command finds, or `undefined` if it does not run and the connection ends. */
async function stateAfter(
  client: RespClient,
  line: string,
  newDatabase: number,
): Promise<string | undefined> {
  const isWatch = line.startsWith("watch");
  // A write after WATCH must make EXEC fail, and so must a failed WATCH.
  const probe = isWatch ? "SET k 1\r\nMULTI\r\nEXEC" : "CLIENT INFO";
  client.raw.write(`${line.replace("#", String(newDatabase))}\r\n${probe}\r\n`);
  let reply = "";
  try {
    for (let i = 0; i < (isWatch ? 4 : 2); i++) reply = await client.next();
    // The end of the connection must follow, and makes this call throw.
    if (reply === NOT_RUN) await client.next();
  } catch {
    return undefined;
  } finally {
    client.raw.close();
  }
  if (isWatch) return reply === "*0" ? "unguarded" : "guarded";
  const fields = reply.match(/\b(name|flags|db|[ps]?sub|multi|user|redir|resp)=\S*/g);
  return fields?.join(" ").replace(`db=${newDatabase}`, "db=#") ?? reply;
}

type States = Record<string, string | undefined>;

/** Sends each line on a connection of its own. `during` runs while they wait for their replies. */
async function statesOn(
  { port }: NodeProcess,
  newDatabase: number,
  during?: () => Promise<unknown>,
): Promise<States> {
  const clients = await Promise.all(LINES.map(() => RespClient.connect(port)));
  const states = Promise.all(LINES.map((line, i) => stateAfter(clients[i]!, line, newDatabase)));
  await during?.();
  return Object.fromEntries((await states).map((state, i) => [LINES[i], state]));
}

function expectSameOrClosed(states: States, healthy: States): void {
  const open = Object.entries(states).filter(([, state]) => state !== undefined);
  expect(healthy).toMatchObject(Object.fromEntries(open));
}

/** Restarts a node, and uses its port from the moment that it opens. */
async function statesAtRestart(node: NodeProcess, newDatabase: number): Promise<States> {
  await node.kill();
  const started = node.start();
  for (;;) {
    const states = await statesOn(node, newDatabase).catch(() => undefined);
    if (states !== undefined) return started.then(() => states);
  }
}

async function prepare(cluster: TestCluster): Promise<States> {
  using admin = await RespClient.connect(cluster.nodes[0]!.port);
  expect(await admin.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all")).toBe("+OK");
  return healthyStates(cluster.nodes[0]!, 2);
}

/**
 * The first SELECT of a database is a write to the system group, which may time out on a busy machine, or
 * fail during an election. That rightly closes the connection.
 */
function healthyStates(node: NodeProcess, newDatabase: number): Promise<States> {
  return eventually("a healthy node closes only the connection that quits", async () => {
    const healthy = await statesOn(node, newDatabase);
    expect(LINES.filter((line) => healthy[line] === undefined)).toEqual(["quit"]);
    return healthy;
  });
}

/**
 * Runs `body` with an ioredis and a node-redis client of the user `app` in database 3, which write all the
 * time.
 */
async function withLibraries({ port }: NodeProcess, body: () => Promise<void>): Promise<void> {
  const login = { username: "app", password: "secret" };
  const ioredis = new Redis({
    port,
    host: "127.0.0.1",
    db: 3,
    ...login,
    retryStrategy: () => 5,
    maxRetriesPerRequest: null,
  });
  const nodeRedis = createClient({
    database: 3,
    ...login,
    socket: { port, host: "127.0.0.1", reconnectStrategy: 5 },
  });
  for (const client of [ioredis, nodeRedis]) client.on("error", () => {});
  await nodeRedis.connect();
  const send = [
    (...words: [string, ...string[]]) => ioredis.call(...words),
    (...words: string[]) => nodeRedis.sendCommand(words),
  ];
  const users = new Set<unknown>();
  const rounds = [0, 0];
  let isOver = false;
  const writers = send.map(async (call, i) => {
    while (!isOver) {
      const replies = await Promise.allSettled([call("INCR", "written"), call("ACL", "WHOAMI")]);
      if (replies[1].status === "fulfilled") users.add(replies[1].value);
      if (replies[0].status === "fulfilled") rounds[i]!++;
    }
  });
  try {
    await body();
    const before = [...rounds];
    await eventually("both libraries write again", () => rounds.every((count, i) => count > before[i]! + 1));
  } finally {
    isOver = true;
    ioredis.disconnect();
    nodeRedis.destroy();
  }
  await Promise.all(writers);
  using admin = await RespClient.connect(port);
  expect(await admin.call("EXISTS", "written")).toBe(":0");
  expect([...users]).toEqual(["app"]);
}

test("one node that restarts", async () => {
  await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
    const node = cluster.nodes[0]!;
    const healthy = await prepare(cluster);
    await withLibraries(node, async () => {
      for (const newDatabase of [4, 5]) expectSameOrClosed(await statesAtRestart(node, newDatabase), healthy);
      expectSameOrClosed(await statesOn(node, 6, () => node.kill("SIGTERM")), healthy);
      await node.start();
    });
  });
});

test("a node of three that has no leader, stops and restarts", async () => {
  using secret = secretFile();
  await withCluster({ shards: "default", flags: ["--cluster-secret-file", secret.path] }, async (cluster) => {
    const node = cluster.nodes[0]!;
    const others = cluster.others(node);
    const healthy = await prepare(cluster);
    await withLibraries(node, async () => {
      expectSameOrClosed(await statesAtRestart(node, 4), healthy);
      await Promise.all(others.map((other) => other.kill()));
      const leaderless = await statesOn(node, 5);
      expectSameOrClosed(leaderless, healthy);
      expect([leaderless["select 1"], leaderless["select #"]]).toEqual([healthy["select 1"], undefined]);
      expectSameOrClosed(await statesOn(node, 6, () => node.kill("SIGTERM")), healthy);
      await node.start();
      const startOthers = () => Promise.all(others.map((other) => other.start()));
      expectSameOrClosed(await statesOn(node, 7, startOthers), healthy);
    });
  });
});

test("a new cluster that waits for its majority", async () => {
  const cluster = await TestCluster.prepare({ shards: "default" });
  try {
    const node = cluster.nodes[0]!;
    await node.start();
    const starting = await statesOn(node, 2, () =>
      Promise.all(cluster.others(node).map((other) => other.start())),
    );
    await cluster.untilServing();
    expectSameOrClosed(starting, await healthyStates(node, 3));
  } finally {
    await cluster.close();
  }
});

function secretFile(): { readonly path: string } & Disposable {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-secret-"));
  const path = join(directory, "secret");
  writeFileSync(path, "5eed".repeat(16), { mode: 0o600 });
  return { path, [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
}
