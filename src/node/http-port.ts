import type { RequestHandler } from "../../protocol/client/request-handler.ts";
import { ListenError, type Listener } from "../env/env.ts";
import { parseAddress } from "../lib/address.ts";
import { DEFAULT_SERVER_LIMITS } from "../net/limits.ts";
import { addressOf, type HttpConfig } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";
import { httpOriginOf } from "./http-origin.ts";
import type { Services } from "./services.ts";

const STARTING = {
  isReady: false,
  reason: "the node is starting: it is joining its cluster or recovering its data",
};

/** Opens the HTTP port of a node. Rejects with `StartError`. */
export async function openHttpPort(
  http: HttpConfig,
  services: Services,
  node: RequestHandler,
): Promise<Listener> {
  const { env, config, options, access, peers, program, server } = services;
  const limits = { ...DEFAULT_SERVER_LIMITS, ...options.server };
  const ownOrigin = httpOriginOf(config);
  const advertised = [addressOf(config), http.address ?? ""].flatMap(
    (address) => parseAddress(address)?.host ?? [],
  );
  // A node without an HTTP port never loads these modules.
  const { httpProtocol } = await import("../server/http/http.ts");
  const metrics = import("./metrics/metrics.ts").then(({ Metrics }) => new Metrics());
  const protocol = httpProtocol({
    self: config.id,
    clock: env.clock,
    log: env.log,
    handler: server.pause.refusing(access.forClients(node)),
    askNode(target, request, sink) {
      if (target === config.id) node.execute(request, sink, 0, "forward");
      else peers.forward(target, request, sink, 0);
    },
    members: () => services.components?.membership.nodes.map(({ id }) => id) ?? [],
    statusTimeoutMs: services.timings.statusTimeoutMs,
    sampler: server.sampler,
    access,
    requiresTls: () => services.enforcement.refusesPlain,
    limits,
    memory: services.memory,
    writes: server.writes,
    stepLimits: services.stepLimits,
    version: program.version,
    hostNames: [...http.hostNames, ...advertised, http.host],
    redirects: config.redirect === "moved",
    originOf(peer) {
      const origin = peers.isConnected(peer) ? peers.helloOf(peer)?.httpOrigin : undefined;
      return origin === ownOrigin ? undefined : origin;
    },
    readiness: () => services.components?.readiness.check() ?? STARTING,
    metrics: async () => services.components && (await metrics).scrape(services, services.components),
    serveRedis: (connection, preset) => server.serveRedis(connection, preset),
  });
  try {
    return await server.listenFor(protocol, http.host, http.port);
  } catch (error) {
    if (!(error instanceof ListenError)) throw error;
    throw new StartError(`${error.message}; check --http-port and --http-bind`);
  }
}
