import type { ClusterStatus } from "../../protocol/messages.ts";
import { ago, duration } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

/** A running import saves its position with each ping of its source, by default every ten seconds. */
const IDLE_MS_MAX = 30_000;
const REMEDY =
  "If it is not running, run it again, or end it and keep the keys with: flotilla import redis://<host> --detach";

/** An `import --follow` that has not ended. */
export function* checkImport({ nodes }: ClusterStatus): Iterable<Finding> {
  const imports = nodes.flatMap(({ status }) => status?.import ?? []);
  const holdsExpiredKeys = nodes.some(({ status }) => status?.holdsExpiredKeys);
  if (imports.length === 0 && !holdsExpiredKeys) return;
  const idleMs = Math.min(...imports.map(({ idleMs }) => idleMs));
  const isStopped = imports.length > 0 && idleMs > IDLE_MS_MAX;
  const state = isStopped
    ? `has made no progress for ${duration(idleMs)}`
    : `is running or was just interrupted${imports.length > 0 ? ` (last progress ${ago(idleMs)})` : ""}`;
  const refusal = imports.some(({ isReadOnly }) => isReadOnly) ? "other writes are refused, and " : "";
  yield finding(
    isStopped || holdsExpiredKeys ? "warning" : "note",
    null,
    `an import with --follow ${state}, so ${refusal}expired keys are not deleted`,
    REMEDY,
  );
}
