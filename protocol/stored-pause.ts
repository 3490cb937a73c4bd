/** The part of the cluster metadata that CLIENT PAUSE changes. It belongs to feature level 10. */
import { record, whole } from "./schema.ts";

/** When the pause ends for writes, and for other commands, in milliseconds since the epoch. */
export interface StoredPause {
  readonly writesUntilMs: number;
  readonly readsUntilMs: number;
}

const time = whole(0, Number.MAX_SAFE_INTEGER);
export const storedPauseSchema = record<StoredPause>({ writesUntilMs: time, readsUntilMs: time });
