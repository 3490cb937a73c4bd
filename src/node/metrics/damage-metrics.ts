import { STORES } from "../../cluster/damage/scrubber.ts";
import { checkFiles } from "../../health/damage.ts";
import { by, gauge, type Metric, seconds } from "./metric.ts";

export const DAMAGE_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_damage_findings",
    "Findings of damage that the node has not repaired yet. The count stops at 16.",
    by(["store"], ({ status: { damage } }) =>
      STORES.map((store) => [
        { store },
        damage?.findings.filter((found) => found.store === store).length ?? 0,
      ]),
    ),
  ),
  gauge(
    "flotilla_damage_needs_operator",
    "1 if the node has damage that it cannot repair by itself, or has found replicas that differ without a majority.",
    ({ status }) =>
      [...checkFiles(status)].some(({ severity }) => severity === "critical") ||
      (status.scrub.last?.disputedShards.length ?? 0) > 0,
  ),
  gauge(
    "flotilla_rebuilding",
    "1 while the node copies its data again from the other nodes.",
    ({ status }) => status.damage?.rebuild?.isRunning === true,
  ),
  gauge(
    "flotilla_disk_failed",
    "1 if a disk error has ended an earlier process of the node, until you run `flotilla clear-failure`.",
    ({ status }) => status.damage?.failure !== undefined,
  ),
  gauge(
    "flotilla_scrub_time_seconds",
    "When the last scrub of the node ended, in Unix time, or 0 if none has ended.",
    ({ status }) => seconds(status.scrub.last?.endedMs ?? 0),
  ),
  gauge(
    "flotilla_scrub_overdue_seconds",
    "How long ago the next scrub of the node was due. The value is 0 before that time, before the first " +
      "scrub has ended, and if scrubs are off.",
    ({ services, status: { scrub } }) =>
      scrub.last === undefined || scrub.intervalMs === 0
        ? 0
        : seconds(Math.max(0, services.env.clock.wallMs() - scrub.last.endedMs - scrub.intervalMs)),
  ),
  gauge(
    "flotilla_scrub_damaged_files",
    "Damaged files that the last scrub found, including those that the node has replaced since.",
    ({ status }) => status.scrub.last?.damagedFiles ?? 0,
  ),
  gauge(
    "flotilla_scrub_unchecked_files",
    "Files that the last scrub could not read, for a reason other than damage.",
    ({ status }) => status.scrub.last?.uncheckedFiles ?? 0,
  ),
];
