/** A client that reaches only one of four nodes, as through a forwarded port. */
import { afterEach, expect, test } from "bun:test";
import { Client } from "../../src/client/cluster-client.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Transport } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { TcpProxy } from "../support/tcp-proxy.ts";

const cluster = sharedCluster({ nodes: 4 });
const cleanups: (() => unknown)[] = [];
afterEach(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));

const keysOf = (prefix: string): string[] => Array.from({ length: 40 }, (_, i) => `${prefix}:${10 + i}`);

/**
 * Connections to the advertised addresses pass through `firewalls`, which reset them (`cut`) or drop their
 * packets (`stall`).
 */
async function connectThroughOnePort(failure: "cut" | "stall" = "cut") {
  const ports = cluster().nodes.map(({ port }) => port);
  const forwarded = await TcpProxy.listen(ports[0]!);
  const firewalls = await Promise.all(ports.map((port) => TcpProxy.listen(port)));
  for (const firewall of firewalls) firewall[failure]();
  const connect: Transport["connect"] = (host, port, handler) =>
    bunTransport().connect(host, firewalls[ports.indexOf(port)]?.port ?? port, handler);
  const env = { clock: systemClock(), random: systemRandom(), transport: { connect } };
  const client = await Client.open({ addresses: [`127.0.0.1:${forwarded.port}`] }, env);
  cleanups.push(...[client, forwarded, ...firewalls].map((each) => () => each.close()));
  return { client, forwarded, firewalls };
}

test.each(["cut", "stall"] as const)(
  "all shards are served, also after a reconnect (%s)",
  async (failure) => {
    const { client, forwarded } = await connectThroughOnePort(failure);
    const keys = keysOf(failure);
    await Promise.all(keys.map((key) => client.increment(key)));
    forwarded.replyFilter = () => {
      forwarded.replyFilter = () => "pass";
      return "cut";
    };
    await Promise.all(keys.map((key) => client.increment(key)));
    expect(await Promise.all(keys.map((key) => client.getText(key)))).toEqual(keys.map(() => "2"));
  },
);

test("a leaderless keyspace works, although the node lacks some shards", async () => {
  const { client } = await connectThroughOnePort();
  await client.createKeyspace("carts", { mode: "quorum" });
  const carts = await client.keyspace("carts");
  const keys = keysOf("cart");
  for (const value of ["old", "new"]) await Promise.all(keys.map((key) => carts.put(key, value)));
  expect(await Promise.all(keys.map((key) => carts.getText(key)))).toEqual(keys.map(() => "new"));
});

test.each([false, true])("a scan reads all shards (snapshot: %p)", async (snapshot) => {
  const { client } = await connectThroughOnePort();
  const keys = keysOf("scan");
  await client.putMany(keys.map((key) => [key, "1"]));
  const entries = await Array.fromAsync(client.scan({ prefix: "scan:", snapshot }));
  expect(entries.map(({ key }) => fromUtf8(key))).toEqual(keys);
});

test("the client uses direct connections while they work", async () => {
  const { client, forwarded, firewalls } = await connectThroughOnePort();
  await client.getMany(keysOf("direct"));
  for (const firewall of firewalls) firewall.heal();
  await eventually("no request uses the forwarded port", async () => {
    const before = forwarded.bytes;
    await client.getMany(keysOf("direct"));
    return forwarded.bytes === before;
  });
  for (const firewall of firewalls) firewall.cut();
  expect(await client.getMany(keysOf("direct"))).toHaveLength(40);
});
