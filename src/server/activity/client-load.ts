import type { ClientLoad } from "../../../protocol/client/status-messages.ts";
import { type Sample, WINDOW_MS } from "./request-sampler.ts";

/**
 * Estimates the load from this node's own clients. Requests without keys, such as PING, INFO and those of
 * Sentinel clients and of `doctor`, do not count, and neither do their connections.
 */
export function clientLoad(
  samples: readonly Sample[],
): Pick<ClientLoad, "perSecond" | "redisPerSecond" | "redisConnections" | "oneHostPerSecond"> {
  const counted = samples.filter(({ keys }) => keys.length > 0);
  const redis = counted.filter(({ protocol }) => protocol === "redis");
  const hosts = Map.groupBy(redis, ({ client }) => client.slice(0, client.lastIndexOf(":")));
  return {
    perSecond: rateOf(counted),
    redisPerSecond: rateOf(redis),
    redisConnections: new Set(redis.map(({ client }) => client)).size,
    oneHostPerSecond: Math.max(0, ...hosts.values().map(rateOf)),
  };
}

function rateOf(samples: readonly Sample[]): number {
  return Math.round((1000 * samples.reduce((sum, { weight }) => sum + weight, 0)) / WINDOW_MS);
}
