import { type Backup, formatCoverage, formatTime, isFollowed } from "../../backup/format/backups.ts";
import { formatEvent } from "../../backup/format/verify.ts";
import type { KeyChanges, KeyFilter } from "../../backup/prefix/key-changes.ts";
import { adviceAfterDamage, type Verdict } from "../../backup/verify-all.ts";
import { bytes } from "../../health/figures.ts";
import { counted } from "../../lib/counted.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { quoteWithin } from "../layout.ts";
import { quote } from "../quoting.ts";
import { type Reply, textReply } from "../reply.ts";
import { plainTable } from "../table.ts";

/** What `--key` or `--prefix` has found in each backup that is at least partly intact. */
export interface Search {
  readonly filter: KeyFilter;
  readonly changes: ReadonlyMap<Verdict, readonly KeyChanges[]>;
}

const KEY_COLUMNS = 60;
const UNDO_ADVICE = [
  "to bring back deleted keys, use restore --only-missing --since <time before>",
  "to bring back overwritten values, use restore --until <time before>",
];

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
export function verifyReply(verdicts: readonly Verdict[], search?: Search): Reply {
  const ok = verdicts.every(({ state }) => state !== "damaged");
  const latest = verdicts
    .flatMap(({ intact }) => intact?.backup ?? [])
    .sort((a, b) => b.untilMs - a.untilMs)[0];
  const advice = ok || latest === undefined ? [] : [adviceAfterDamage(latest)];
  const lines = verdicts.flatMap((verdict) => {
    const changes = search?.changes.get(verdict);
    return [
      ...linesOf(verdict),
      ...(changes === undefined ? [] : changeLines(verdict.intact!.backup, search!.filter, changes)),
    ];
  });
  return textReply(ok, [...lines, ...advice].map(escapeControls).join("\n"), {
    ok,
    backups: verdicts.map((verdict) => ({
      ...jsonOf(verdict),
      changes: search?.changes.get(verdict)?.map(changeJson),
    })),
  });
}

function changeLines(
  backup: Backup,
  { keyspace, prefix, isExact }: KeyFilter,
  changes: readonly KeyChanges[],
): string[] {
  const subject = `changes of ${isExact ? "key" : "prefix"} ${quote(prefix)} in keyspace ${keyspace}`;
  if (changes.length === 0) {
    return isFollowed(backup)
      ? [`  no ${subject}`]
      : [
          "  this backup records no changes, because it was taken without --follow;",
          "  restore --prefix brings back its keys as they were at that time",
        ];
  }
  const table = plainTable(["changed at", "time before", "change"], {});
  for (const { event, key, timeMs, beforeMs, count } of changes) {
    const what = key === undefined ? `${event} of the keyspace` : `${event} ${quoteWithin(key, KEY_COLUMNS)}`;
    table.push([
      formatTime(timeMs),
      formatTime(beforeMs),
      count === 1 ? what : `${what} and ${count - 1} more`,
    ]);
  }
  return [`${subject}:`, ...table.toString().split("\n"), ...UNDO_ADVICE].map((line) => `  ${line}`);
}

function changeJson({ event, key, timeMs, beforeMs, count }: KeyChanges): object {
  return {
    time: formatTime(timeMs),
    before: formatTime(beforeMs),
    event,
    key: key && bytesAsJson(key),
    count,
  };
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
