/** FT.SEARCH: gathers a page of hits from the groups, and writes the reply. */
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { bytesOfName } from "../../../lib/bytes.ts";
import { formatDouble } from "../../../lib/format-number.ts";
import { Heap } from "../../../lib/heap.ts";
import { definitionOf } from "../../../search/definition.ts";
import { BestHits, compareHits, type Hit, SINGLE_ROUND_OFFSET_MAX } from "../../../search/hits.ts";
import type { ResultRow } from "../../../search/results.ts";
import { parseSearch, type SearchCommand } from "../../../search/search-command.ts";
import type { Task } from "../../../search/task.ts";
import { BackgroundWork, type Job } from "../../../time/background-work.ts";
import type { CommandContext } from "../context.ts";
import { fetchAll, searchGroups } from "./fan-out.ts";
import type { GroupSearch } from "./group-search.ts";
import { findSearched } from "./index-lookup.ts";

const ROW_US = 0.2;
/** An estimate of what a row of the reply has besides its key and its content. */
const FRAME_BYTES = 96;

export function search(
  context: CommandContext,
  [name, ...args]: readonly string[],
  position: number,
): Promise<void> {
  return searchGroups(context, findSearched.bind(undefined, context, name!), async ({ index, open }) => {
    const command = parseSearch(args, definitionOf(index));
    const groups = open("search", args, command.timeoutMs);
    const work = new BackgroundWork(context.server.time);
    const { finalOrder, offset, limit } = command;
    let page = await fetchPage(groups, { ...command, offset: finalOrder === undefined ? offset : 0 }, work);
    if (finalOrder !== undefined)
      page = (await work.resultOf(sortedAgain(page, offset + limit, finalOrder.isDescending))).slice(offset);
    const total = totalOf(groups, command);
    const writer = context.begin(position);
    writer.reserve(
      page.reduce((sum, { key, content }) => sum + key.length + content.length + FRAME_BYTES, 0),
    );
    writeResults(
      writer,
      total,
      page,
      (row) => {
        context.server.time.charge(ROW_US);
        if (writer.protocolVersion === 2) writeRow(writer, row, command);
        else writeRowAsMap(writer, row, command);
      },
      1 + command.details.size + Number(command.hasContent),
    );
    context.end(position);
  });
}

export function totalOf(groups: readonly GroupSearch[], { nearest }: Task): number {
  const matches = groups.reduce((sum, group) => sum + group.total, 0);
  return Math.min(matches, nearest?.count ?? matches);
}

/** The first `count` of the nearest neighbors, by their `finalValue`. */
function* sortedAgain(
  rows: readonly ResultRow[],
  count: number,
  isDescending: boolean,
): Job<readonly ResultRow[]> {
  const best = new BestHits<ResultRow>(count, isDescending);
  for (const row of rows) {
    best.offer({ ...row, sortValue: row.finalValue });
    yield ROW_US;
  }
  return yield* best.takeSorted();
}

/** The hits of all groups from the rank `offset` up to `count`. */
export async function fetchPage(
  groups: readonly GroupSearch[],
  command: Pick<SearchCommand, "offset" | "count" | "hasContent" | "isDescending">,
  work: BackgroundWork,
  compare = (a: Hit, b: Hit): number => compareHits(a, b, command.isDescending),
): Promise<readonly ResultRow[]> {
  const { offset, count = 0, hasContent } = command;
  const limit = Math.max(0, count - offset);
  const merge = (from: number, to: number) => work.resultOf(merged(groups, from, to, compare));
  if (groups.length === 1) {
    groups[0]!.want(offset, limit + 1, true);
    await fetchAll(groups);
    return groups[0]!.rows;
  }
  const hasTwoRounds = hasContent && offset > SINGLE_ROUND_OFFSET_MAX && limit > 0;
  for (const group of groups) group.want(0, count + 1, !hasTwoRounds);
  await fetchAll(groups);
  const { rows, skipped, taken } = await merge(offset, count);
  if (!hasTwoRounds) return rows;
  // The hits that a group adds to the page are consecutive in its own order.
  for (const [at, group] of groups.entries()) group.want(skipped[at]!, taken[at]!, true);
  await fetchAll(groups.filter((_, at) => taken[at]! > 0));
  return (await merge(0, limit)).rows;
}

