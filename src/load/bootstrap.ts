import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import type { Address } from "../lib/address.ts";
import { BinaryConnection } from "./binary-connection.ts";
import { type DriverDependencies, REQUEST_TIMEOUT_MS } from "./driver.ts";

type Response<Kind extends ClientResponse["kind"]> = Extract<ClientResponse, { readonly kind: Kind }>;

/**
 * Asks the nodes at `addresses` one after the other for an answer of this kind. If all fail, rejects with an
 * error that has the answer of each.
 */
export async function askAny<Kind extends ClientResponse["kind"]>(
  deps: DriverDependencies,
  request: ClientRequest,
  kind: Kind,
): Promise<Response<Kind>> {
  const failures: string[] = [];
  for (const address of deps.addresses) {
    try {
      const response = await askOne(deps, address, request);
      if (response.kind === kind) return response as Response<Kind>;
      const found = response.kind === "error" ? `${response.error}: ${response.message}` : response.kind;
      failures.push(`${address.host}:${address.port} answered with ${found}`);
    } catch (error) {
      failures.push((error as Error).message);
    }
  }
  throw new Error(`no node returned the ${kind}: ${failures.join("; ")}`);
}

async function askOne(
  deps: DriverDependencies,
  address: Address,
  request: ClientRequest,
): Promise<ClientResponse> {
  const { promise, resolve, reject } = Promise.withResolvers<ClientResponse>();
  const connection = new BinaryConnection(deps, address, {
    opened: (opened) => opened.send(request, 0),
    answered: (_requestId, response) => resolve(response),
    lost: (_connection, error, message) => reject(new Error(`${error}: ${message}`)),
  });
  const timer = deps.clock.timer(REQUEST_TIMEOUT_MS, () =>
    reject(new Error(`${connection.remote} did not answer in ${REQUEST_TIMEOUT_MS} ms`)),
  );
  try {
    return await promise;
  } finally {
    timer.cancel();
    connection.close();
  }
}
