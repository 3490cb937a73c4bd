import { type Backup, formatCoverage, formatTime } from "../../backup/format/backups.ts";
import type { Verdict } from "../../backup/verify-all.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { type Reply, textReply } from "../reply.ts";
import { bytes } from "./figures.ts";

export function backupJson({ bytes: size, files, fromMs, manifest, untilMs }: Backup): object {
  return {
    location: files.store.location,
    id: manifest.id,
    clusterId: manifest.clusterId,
    shards: manifest.shards,
    bytes: size,
    from: formatTime(fromMs),
    until: formatTime(untilMs),
  };
}

/** An incomplete backup may still be running, so only damage fails the check. */
export function verifyReply(verdicts: readonly Verdict[]): Reply {
  const ok = verdicts.every(({ state }) => state !== "damaged");
  return textReply(ok, verdicts.flatMap(linesOf).map(escapeControls).join("\n"), {
    ok,
    backups: verdicts.map(jsonOf),
  });
}

function linesOf(verdict: Verdict): string[] {
  if (verdict.state === "damaged") return [verdict.problem];
  if (verdict.state === "incomplete")
    return [`${verdict.location}: incomplete; it was interrupted, or is still running`];
  const { backup, location, report } = verdict;
  const writes = backup.archive === undefined ? "" : ` and ${counted(report.writes, "later write")}`;
  return [
    `${location}: ok`,
    `  ${counted(report.keys, "key")}${writes} in ${counted(backup.manifest.shards, "shard")}, ${bytes(backup.bytes)}`,
    `  covers ${formatCoverage(backup)}`,
    ...report.events.map(
      ({ keyspace, kind, timeMs }) => `  ${kind} of keyspace ${keyspace} at ${formatTime(timeMs)}`,
    ),
  ];
}

function jsonOf(verdict: Verdict): object {
  if (verdict.state !== "ok") return verdict;
  const { keys, writes, events } = verdict.report;
  return {
    state: verdict.state,
    ...backupJson(verdict.backup),
    keys,
    writes,
    events: events.map(({ timeMs, ...event }) => ({ ...event, time: formatTime(timeMs) })),
  };
}
