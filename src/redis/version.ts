import type { Features } from "../../protocol/features.ts";

/** The Redis version whose behaviour this program follows. */
export const REDIS_VERSION = "7.4.0";

/** Clients choose their commands by this version, so it rises only when every node has those commands. */
export function announcedVersion(features: Features): string {
  return features.isActive("redis74") ? REDIS_VERSION : "7.2.0";
}
