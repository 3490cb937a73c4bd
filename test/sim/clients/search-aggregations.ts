/**
 * The aggregations of the search clients, and what their replies must meet. Writes go on meanwhile, so the
 * model knows only some of the matches for certain: the keys whose possible versions all match.
 */
import type { Reply } from "./redis-replies.ts";

/** The possible versions of a key during a command. `undefined` stands for one that is no match. */
export type Candidates = readonly (readonly (number | undefined)[])[];

export interface Aggregation {
  readonly steps: string;
  /** The condition of a FILTER among the steps. */
  readonly passes?: (version: number) => boolean;
  problemOf(total: number, rows: readonly Fields[], keys: Candidates): string | undefined;
}

type Fields = Readonly<Record<string, Reply>>;

/** Their order and their groups are different in lower case. */
const LABELS = ["ann", "Ann", "Bob", "ann", "bob", "Zoe", "Bob"];
const SORTED = 5;
const TOP = 2;

export const labelOf = (version: number): string => LABELS[version % LABELS.length]!;

const SORT = `SORTBY 4 @label ASC @version DESC MAX ${SORTED}`;
const COUNT = "GROUPBY 1 @label REDUCE COUNT 0 AS count";
const LIST = "REDUCE TOLIST 1 @version AS versions REDUCE SUM 1 @version AS sum";
const LARGEST = `SORTBY 2 @count DESC MAX ${TOP}`;
const isEven = (version: number): boolean => version % 2 === 0;

export const AGGREGATIONS: readonly Aggregation[] = [
  { steps: SORT, problemOf: problemOfSorted },
  { steps: `LOAD 1 @title FILTER @version%2==0 ${SORT}`, passes: isEven, problemOf: problemOfSorted },
  { steps: `${COUNT} ${LARGEST}`, problemOf: problemOfGroups },
  { steps: `${COUNT} ${LIST} ${LARGEST}`, problemOf: problemOfGroups },
  { steps: `LOAD 1 @title FILTER exists(@title) ${COUNT} ${LIST} ${LARGEST}`, problemOf: problemOfGroups },
];

/** How many keys meet a condition for certain, and how many may meet it. */
function rangeOf(keys: Candidates, test: (version: number) => boolean): readonly [number, number] {
  const meets = (version: number | undefined): boolean => version !== undefined && test(version);
  return [keys.filter((each) => each.every(meets)).length, keys.filter((each) => each.some(meets)).length];
}

function isWithin(count: number, [min, max]: readonly [number, number]): boolean {
  return count >= min && count <= max;
}

/** `found` must be versions of different keys, and include each key that is `wanted` for certain. */
function problemOfVersions(
  found: readonly number[],
  keys: Candidates,
  isWanted: (version: number) => boolean,
): string | undefined {
  const owners = new Set(found.map((version) => keys.find((each) => each.includes(version))));
  if (owners.has(undefined) || owners.size < found.length)
    return "has a version that is no match, or repeats a key";
  const missed = keys.find((each) => !owners.has(each) && rangeOf([each], isWanted)[0] === 1);
  return missed && `has missed the key with the versions [${missed}]`;
}

function problemOfSorted(total: number, rows: readonly Fields[], keys: Candidates): string | undefined {
  const isBefore = (a: number, b: number): boolean =>
    labelOf(a) === labelOf(b) ? a > b : labelOf(a) < labelOf(b);
  const found = rows.map(({ version }) => Number(version));
  if (rows.some(({ label }, at) => label !== labelOf(found[at]!))) return "has a wrong label";
  if (found.some((version, at) => at > 0 && !isBefore(found[at - 1]!, version))) return "is out of order";
  if (
    !isWithin(
      total,
      rangeOf(keys, () => true),
    ) ||
    rows.length !== Math.min(SORTED, total)
  )
    return "has a wrong total";
  return problemOfVersions(found, keys, (version) => total <= SORTED || isBefore(version, found.at(-1)!));
}

function problemOfGroups(total: number, rows: readonly Fields[], keys: Candidates): string | undefined {
  const ranges = new Map(LABELS.map((label) => [label, rangeOf(keys, (each) => labelOf(each) === label)]));
  const [certain, possible] = [0, 1].map((end) => [...ranges.values()].filter((range) => range[end]).length);
  if (!isWithin(total, [certain!, possible!]) || rows.length !== Math.min(TOP, total))
    return "has a wrong total";
  let previous = Number.POSITIVE_INFINITY;
  for (const { label, count, versions, sum } of rows) {
    const range = ranges.get(label as string);
    if (range === undefined || !isWithin(Number(count), range)) return `has a wrong count for ${label}`;
    if (Number(count) > previous) return "is out of order";
    previous = Number(count);
    ranges.delete(label as string);
    if (versions === undefined) continue;
    const found = (versions as readonly Reply[]).map(Number);
    const isOwn = (version: number): boolean => labelOf(version) === label;
    if (!found.every(isOwn) || found.length !== previous || found.reduce((a, b) => a + b) !== Number(sum))
      return `has reducers that disagree for ${label}`;
    const problem = problemOfVersions(found, keys, isOwn);
    if (problem !== undefined) return problem;
  }
  const larger = [...ranges].find(([, [min]]) => min > previous);
  return larger && `has left out the larger group ${larger[0]}`;
}
