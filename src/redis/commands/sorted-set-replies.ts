import type { ScoredMember } from "../../data/sorted-set.ts";
import type { Resumable } from "../command.ts";
import type { Reply } from "../reply.ts";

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
  reply.arrayHeader(layout === "flat" ? 2 * count : count);
  for (const { member, score } of entries) {
    if (layout === "paired") reply.arrayHeader(2);
    reply.bulk(member);
    if (layout !== "omitted") reply.double(score);
    yield;
  }
}

/** `undefined` is a missing member. */
export function writeScore(reply: Reply, score: number | undefined): void {
  if (score === undefined) reply.nullBulk();
  else reply.double(score);
}
