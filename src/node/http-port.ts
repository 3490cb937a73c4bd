import { featuresAt } from "../../protocol/features.ts";
import type { RequestHandler } from "../../protocol/request-handler.ts";
import { ListenError } from "../env/env.ts";
import { parseAddress } from "../lib/address.ts";
import { assert } from "../lib/assert.ts";
import { createHttpHandler } from "../server/http/http.ts";
import { DEFAULT_SERVER_LIMITS } from "../server/limits.ts";
import { addressOf } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";
import { httpOriginOf } from "./http-origin.ts";
import type { Services } from "./services.ts";

export interface HttpPort {
  /** Answers the requests in flight, then closes all connections. */
  close(): Promise<void>;
}

const STARTING = {
  isReady: false,
  reason: "the node is starting: it is joining its cluster or recovering its data",
};

/** Opens the HTTP port of a node, if it has one. Throws `StartError`. */
export function openHttpPort(services: Services, node: RequestHandler): HttpPort | undefined {
  const { env, config, options, access, peers, program, server } = services;
  const { http } = config;
  if (http === undefined) return undefined;
  assert(env.http !== undefined, "an HTTP port needs an HTTP transport");
  const limits = { ...DEFAULT_SERVER_LIMITS, ...options.server };
  const ownOrigin = httpOriginOf(config);
  const advertised = [addressOf(config), http.address ?? ""].flatMap(
    (address) => parseAddress(address)?.host ?? [],
  );
  // A node without an HTTP port never loads the metrics.
  const metrics = import("./metrics/metrics.ts").then(({ Metrics }) => new Metrics());
  const handler = createHttpHandler({
    log: env.log,
    handler: access.forClients(node),
    access,
    limits,
    // A node that has not recovered its data yet answers every request with a retryable error.
    features: featuresAt(
      () => services.components?.membership.facts.featureLevel.level ?? program.featureLevel,
    ),
    version: program.version,
    hostNames: [...http.hostNames, ...advertised, http.host],
    redirects: config.redirect === "moved",
    originOf(peer) {
      const origin = peers.isConnected(peer) ? peers.helloOf(peer)?.httpOrigin : undefined;
      const losesTls = config.tls !== undefined && origin?.startsWith("https:") === false;
      return origin === ownOrigin || losesTls ? undefined : origin;
    },
    readiness: () => services.components?.readiness.check() ?? STARTING,
    metrics: async () => services.components && (await metrics).scrape(services, services.components),
    serveRedis: (connection, preset) => server.serveRedis(connection, preset),
  });
  try {
    const listener = env.http.listen(http.host, http.port, handler, limits.stalledRequestMsMax);
    return { close: () => listener.close(limits.stopMsMax) };
  } catch (error) {
    if (!(error instanceof ListenError)) throw error;
    throw new StartError(`${error.message}; check --http-port and --http-bind`);
  }
}
