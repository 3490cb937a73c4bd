/** Puts together the parts with which a node looks for damage. */
import { Comparison } from "../cluster/damage/comparison.ts";
import { Scrubber } from "../cluster/damage/scrubber.ts";
import { ShardDigests } from "../cluster/damage/shard-digests.ts";
import type { Components } from "./components.ts";
import type { Services } from "./services.ts";

const MIB = 1024 * 1024;

export function buildScrub(
  services: Services,
  parts: Pick<Components, "damage" | "engine" | "host" | "logStore" | "membership">,
): Pick<Components, "digests" | "scrubber"> {
  const { env, config, settings } = services;
  const bytesPerSecond = {
    scheduled: settings.scrubMibPerSecond * MIB,
    requested: settings.verifyMibPerSecond * MIB,
  };
  const common = { ...parts, env, bytesPerSecond };
  const digests = new ShardDigests(common);
  const comparison = new Comparison({
    ...common,
    self: config.id,
    network: services.peers,
    isUp: services.peerEvents.isUp,
    digests,
  });
  const intervalMs = settings.scrubIntervalMs;
  return {
    digests,
    scrubber: new Scrubber({ ...common, directory: config.dataDirectory, intervalMs, comparison }),
  };
}
