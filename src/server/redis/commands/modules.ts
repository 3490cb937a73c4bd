/**
 * The modules of Redis 8. Flotilla loads no modules, but has the commands of some built in. It reports these
 * as loaded, because clients look for them before they send such commands.
 */
import type { Reply } from "../../../redis/reply.ts";

interface Module {
  readonly name: string;
  /** The `group` of each of the module's commands is one of these. */
  readonly groups: readonly string[];
}

export const MODULES: readonly Module[] = [
  { name: "ReJSON", groups: ["json"] },
  { name: "bf", groups: ["bloom", "cuckoo", "cms", "topk", "tdigest"] },
  { name: "timeseries", groups: ["timeseries"] },
  { name: "vectorset", groups: ["vectorset"] },
  { name: "search", groups: ["search"] },
];
/** 8.8.0, in the notation of modules. */
export const MODULE_VERSION = 80_800;

/** Writes the list of MODULE LIST and HELLO. */
export function writeModules(reply: Reply): void {
  reply.arrayHeader(MODULES.length);
  for (const { name } of MODULES) {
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
