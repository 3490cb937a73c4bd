/** FT.AGGREGATE and FT.CURSOR. */
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { bytesOfName } from "../../../lib/bytes.ts";
import { CommandError } from "../../../redis/errors.ts";
import { type AggregateCommand, parseAggregate } from "../../../search/aggregate/aggregate-command.ts";
import { isPaged } from "../../../search/aggregate/best-matches.ts";
import { Pipeline } from "../../../search/aggregate/pipeline.ts";
import { rowOf } from "../../../search/aggregate/step-parser.ts";
import {
  type Arrangement,
  compareSortValues,
  type SortKey,
  type Step,
} from "../../../search/aggregate/steps.ts";
import { type Row, textOf, type Value } from "../../../search/aggregate/values.ts";
import { definitionOf } from "../../../search/definition.ts";
import { SearchError } from "../../../search/errors.ts";
import { fieldsIn, type ResultRow } from "../../../search/results.ts";
import { Words } from "../../../search/words.ts";
import { BackgroundWork } from "../../../time/background-work.ts";
import type { CommandContext } from "../context.ts";
import type { CursorOwner, CursorPage } from "./cursors.ts";
import { searchGroups, streamAll } from "./fan-out.ts";
import type { GroupSearch } from "./group-search.ts";
import { findSearched } from "./index-lookup.ts";
import type { ReplyMemory } from "./reply-memory.ts";
import { fetchPage, totalOf, writeResults } from "./search-page.ts";

const VALUE_US = 0.1;
/** If leaders are likely to send little, this many more work at the same time. */
const GROUPS_AHEAD = 7;
const FEW_ROWS = 1000;
/** The node holds the hits of all groups to find a page among them. More would not fit into a reply. */
const PAGED_HITS_MAX = 40_000;

export function aggregate(
  context: CommandContext,
  [name, ...args]: readonly string[],
  position: number,
): Promise<void> {
  const { searchCursors } = context.server;
  return searchGroups(
    context,
    findSearched.bind(undefined, context, name!),
    async ({ index, open, memory }) => {
      const command = parseAggregate(args, definitionOf(index));
      const groups = open("aggregate", args, command.timeoutMs);
      const { rows, arranged = rows.length } = await runSteps(context, memory, command, groups);
      const total = isCountedByLeaders(command) ? totalOf(groups, command) : arranged;
      if (command.cursor === undefined) writeRows(context, context.begin(position), total, rows);
      else
        writePage(
          context,
          position,
          searchCursors.open(ownerOf(context, index.id), { total, rows }, command.cursor),
        );
      context.end(position);
    },
  );
}

/** Returns the finished pipeline. */
async function runSteps(
  context: CommandContext,
  memory: ReplyMemory,
  command: AggregateCommand,
  groups: readonly GroupSearch[],
): Promise<Pipeline> {
  const { time } = context.server;
  const work = new BackgroundWork(time);
  const paged = pagedStepOf(command, groups.length);
  const steps = command.steps.map((step) => (step === paged ? { ...paged, offset: 0 } : step));
  const pipeline = pipelineFor(context, memory, steps);
  const add = (rows: readonly ResultRow[]): Promise<void> =>
    work.resultOf(pipeline.add(rows.values().map((row) => rowOfHit(row, command))));
  const receive = async (group: GroupSearch): Promise<void> => {
    await (group.partials.length > 0 ? work.resultOf(pipeline.merge(group.partials)) : add(group.rows));
    expectNoFailure(group);
  };
  if (paged !== undefined) {
    const { order, offset, limit } = paged;
    const page = { offset, count: offset + limit, hasContent: true, isDescending: false };
    const rows = await fetchPage(groups, page, work, (a, b) =>
      compareSortValues(order, a.sortValues!, b.sortValues!, time.charge),
    );
    groups.forEach(expectNoFailure);
    await add(rows);
  } else if (command.count === undefined) await streamAll(groups, receive, groupsAheadOf(command));
  else await add(await fetchPage(groups, { ...command, offset: 0, hasContent: true }, work));
  await work.resultOf(pipeline.finish());
  return pipeline;
}

