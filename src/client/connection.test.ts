import { expect, test } from "bun:test";
import { encodePreambleReply } from "../../protocol/preamble.ts";
import { FakeCluster } from "../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../test/support/client/fake-world.ts";
import type { Connection } from "../env/env.ts";
import { Client } from "./cluster-client.ts";

const ADDRESS = "10.0.0.1:7001";

/** The error of a client whose server answers the preamble with `answer`, in pieces of `pieceBytes`. */
async function messageFrom(answer: Uint8Array, pieceBytes = answer.length): Promise<string> {
  const world = new FakeWorld();
  world.serve(ADDRESS, {
    opened: () => undefined,
    received: (connection: Connection) => {
      for (let at = 0; at < answer.length; at += pieceBytes) {
        connection.send(answer.subarray(at, at + pieceBytes));
      }
    },
    closed: () => undefined,
  });
  try {
    await world.until(Client.open({ addresses: [ADDRESS], requestTimeoutMs: 200 }, world));
  } catch (error) {
    return (error as Error).message;
  }
  return "connected";
}

test("a node's refusal is reported, even if it arrives byte by byte", async () => {
  const refusal = encodePreambleReply("UNSUPPORTED_VERSION", 0, "this node speaks versions 7 to 8");
  for (const pieceBytes of [refusal.length, 1]) {
    expect(await messageFrom(refusal, pieceBytes)).toContain(
      "10.0.0.1:7001 refused the connection: UNSUPPORTED_VERSION: this node speaks versions 7 to 8",
    );
  }
});

test("connecting to a node without protocol version 4 fails at once, and names the upgrade step", async () => {
  const refusal = "this node speaks versions 1 to 3, the caller 4 to 4";
  const message = await messageFrom(encodePreambleReply("UNSUPPORTED_VERSION", 0, refusal));
  expect(message).toStartWith(`cannot connect to a cluster at ${ADDRESS}: ${ADDRESS} refused the connection`);
  expect(message).toContain("upgrade nodes that are older than Flotilla 0.9.0");
});

test("a server with another protocol is recognized", async () => {
  expect(await messageFrom(new TextEncoder().encode("-ERR unknown command\r\n"))).toContain(
    "10.0.0.1:7001 is not a Flotilla node",
  );
});

test("a malformed frame closes the connection, and is reported", async () => {
  const answer = new Uint8Array([...encodePreambleReply(undefined, 4), 0xff, 0xff, 0xff, 0xff, 1, 2, 3]);
  expect(await messageFrom(answer)).toContain("it sent a malformed frame: a frame has 4294967295 bytes");
});

test("a server that accepts the connection but never answers counts as unreachable", async () => {
  expect(await messageFrom(new Uint8Array())).toContain(`connecting to ${ADDRESS} took too long`);
});

test("an invalid address is reported", async () => {
  const world = new FakeWorld();
  const asked = Client.open({ addresses: ["nonsense"], requestTimeoutMs: 200 }, world);
  await expect(world.until(asked)).rejects.toThrow('invalid address "nonsense": use host:port');
});

test("the next request connects again after an idle connection was lost", async () => {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 1, 1);
  const client = await world.until(Client.open({ addresses: cluster.addresses }, world));
  cluster.nodes[0]!.dropConnections();
  await world.pass(10);
  expect(await world.until(client.put("a", "1"))).toBe(true);
  expect(cluster.nodes[0]!.connections).toBe(1);
});
