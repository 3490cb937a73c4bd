import type { DiskLoad } from "../../protocol/client/status-messages.ts";

export const IDLE_DISK: DiskLoad = {
  readsInFlight: 0,
  readsQueued: 0,
  readMs: null,
  busyShare: 0,
  blockedShare: 0,
  heldShare: 0,
  alwaysBlocks: false,
};
