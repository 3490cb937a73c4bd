/**
 * Parses FT.AGGREGATE, and decides which steps the leaders run on their own matches. The client's node runs
 * the `Pipeline` of all steps on what they send:
 *
 * | the steps begin with | each leader sends |
 * |---|---|
 * | LIMIT, or the query has KNN | its first hits, as for a search |
 * | any APPLY and FILTER, then SORTBY or LIMIT | the matches that could be within the limit: `BestMatches` |
 * | any APPLY and FILTER, then GROUPBY | partial groups: `MatchGroups` |
 * | something else | all matches |
 *
 * The last three give the same result, apart from the rounding of sums. Rows are in the order of their Raft
 * groups, then of their segments, and then of their last writes. That decides ties, the order of groups, and
 * which error comes first.
 */
import type { Definition } from "../definition.ts";
import { SearchError } from "../errors.ts";
import { RESULTS_MAX } from "../hits.ts";
import { SelectionParser } from "../selection.ts";
import type { Task } from "../task.ts";
import { Words } from "../words.ts";
import { type ParsedSteps, SCORE_NAME, StepParser } from "./step-parser.ts";
import type { LeaderPlan, RowStep } from "./steps.ts";

export const CURSOR = { count: 1000, idleMsMax: 300_000 } as const;
/** With a higher limit, choosing the best matches would spare little, and take much of a leader's memory. */
const CHOSEN_ROWS_MAX = 100_000;

export interface AggregateCommand extends Task, ParsedSteps {
  readonly cursor: { readonly count: number; readonly idleMs: number } | undefined;
}

/** `args` begin with the query. Throws `SearchError`. */
export function parseAggregate(args: readonly string[], definition: Definition): AggregateCommand {
  const words = new Words(args, "FT.AGGREGATE");
  const selector = new SelectionParser(definition, words.next());
  const parser = new StepParser(words, definition);
  let cursor: AggregateCommand["cursor"];
  let needsScores = false;
  while (!words.isDone) {
    const option = words.option();
    // The first number of the reply is always exact.
    if (/^WITH(OUT)?COUNT$/.test(option)) continue;
    if (option === "ADDSCORES") needsScores = true;
    else if (/^(RETURN|HIGHLIGHT|SUMMARIZE)$/.test(option))
      throw new SearchError(`${option} is not supported on FT.AGGREGATE`);
    else if (option === "WITHCURSOR") cursor = parseCursor(words);
    else if (!parser.parse(option)) selector.parse(option, words);
  }
  const selection = selector.finish();
  const parsed = parser.finish(selection, selector.parameters, needsScores ? [SCORE_NAME] : []);
  const [first] = parsed.steps;
  const wanted =
    first?.kind === "arrange" && first.order.length === 0 ? first.offset + first.limit : undefined;
  const count =
    selection.nearest?.count ?? (wanted !== undefined && wanted <= RESULTS_MAX ? wanted : undefined);
  return {
    ...selection,
    ...parsed,
    count,
    order: undefined,
    isDescending: false,
    needsScores,
    plan: count === undefined ? planOf(parsed) : undefined,
    cursor,
  };
}

function planOf(parsed: ParsedSteps): LeaderPlan | undefined {
  const rowSteps: RowStep[] = [];
  for (const step of parsed.steps) {
    if (step.kind !== "arrange" && step.kind !== "group") rowSteps.push(step);
    else if (step.kind === "arrange" && step.offset + step.limit > CHOSEN_ROWS_MAX) break;
    else return { names: parsed, rowSteps, last: step };
  }
  return undefined;
}

function parseCursor(words: Words): AggregateCommand["cursor"] {
  let { count, idleMsMax: idleMs }: { count: number; idleMsMax: number } = CURSOR;
  for (;;) {
    if (words.take("COUNT")) count = words.integer(1);
    else if (words.take("MAXIDLE")) idleMs = Math.min(CURSOR.idleMsMax, words.integer() || CURSOR.idleMsMax);
    else return { count, idleMs };
  }
}
