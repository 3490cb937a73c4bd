import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import type { Clock, Transport } from "../env/env.ts";
import type { Address } from "../lib/address.ts";
import { BinaryConnection } from "./binary-connection.ts";

/** Longest time for one node to connect and answer. */
const ANSWER_MS_MAX = 2000;

type Response<Kind extends ClientResponse["kind"]> = Extract<ClientResponse, { readonly kind: Kind }>;

/**
 * Asks the nodes at `addresses` one after the other for an answer of this kind. If all fail, rejects with an error that
 * has the answer of each.
 */
export async function askAny<Kind extends ClientResponse["kind"]>(
  transport: Transport,
  clock: Clock,
  addresses: readonly Address[],
  request: ClientRequest,
  kind: Kind,
): Promise<Response<Kind>> {
  const failures: string[] = [];
  for (const address of addresses) {
    try {
      const response = await askOne(transport, clock, address, request);
      if (response.kind === kind) return response as Response<Kind>;
      failures.push(`${address.host}:${address.port} answered with ${response.kind}`);
    } catch (error) {
      failures.push((error as Error).message);
    }
  }
  throw new Error(`no node returned the ${kind}: ${failures.join("; ")}`);
}

async function askOne(
  transport: Transport,
  clock: Clock,
  address: Address,
  request: ClientRequest,
): Promise<ClientResponse> {
  const { promise, resolve, reject } = Promise.withResolvers<ClientResponse>();
  const connection = new BinaryConnection(transport, clock, address, {
    opened: (opened) => opened.send(request, 0),
    answered: (_requestId, response) => resolve(response),
    lost: (_connection, error, message) => reject(new Error(`${error}: ${message}`)),
  });
  const timer = clock.timer(ANSWER_MS_MAX, () =>
    reject(new Error(`${connection.remote} did not answer in ${ANSWER_MS_MAX} ms`)),
  );
  try {
    return await promise;
  } finally {
    timer.cancel();
    connection.close();
  }
}
