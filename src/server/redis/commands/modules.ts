/**
 * The modules of Redis 8. Flotilla loads no modules, but has the commands of some built in. It reports these
 * as loaded, because clients look for them before they send such commands.
 */
import type { FeatureName, Features } from "../../../../protocol/features.ts";
import type { Reply } from "../../../redis/reply.ts";

interface Module {
  readonly name: string;
  /** The `group` of the module's commands. */
  readonly group: string;
  readonly feature: FeatureName;
}

const MODULES: readonly Module[] = [
  { name: "ReJSON", group: "json", feature: "documents" },
  { name: "bf", group: "bloom", feature: "bloomFilters" },
  { name: "search", group: "search", feature: "search" },
];
/** 8.8.0, in the notation of modules. */
export const MODULE_VERSION = 80_800;

/** A module appears only when every node has its commands. */
export function activeModules(features: Features): readonly Module[] {
  return MODULES.filter(({ feature }) => features.isActive(feature));
}

/** Writes the list of MODULE LIST and HELLO. */
export function writeModules(reply: Reply, features: Features): void {
  const modules = activeModules(features);
  reply.arrayHeader(modules.length);
  for (const { name } of modules) {
    reply.mapHeader(4);
    reply.text("name");
    reply.text(name);
    reply.text("ver");
    reply.integer(MODULE_VERSION);
    reply.text("path");
    reply.text("");
    reply.text("args");
    reply.arrayHeader(0);
  }
}
