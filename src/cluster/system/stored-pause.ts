/** The part of the cluster metadata that CLIENT PAUSE changes. It belongs to feature level 10. */
import { record, whole } from "../../../protocol/schema.ts";

/** When the pause ends for writes, and for other commands, in milliseconds since the epoch. */
export interface StoredPause {
  readonly writesUntilMs: number;
  readonly readsUntilMs: number;
}

/** Makes the pause longer or stricter. Without `pause`, ends it. */
export interface PauseCommand {
  readonly kind: "pauseClients";
  readonly pause?: StoredPause;
}

const time = whole(0, Number.MAX_SAFE_INTEGER);
export const storedPauseSchema = record<StoredPause>({ writesUntilMs: time, readsUntilMs: time });

const ENDED: StoredPause = { writesUntilMs: 0, readsUntilMs: 0 };

export function afterPauseCommand(before: StoredPause = ENDED, { pause }: PauseCommand): StoredPause {
  if (pause === undefined) return ENDED;
  return {
    writesUntilMs: Math.max(before.writesUntilMs, pause.writesUntilMs),
    readsUntilMs: Math.max(before.readsUntilMs, pause.readsUntilMs),
  };
}
