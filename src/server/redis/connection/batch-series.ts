/**
 * Lets the queries of one batch share a confirmation, if the leader ends the batch early or returns a reply
 * in parts. The first unanswered command of the batch holds the series.
 */
import { TERM_ZERO } from "../../../../protocol/ids.ts";
import type { ActiveBatch, BatchSeries, PendingCommand } from "./pending-command.ts";

/** Gives the first command a series before the batch is sent, if the batch can use one. */
export function beginSeries({ commands, first, isGuest }: ActiveBatch, nowMs: number): void {
  if (!first.isReadOnly) return;
  if (first.plan === "coordinated" || isGuest || first.mayBlock) first.series = undefined;
  else if (first.series !== undefined) first.series.sentMs = nowMs;
  else if (commands.length > 1 || !first.command.row.flags.includes("fast"))
    first.series = { group: undefined, term: TERM_ZERO, commands, steps: commands.length, sentMs: nowMs };
}

/** Passes a confirmed series on to the next command, after a query has returned `replies` replies. */
export function continueSeries(series: BatchSeries, replies: number): void {
  const next = series.commands[replies];
  if (next?.stage !== "waiting") return;
  next.series = { ...series, commands: series.commands.slice(replies) };
}

/** If the query of this command has finished a confirmed series, returns the series' length, or else 0. */
export function finishedSteps({ series, batch }: PendingCommand): number {
  return series?.group !== undefined && series.commands.length === batch?.commands.length ? series.steps : 0;
}

/** Shortens a batch that continues a series to the commands of that series. Later ones need a new round. */
export function limitToSeries(batch: PendingCommand[]): void {
  const covered = batch[0]!.series?.commands;
  if (covered === undefined) return;
  const end = batch.findIndex((pending, at) => pending !== covered[at]);
  if (end >= 0) batch.length = end;
}
