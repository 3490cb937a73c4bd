/** How CLIENT PAUSE and CLIENT UNPAUSE change the cluster metadata. */
import type { StoredPause } from "../../../protocol/stored-pause.ts";

/** Makes the pause longer or stricter. Without `pause`, ends it. */
export interface PauseCommand {
  readonly kind: "pauseClients";
  readonly pause?: StoredPause;
}

const ENDED: StoredPause = { writesUntilMs: 0, readsUntilMs: 0 };

export function afterPauseCommand(before: StoredPause = ENDED, { pause }: PauseCommand): StoredPause {
  if (pause === undefined) return ENDED;
  return {
    writesUntilMs: Math.max(before.writesUntilMs, pause.writesUntilMs),
    readsUntilMs: Math.max(before.readsUntilMs, pause.readsUntilMs),
  };
}
