/** A client of a fake cluster, and helpers for its requests and errors. */
import type { ClientRequest } from "../../../protocol/messages.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { FlotillaError } from "../../../src/client/errors.ts";
import type { ClientOptions } from "../../../src/client/options.ts";
import { FakeCluster, type FakeNode } from "./fake-cluster.ts";
import { FakeWorld } from "./fake-world.ts";

/** A connected client. */
export async function connected(nodes = 3, shards = 4, options: Partial<ClientOptions> = {}) {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, nodes, shards);
  const client = await world.until(
    Client.open({ addresses: cluster.addresses, requestTimeoutMs: 5000, ...options }, world),
  );
  return { world, cluster, client };
}

/** The `FlotillaError` with which `promise` rejects. Throws if it resolves, or rejects with another error. */
export async function failureOf(world: FakeWorld, promise: Promise<unknown>): Promise<FlotillaError> {
  try {
    await world.until(promise);
  } catch (error) {
    if (error instanceof FlotillaError) return error;
    throw error;
  }
  throw new Error("it succeeded");
}

/** The requests of one kind that a node received, in order. */
export const kinds = (node: FakeNode, kind: ClientRequest["kind"]) =>
  node.received.filter((r) => r.kind === kind);
