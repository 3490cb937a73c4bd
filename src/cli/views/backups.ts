import { type Backup, formatCoverage, formatTime, isFollowed } from "../../backup/format/backups.ts";
import { formatEvent } from "../../backup/format/verify.ts";
import { adviceAfterDamage, type Verdict } from "../../backup/verify-all.ts";
import { bytes } from "../../health/figures.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { type Reply, textReply } from "../reply.ts";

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
  const latest = verdicts
    .flatMap(({ intact }) => intact?.backup ?? [])
    .sort((a, b) => b.untilMs - a.untilMs)[0];
  const advice = ok || latest === undefined ? [] : [adviceAfterDamage(latest)];
  return textReply(ok, [...verdicts.flatMap(linesOf), ...advice].map(escapeControls).join("\n"), {
    ok,
    backups: verdicts.map(jsonOf),
  });
}

function linesOf(verdict: Verdict): string[] {
  if (verdict.state === "incomplete")
    return [`${verdict.location}: incomplete; it was interrupted, or is still running`];
  const heading = verdict.state === "ok" ? `${verdict.location}: ok` : verdict.problem;
  if (verdict.intact === undefined) return [heading];
  const { backup, report } = verdict.intact;
  const writes =
    isFollowed(backup) || report.writes > 0 ? ` and ${counted(report.writes, "later write")}` : "";
  return [
    verdict.state === "ok" ? heading : `${heading}; the part before it is intact:`,
    `  ${counted(report.keys, "key")}${writes} in ${counted(backup.manifest.shards, "shard")}, ${bytes(backup.bytes)}`,
    `  covers ${formatCoverage(backup)}`,
    ...report.events.map((event) => `  ${formatEvent(event)} at ${formatTime(event.timeMs)}`),
  ];
}

function jsonOf({ intact, ...verdict }: Verdict): object {
  if (intact === undefined) return verdict;
  const { keys, writes, events } = intact.report;
  return {
    ...verdict,
    ...backupJson(intact.backup),
    keys,
    writes,
    events: events.map(({ kind, keyspaces, timeMs }) => ({ kind, keyspaces, time: formatTime(timeMs) })),
  };
}
