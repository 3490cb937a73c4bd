/** The client library's atomic requests on the keys of several groups, with real nodes in this process. */
import { afterAll, expect, test } from "bun:test";
import { errorResponse } from "../../protocol/errors.ts";
import { shardId } from "../../protocol/ids.ts";
import type { ClientRequest } from "../../protocol/messages.ts";
import { Client } from "../../src/client/cluster-client.ts";
import type { ClientOptions } from "../../src/client/options.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Transport } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { keyPerShard, split } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";

const SHARDS = 8;
/** With four groups, B and B2 share one. */
const [A, , B, B2, C, , D] = keyPerShard(SHARDS) as [string, string, string, string, string, string, string];
const entriesOf = (value: string, keys = [B, C, D]) => keys.map((key) => [key, value] as const);

const cleanup = new AsyncDisposableStack();
afterAll(() => cleanup.disposeAsync());

async function start(count: number, options: MemoryNodeOptions = {}): Promise<MemoryNode[]> {
  const nodes = await startMemoryNodes(count, { shards: SHARDS, groups: 4, ...options });
  for (const { node } of nodes) cleanup.defer(() => node.stop());
  return nodes;
}

/** `isAlone`: the client cannot reach the other nodes. */
async function open(
  { port }: MemoryNode,
  options: Partial<ClientOptions> = {},
  isAlone = false,
): Promise<Client> {
  const [closed] = freePorts(1);
  const connect: Transport["connect"] = (host, to, handler) =>
    bunTransport().connect(host, isAlone && to !== port ? closed! : to, handler);
  const env = { clock: systemClock(), random: systemRandom(), transport: { connect } };
  const addresses = [`127.0.0.1:${port}`];
  return cleanup.use(await Client.open({ addresses, requestTimeoutMs: 20_000, ...options }, env));
}

/**
 * Lists the routes of the atomic requests that a node gets. It executes those that `losesResponse` accepts,
 * but answers TIMEOUT.
 */
function routesAt({ handler }: MemoryNode, losesResponse = (_request: ClientRequest) => false): string[] {
  const routes: string[] = [];
  const execute = handler.execute.bind(handler);
  handler.execute = (request, sink, requestId, routing) => {
    const isAtomic = request.kind === "batch" || request.kind === "transaction";
    if (isAtomic) routes.push(request.isCoordinated ? "coordinator" : "group");
    const reply = (id: number): void => sink.reply(id, errorResponse("TIMEOUT", "the response was lost"));
    execute(request, isAtomic && losesResponse(request) ? { reply } : sink, requestId, routing);
  };
  return routes;
}

const textsOf = (client: Client, keys = [B, C, D]) => Promise.all(keys.map((key) => client.getText(key)));

test.each([
  ["all nodes", {}, false],
  ["one address", {}, true],
  ["one address and no sessions", { sessions: false }, true],
])("transfers keep their sum, with %s", async (_title, options, isAlone) => {
  const nodes = await start(3);
  const coordinator = (await nodes[0]!.handler.ownTopology()).shards[0]!.leader;
  const client = await open(nodes[coordinator === "n1" ? 1 : 0]!, options, isAlone);
  const accounts = [A, B, C, D];
  await client.batch(entriesOf("100", accounts), { atomic: true });
  const transfer = (from: string, to: string) =>
    client.transaction(async (tx) => {
      tx.put(from, String(Number(await tx.getText(from)) - 7));
      tx.put(to, String(Number(await tx.getText(to)) + 7));
    });
  const sum = () =>
    client.transaction(async (tx) =>
      (await Promise.all(accounts.map((key) => tx.getText(key)))).reduce((all, one) => all + Number(one), 0),
    );
  const work = async (from: string, to: string) => {
    for (let round = 0; round < 3; round++) {
      await transfer(from, to);
      expect(await sum()).toBe(400);
    }
  };
  await Promise.all([work(A, B), work(B, C), work(D, C)]);
  expect(await textsOf(client, accounts)).toEqual(["79", "100", "142", "79"]);
});

