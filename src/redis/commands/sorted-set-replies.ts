import { entrySink, type ScoredMember } from "../../data/sorted-set.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import type { Resumable } from "../command.ts";
import type { Reply } from "../reply.ts";
import { writeLeaves } from "./collection-parts.ts";

/** `flat`: each score follows its member. `paired`: each member is an array with its score. */
export type ScoreLayout = "omitted" | "flat" | "paired";

/** The layout of commands that have the option WITHSCORES. */
export function layoutOf(reply: Reply, withScores: boolean): ScoreLayout {
  if (!withScores) return "omitted";
  return reply.protocolVersion === 3 ? "paired" : "flat";
}

/** Writes an array of `count` entries. */
export function* writeEntries(
  reply: Reply,
  count: number,
  entries: Iterable<ScoredMember>,
  layout: ScoreLayout,
): Resumable {
  writeHeader(reply, count, layout);
  for (const { member, score } of entries) yield writeEntry(reply, layout, score, member);
}

/** Like `writeEntries`, for a cursor of `SortedSet.ordered`. */
export function writeRange(reply: Reply, count: number, cursor: Cursor, layout: ScoreLayout): Resumable {
  writeHeader(reply, count, layout);
  const sink = entrySink(layout !== "omitted", (score, bytes, start, end) =>
    writeEntry(reply, layout, score, bytes, start, end),
  );
  return writeLeaves(cursor, sink, 0, false);
}

function writeHeader(reply: Reply, count: number, layout: ScoreLayout): void {
  reply.arrayHeader(layout === "flat" ? 2 * count : count);
}

function writeEntry(
  reply: Reply,
  layout: ScoreLayout,
  score: number,
  member: Uint8Array,
  start?: number,
  end?: number,
): void {
  if (layout === "paired") reply.arrayHeader(2);
  reply.bulk(member, start, end);
  if (layout !== "omitted") reply.double(score);
}

/** `undefined` is a missing member. */
export function writeScore(reply: Reply, score: number | undefined): void {
  if (score === undefined) reply.nullBulk();
  else reply.double(score);
}
