/** FT.HYBRID: runs both searches, and combines their hits. */
import { rowOf } from "../../../search/aggregate/step-parser.ts";
import type { Row } from "../../../search/aggregate/values.ts";
import { definitionOf } from "../../../search/definition.ts";
import { BestHits } from "../../../search/hits.ts";
import { type HybridCommand, parseHybrid } from "../../../search/hybrid-command.ts";
import { fieldsIn, type ResultRow } from "../../../search/results.ts";
import { BackgroundWork, type Job } from "../../../time/background-work.ts";
import type { CommandContext } from "../context.ts";
import { pipelineFor, writeProperties } from "./aggregate.ts";
import { searchGroups } from "./fan-out.ts";
import { findSearched } from "./index-lookup.ts";
import { fetchPage } from "./search-page.ts";

const ROW_US = 0.3;

/** A document that either search has found. Its `score` is the combined one. */
interface Candidate extends ResultRow {
  score: number;
  /** Its scores in the two searches, by the names that the command gives them. */
  readonly named: [name: string, score: number][];
}

export function hybrid(
  context: CommandContext,
  [name, ...args]: readonly string[],
  position: number,
): Promise<void> {
  const { time, clock } = context.server;
  const startedMs = clock.nowMs();
  return searchGroups(
    context,
    findSearched.bind(undefined, context, name!),
    async ({ index, open, memory }) => {
      const command = parseHybrid(args, definitionOf(index));
      const work = new BackgroundWork(time);
      const lists: (readonly ResultRow[])[] = [];
      for (const [at, kind] of (["hybridText", "hybridVector"] as const).entries())
        lists.push(
          await fetchPage(
            open(kind, args, command.timeoutMs),
            { ...command.parts[at]!.task, offset: 0, hasContent: true },
            work,
          ),
        );
      const candidates = await work.resultOf(combined(command, lists));
      const pipeline = pipelineFor(context, memory, command.steps);
      await work.resultOf(
        pipeline.add(candidates.values().map((candidate) => rowOfCandidate(candidate, command))),
      );
      await work.resultOf(pipeline.finish());
      const { rows, arranged = rows.length } = pipeline;
      const writer = context.begin(position);
      writer.mapHeader(4);
      writer.simple("total_results");
      writer.integer(arranged);
      writer.simple("results");
      writer.arrayHeader(rows.length);
      for (const row of rows) writeProperties(context, writer, row);
      writer.simple("warnings");
      writer.arrayHeader(0);
      writer.simple("execution_time");
      writer.double(clock.nowMs() - startedMs);
      context.end(position);
    },
  );
}

/** Returns the documents of both lists, the best first. */
function* combined(
  { parts }: HybridCommand,
  lists: readonly (readonly ResultRow[])[],
): Job<readonly Candidate[]> {
  const byKey = new Map<string, Candidate>();
  for (const [at, { scoreName, scoreOf, shareOf }] of parts.entries())
    for (const [index, hit] of lists[at]!.entries()) {
      const candidate = byKey.get(hit.key) ?? { ...hit, score: 0, named: [] };
      const score = scoreOf(hit.sortValue as number);
      candidate.score += shareOf(index + 1, score);
      if (scoreName !== undefined) candidate.named.push([scoreName, score]);
      byKey.set(hit.key, candidate);
      yield ROW_US;
    }
  const best = new BestHits<Candidate>(byKey.size, false);
  for (const candidate of byKey.values()) {
    best.offer({ ...candidate, sortValue: Number.isNaN(candidate.score) ? undefined : -candidate.score });
    yield ROW_US;
  }
  return yield* best.takeSorted();
}

function rowOfCandidate(candidate: Candidate, command: HybridCommand): Row {
  const row = rowOf(candidate.key, fieldsIn(candidate), command, undefined);
  for (const [name, score] of candidate.named) row.set(name, score);
  for (const name of command.scoreNames) row.set(name, candidate.score);
  return row;
}