test("only requests across groups go to the coordinator, and their result has no revision", async () => {
  const [node] = await start(1);
  const client = await open(node!);
  await client.createKeyspace("jobs", { colocated: true });
  await client.createKeyspace("orders");
  const routes = routesAt(node!);
  await client.batch(entriesOf("1"), { atomic: false });
  await client.batch(entriesOf("1", [B, B2]), { atomic: true });
  await (await client.keyspace("jobs")).batch(entriesOf("2"), { atomic: true });
  expect(new Set(routes.splice(0))).toEqual(new Set(["group"]));

  const orders = await client.keyspace("orders");
  await orders.batch(entriesOf("3"), { atomic: true });
  const request = { compare: [{ key: B, value: "3" }], success: [{ delete: B }, { put: D, value: "4" }] };
  expect(await orders.compareAndRun(request)).toMatchObject({ succeeded: true, revision: 0 });
  expect((await orders.compareAndRun(request)).succeeded).toBe(false);
  expect(routes).toEqual(["coordinator", "coordinator", "coordinator"]);
  expect([await textsOf(client), await textsOf(orders)]).toEqual([
    ["1", "1", "1"],
    [undefined, "3", "4"],
  ]);
});

test("the fence of a lock protects keys of other groups", async () => {
  const client = await open((await start(1))[0]!);
  const lock = await client.lock(B);
  expect(lock.fencingToken).toBeGreaterThan(0);
  const write = (value: string) => client.transaction((tx) => tx.put(D, value), { fence: lock.fence });
  await write("held");
  await lock.release();
  await expect(write("lost")).rejects.toMatchObject({ code: "LOCK_LOST" });
  expect(await client.getText(D)).toBe("held");
});

test("a client that has missed a split is rerouted, and its request runs once although responses are lost", async () => {
  const [node] = await start(1, { groups: 1 });
  node!.handler.topology = await node!.handler.ownTopology();
  const client = await open(node!);
  await split(node!, 4);
  const routes: string[] = routesAt(node!, () => routes.length % 2 === 1);
  const create = {
    compare: [{ key: B, exists: false }],
    success: [B, D].map((put) => ({ put, value: "1" })),
  };
  expect((await client.compareAndRun(create)).succeeded).toBe(true);
  expect(routes).toEqual(["group", "group", "coordinator", "coordinator"]);
});

test("a retry stays with its group, even if the client has learned of a split since", async () => {
  const [node] = await start(1, { groups: 1 });
  const client = await open(node!);
  let isSplit = false;
  const routes = routesAt(node!, (request) => !isSplit && "compare" in request && request.compare.length > 0);
  const create = {
    compare: [{ key: D, exists: false }],
    success: [B, D].map((put) => ({ put, value: "1" })),
  };
  const created = client.compareAndRun(create);
  await eventually("the first attempt has run", async () => (await client.getText(D)) === "1");
  await split(node!, 4);
  await eventually("the client knows the split", async () => {
    await client.compareAndRun({ success: [{ get: B }, { get: D }] });
    return routes.at(-2) === "coordinator" && routes.at(-1) === "coordinator";
  });
  isSplit = true;
  expect((await created).succeeded).toBe(true);
  expect(routes.at(-1)).toBe("group");
});

test("a key that stays locked neither delays nor misroutes the requests for other keys", async () => {
  const nodes = await start(3, { timings: { tickMs: 5, requestTimeoutMs: 2000 } });
  const client = await open(nodes[0]!, { sessionWindow: 4 });
  const neighbor = `{${B}}2`;
  await client.put(neighbor, "0");
  const [shard, id] = [shardId(2), { generation: 0, number: 1 }];
  const needs = [{ kind: "key", shard, keyspace: undefined, key: utf8(B), tokens: [] }] as const;
  await nodes[0]!.handler.send({ kind: "lockKeys", shard, id, needs }, "value");
  const { redirected } = client.counts;

  let hasEnded = false;
  const blocked = Promise.allSettled([client.increment(B), client.get(B)]).finally(() => (hasEnded = true));
  for (let n = 1n; n <= 20n; n++) expect(await client.increment(neighbor)).toBe(n);
  expect([hasEnded, client.counts.redirected]).toEqual([false, redirected]);

  const connection = await client.command(["CLIENT", "INFO"]);
  // The library does not repeat a script.
  await expect(client.command(["EVAL", "return redis.call('incr', KEYS[1])", "1", B])).rejects.toMatchObject({
    code: "UNAVAILABLE",
    message: expect.stringContaining("CLUSTERDOWN blocked: a key is locked"),
  });
  const addressIn = (info: unknown) => / laddr=\S+/.exec(String(info))![0];
  expect(addressIn(await client.command(["CLIENT", "INFO"]))).toBe(addressIn(connection));

  // The coordinator's first batch releases the locks of its predecessors.
  await client.batch(entriesOf("1", [C, D]), { atomic: true });
  expect((await blocked).map(({ status }) => status)).toEqual(["fulfilled", "fulfilled"]);
  expect(await client.getText(B)).toBe("1");
});