/** The rows with the ranks in [from, to), and how many rows of each group are before and among them. */
function* merged(
  groups: readonly GroupSearch[],
  from: number,
  to: number,
  compare: (a: Hit, b: Hit) => number,
): Job<{ readonly rows: ResultRow[]; readonly skipped: number[]; readonly taken: number[] }> {
  const [skipped, taken] = [groups.map(() => 0), groups.map(() => 0)];
  const nextOf = (group: number): ResultRow => groups[group]!.rows[skipped[group]! + taken[group]!]!;
  const heap = new Heap<number>((a, b) => compare(nextOf(a), nextOf(b)) || a - b);
  for (const group of groups.keys()) if (nextOf(group) !== undefined) heap.add(group);
  const rows: ResultRow[] = [];
  for (let rank = 0; rank < to && heap.top !== undefined; rank++) {
    const group = heap.takeTop()!;
    if (rank >= from) rows.push(nextOf(group));
    (rank < from ? skipped : taken)[group]!++;
    if (nextOf(group) !== undefined) heap.add(group);
    yield ROW_US;
  }
  return { rows, skipped, taken };
}

/** Writes the frame that the replies of searches share. In RESP2, each row has `itemsPerRow` items. */
export function writeResults<Row>(
  writer: RespWriter,
  total: number,
  rows: readonly Row[],
  write: (row: Row) => void,
  itemsPerRow: number,
): void {
  if (writer.protocolVersion === 2) {
    writer.arrayHeader(1 + rows.length * itemsPerRow);
    writer.integer(total);
    for (const row of rows) write(row);
    return;
  }
  writer.mapHeader(5);
  writer.simple("attributes");
  writer.arrayHeader(0);
  for (const word of ["format", "STRING", "results"]) writer.simple(word);
  writer.arrayHeader(rows.length);
  for (const row of rows) write(row);
  writer.simple("total_results");
  writer.integer(total);
  writer.simple("warning");
  writer.arrayHeader(0);
}

function writeRow(writer: RespWriter, row: ResultRow, command: SearchCommand): void {
  const { details, hasContent } = command;
  writer.bulk(bytesOfName(row.key));
  if (details.has("WITHSCORES")) writer.double(row.score);
  if (details.has("WITHPAYLOADS")) writer.nullBulk();
  if (details.has("WITHSORTKEYS")) writeSortKey(writer, row, command);
  if (!hasContent) return;
  writer.arrayHeader(2 * row.fieldCount);
  writer.append(row.content);
}

function writeRowAsMap(writer: RespWriter, row: ResultRow, command: SearchCommand): void {
  const { details, hasContent } = command;
  const begins = (name: string, isWanted: boolean): boolean => {
    if (isWanted) writer.simple(name);
    return isWanted;
  };
  writer.mapHeader(2 + details.size + Number(hasContent));
  writer.simple("id");
  writer.bulk(bytesOfName(row.key));
  if (begins("score", details.has("WITHSCORES"))) writer.double(row.score);
  if (begins("payload", details.has("WITHPAYLOADS"))) writer.nullBulk();
  if (begins("sortkey", details.has("WITHSORTKEYS"))) writeSortKey(writer, row, command);
  if (begins("extra_attributes", hasContent)) {
    writer.mapHeader(row.fieldCount);
    writer.append(row.content);
  }
  writer.simple("values");
  writer.arrayHeader(0);
}

function writeSortKey(
  writer: RespWriter,
  { sortValue }: ResultRow,
  { order, outputsAll }: SearchCommand,
): void {
  if (order === undefined || sortValue === undefined) writer.nullBulk();
  else if (typeof sortValue === "string") writer.bulk(bytesOfName(`$${sortValue}`));
  else {
    // If Redis loads the whole hash, it reports such a number as a string.
    const isText = outputsAll && "flags" in order && order.path === undefined && !order.flags.has("SORTABLE");
    writer.bulk(bytesOfName((isText ? "$" : "#") + formatDouble(sortValue)));
  }
}
