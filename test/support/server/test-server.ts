import { afterEach } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { bunTransport } from "../../../src/env/bun-transport.ts";
import type { Clock, Transport } from "../../../src/env/env.ts";
import { systemClock } from "../../../src/env/system-clock.ts";
import type { Access } from "../../../src/server/access.ts";
import { DEFAULT_SERVER_LIMITS, type ServerLimits } from "../../../src/server/limits.ts";
import type { RedirectMode } from "../../../src/server/redis/cluster/cluster-map.ts";
import { createServer, type PeerAcceptor, type Server } from "../../../src/server/server.ts";
import { MapHandler } from "./map-handler.ts";
import { MemoryLog } from "./memory-log.ts";
import { OPEN_ACCESS } from "./open-access.ts";

export interface TestServer {
  readonly server: Server;
  readonly handler: MapHandler;
  readonly log: MemoryLog;
  readonly port: number;
}

export const NO_PEERS: PeerAcceptor = {
  accept() {
    throw new Error("this test has no peers");
  },
};

/** Starts a server on a free port. The caller stops it. */
export async function startServer(
  limits: Partial<ServerLimits> = {},
  parts: {
    clock?: Clock;
    transport?: Transport;
    peers?: PeerAcceptor;
    redirect?: RedirectMode;
    access?: Access;
  } = {},
): Promise<TestServer> {
  const handler = new MapHandler();
  const log = new MemoryLog();
  const server = createServer({
    env: { clock: parts.clock ?? systemClock(), transport: parts.transport ?? bunTransport(), log },
    handler,
    subscriptions: handler.subscriptions,
    access: parts.access ?? OPEN_ACCESS,
    peers: parts.peers ?? NO_PEERS,
    info: { node: nodeId("n1"), version: "0.0.0", processId: 1 },
    redirect: parts.redirect ?? "forward",
    limits: { ...DEFAULT_SERVER_LIMITS, sweepMs: 5, stopMsMax: 200, ...limits },
  });
  handler.askRedisClients = server.askRedisClients.bind(server);
  const { port } = await server.listen("127.0.0.1", 0);
  return { server, handler, log, port };
}

/** Returns `startServer` for a test file. The server that a test started is stopped after it. */
export function serverPerTest(): typeof startServer {
  let running: TestServer | undefined;
  afterEach(async () => {
    await running?.server.stop();
    running = undefined;
  });
  return async (...args) => {
    running = await startServer(...args);
    return running;
  };
}