export function pipelineFor(
  { server: { time, random } }: CommandContext,
  memory: ReplyMemory,
  steps: readonly Step[],
): Pipeline {
  return new Pipeline(steps, {
    hold: (bytes) => memory.add(bytes),
    holdGroups: (bytes) => memory.addGroups(bytes),
    charge: time.charge,
    random,
  });
}

export async function useCursor(
  context: CommandContext,
  args: readonly string[],
  position: number,
): Promise<void> {
  const words = new Words(args, "FT.CURSOR");
  const [action, name, id] = [words.oneOf(["READ", "DEL"]), words.next(), words.integer()];
  const count = action === "DEL" ? 0 : words.take("COUNT") ? words.integer(1) : undefined;
  if (!words.isDone) words.fail("too many arguments");
  const index = await findSearched(context, name);
  const page = await context.server.searchCursors.read(id, ownerOf(context, index.id), count);
  if (page === undefined)
    throw new CommandError(action === "DEL" ? "Cursor does not exist" : "Cursor not found");
  if (action === "DEL") return context.simple(position, "OK");
  writePage(context, position, page);
  context.end(position);
}

function ownerOf({ identity }: CommandContext, index: string): CursorOwner {
  return `${index} ${identity.user ?? ""}`;
}

function rowOfHit(hit: ResultRow, command: AggregateCommand): Row {
  return rowOf(hit.key, fieldsIn(hit), command, command.needsScores ? hit.score : undefined);
}

function expectNoFailure({ failure }: GroupSearch): void {
  if (failure !== undefined) throw new SearchError(failure);
}

/** The SORTBY whose page is fetched as for a search, so that no document before it is read. */
function pagedStepOf({ plan, outputs }: AggregateCommand, groupCount: number): Arrangement | undefined {
  if (plan?.last.kind !== "arrange" || !isPaged(plan.last)) return undefined;
  const { order, offset, limit } = plan.last;
  // Each hit has its sort values. Those that only a document has may be large.
  const isInIndex = ({ property }: SortKey): boolean => {
    const source = outputs.find(({ name }) => name === property)?.source;
    return (
      source !== undefined && "flags" in source && (source.type === "NUMERIC" || source.flags.has("SORTABLE"))
    );
  };
  const fits = groupCount * (offset + limit) <= PAGED_HITS_MAX && order.every(isInIndex);
  return groupCount === 1 || fits ? plan.last : undefined;
}

function groupsAheadOf({ plan }: AggregateCommand): number {
  if (plan === undefined) return 0;
  return plan.last.kind === "group" || plan.last.offset + plan.last.limit <= FEW_ROWS ? GROUPS_AHEAD : 0;
}

/** Whether only the leaders know how many rows have reached the last SORTBY or LIMIT. */
function isCountedByLeaders({ steps, plan }: AggregateCommand): boolean {
  if (steps.some(({ kind }) => kind === "group")) return false;
  return plan !== undefined || steps[0]?.kind === "arrange";
}

function writePage(context: CommandContext, position: number, { total, rows, next }: CursorPage): void {
  const writer = context.begin(position);
  writer.arrayHeader(2);
  writeRows(context, writer, total, rows);
  writer.integer(next);
}

function writeRows(context: CommandContext, writer: RespWriter, total: number, rows: readonly Row[]): void {
  const writeRow = (row: Row): void => {
    const isWrapped = writer.protocolVersion === 3;
    if (isWrapped) {
      writer.mapHeader(2);
      writer.simple("extra_attributes");
    }
    writeProperties(context, writer, row);
    if (!isWrapped) return;
    writer.simple("values");
    writer.arrayHeader(0);
  };
  writeResults(writer, total, rows, writeRow, 1);
}

export function writeProperties({ server }: CommandContext, writer: RespWriter, row: Row): void {
  const write = (value: Value): void => {
    server.time.charge(VALUE_US);
    if (value === null) writer.nullBulk();
    else if (typeof value !== "object") writer.bulk(bytesOfName(textOf(value)));
    else {
      writer.arrayHeader(value.length);
      value.forEach(write);
    }
  };
  writer.mapHeader(row.size);
  for (const entry of row) entry.forEach(write);
}
