/** The ports through which the tests of real libraries reach a cluster. */
import { TcpProxy } from "./tcp-proxy.ts";

/** The variant `balanced` of the long tests sets this variable, and runs the tests that import this file. */
const IS_BALANCED = process.env.FLOTILLA_TEST_BALANCED === "1";

export interface Entry extends AsyncDisposable {
  /** One for each node. */
  readonly ports: readonly number[];
}

/**
 * Returns the nodes' own ports. In that variant, all ports are instead that of one proxy, which gives
 * each connection to the next node.
 */
export async function entryTo(nodes: readonly { readonly port: number }[]): Promise<Entry> {
  const ports = nodes.map(({ port }) => port);
  const proxy = IS_BALANCED ? await TcpProxy.listen(ports) : undefined;
  return {
    ports: ports.map((port) => proxy?.port ?? port),
    [Symbol.asyncDispose]: async () => await proxy?.close(),
  };
}
