import { consoleLog } from "../../../src/env/console-log.ts";
import { systemClock } from "../../../src/env/system-clock.ts";
import type { DurableEngine } from "../../../src/storage/engine.ts";
import { openLsm } from "../../../src/storage/lsm.ts";
import type { LsmOptions } from "../../../src/storage/lsm-options.ts";
import { inlineBackground } from "../inline-background.ts";
import { MemoryFileSystem } from "../memory-fs.ts";

/** Opens the real engine on a new file system in memory. */
export function openQuietStore(options: Partial<LsmOptions> = {}): Promise<DurableEngine> {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  return openLsm(env, "/store", { walFileBytes: 1000, ...options });
}
