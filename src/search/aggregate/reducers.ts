/**
 * The functions of GROUPBY ... REDUCE. All are exact, also those that Redis estimates. A leader can reduce
 * its own rows and export the state, which the client's node then merges into that of the earlier rows.
 */
import type { Random } from "../../lib/prng.ts";
import type { Charge } from "../../time/time-budget.ts";
import { SearchError, shown } from "../errors.ts";
import type { Words } from "../words.ts";
import {
  asNumber,
  bytesOfValue,
  charged,
  compareValues,
  identityOf,
  type Row,
  type Value,
} from "./values.ts";

const SAMPLE_MAX = 1000;
const NUMBER_BYTES = 24;

/** Each group has a `State`. `add` and `merge` return by how many bytes it has grown. */
export interface Reducer<State = unknown, Exported extends Value = Value> {
  /** The memory of a new state. */
  readonly bytes: number;
  create(): State;
  add(state: State, row: Row, charge: Charge, random: Random): number;
  export(state: State): Exported;
  merge(state: State, later: Exported, random: Random): number;
  result(state: State): Value;
}

/** `property` reads the name of a property from the arguments. Throws `SearchError`. */
export function parseReducer(name: string, args: Words, property: () => string): Reducer {
  switch (name) {
    case "COUNT":
      return COUNT;
    case "SUM":
    case "AVG":
    case "MIN":
    case "MAX":
    case "STDDEV":
      return statistic(name, property());
    case "QUANTILE": {
      const [of, share] = [property(), args.number()];
      // Redis takes the resolution of its estimate here.
      if (!args.isDone) args.integer(1, SAMPLE_MAX);
      return share >= 0 && share <= 1 ? quantile(of, share) : args.fail("it must be from 0 to 1");
    }
    case "COUNT_DISTINCT":
    case "COUNT_DISTINCTISH":
    case "TOLIST":
      return distinct(property(), name === "TOLIST");
    case "FIRST_VALUE": {
      const [of, by] = [property(), args.take("BY") ? property() : undefined];
      return first(of, by, by !== undefined && !args.take("ASC") && args.take("DESC"));
    }
    case "RANDOM_SAMPLE":
      return sample(property(), args.integer(1, SAMPLE_MAX));
    default:
      throw new SearchError(`No such reducer: ${shown(name)}`);
  }
}

export const COUNT: Reducer<{ count: number }, number> = {
  bytes: 48,
  create: () => ({ count: 0 }),
  add: (state, _row, _charge, random) => COUNT.merge(state, 1, random),
  export: ({ count }) => count,
  merge(state, count) {
    state.count += count;
    return 0;
  },
  result: ({ count }) => count,
};

/** `squares` is the sum of the squared differences from the mean. */
type Moments = Record<"count" | "sum" | "squares" | "min" | "max", number>;
type ExportedMoments = readonly [count: number, sum: number, squares: number, min: number, max: number];

/** Values that are no numbers are left out. */
function statistic(
  name: "SUM" | "AVG" | "MIN" | "MAX" | "STDDEV",
  property: string,
): Reducer<Moments, ExportedMoments> {
  const merge = (state: Moments, [count, sum, squares, min, max]: ExportedMoments): number => {
    // The method of Welford and Chan, which does not lose small differences between large numbers.
    if (state.count > 0 && count > 0)
      state.squares +=
        ((sum / count - state.sum / state.count) ** 2 * state.count * count) / (state.count + count);
    state.squares += squares;
    state.count += count;
    state.sum += sum;
    state.min = Math.min(state.min, min);
    state.max = Math.max(state.max, max);
    return 0;
  };
  return {
    bytes: 80,
    create: () => ({
      count: 0,
      sum: 0,
      squares: 0,
      min: Number.POSITIVE_INFINITY,
      max: Number.NEGATIVE_INFINITY,
    }),
    add(state, row, charge) {
      for (const number of numbersIn(row.get(property), name === "STDDEV", charge))
        merge(state, [1, number, 0, number, number]);
      return 0;
    },
    export: ({ count, sum, squares, min, max }) => [count, sum, squares, min, max],
    merge,
    result({ count, sum, squares, min, max }) {
      const deviation = count < 2 ? 0 : Math.sqrt(squares / (count - 1));
      const total = count === 0 ? Number.NaN : sum;
      return { SUM: total, AVG: sum / count, MIN: min, MAX: max, STDDEV: deviation }[name];
    },
  };
}

function numbersIn(value: Value | undefined, takesLists: boolean, charge: Charge): readonly number[] {
  if (takesLists && Array.isArray(value))
    return charged(value, charge).flatMap((item: Value) => asNumber(item) ?? []);
  const number = asNumber(value);
  return number === undefined ? [] : [number];
}

function quantile(property: string, share: number): Reducer<number[], readonly number[]> {
  const merge = (numbers: number[], later: readonly number[]): number => {
    for (const number of later) numbers.push(number);
    return later.length * NUMBER_BYTES;
  };
  return {
    bytes: 96,
    create: () => [],
    add: (numbers, row, charge) => merge(numbers, numbersIn(row.get(property), true, charge)),
    export: (numbers) => numbers,
    merge,
    result: (numbers) =>
      new Float64Array(numbers).sort()[Math.max(0, Math.ceil(share * numbers.length) - 1)] ?? Number.NaN,
  };
}

function distinct(property: string, isList: boolean): Reducer<Map<string, Value>, readonly Value[]> {
  const merge = (values: Map<string, Value>, later: readonly Value[]): number => {
    let bytes = 0;
    for (const value of later) {
      const identity = identityOf(value);
      if ((value === null && !isList) || values.has(identity)) continue;
      values.set(identity, value);
      bytes += 2 * bytesOfValue(value);
    }
    return bytes;
  };
  return {
    bytes: 288,
    create: () => new Map(),
    add(values, row, charge) {
      const found = row.get(property);
      if (found === undefined) return 0;
      charged(found, charge);
      return merge(values, isList && Array.isArray(found) ? found : [found]);
    },
    export: (values) => [...values.values()],
    merge,
    result: (values) => (isList ? [...values.values()] : values.size),
  };
}

type Ranked = readonly [value: Value, rank: Value];

function first(
  property: string,
  by: string | undefined,
  isDescending: boolean,
): Reducer<{ best: Ranked | undefined }, Ranked> {
  const merge = (state: { best: Ranked | undefined }, later: Ranked): number => {
    const [{ best }, [, rank]] = [state, later];
    const isBetter =
      best === undefined ||
      (rank !== null && (best[1] === null || compareValues(rank, best[1]) === (isDescending ? 1 : -1)));
    if (!isBetter) return 0;
    state.best = later;
    return bytesOfValue(later) - (best === undefined ? 0 : bytesOfValue(best));
  };
  return {
    bytes: 48,
    create: () => ({ best: undefined }),
    add(state, row, charge) {
      const rank = by === undefined ? null : charged(row.get(by) ?? null, charge);
      return merge(state, [row.get(property) ?? null, Number.isNaN(rank) ? null : rank]);
    },
    export: ({ best }) => best!,
    merge,
    result: ({ best }) => best![0],
  };
}

interface Reservoir {
  /** The number of values that were offered. */
  count: number;
  values: Value[];
}

/** Reservoir sampling. */
function sample(property: string, size: number): Reducer<Reservoir, readonly [number, Value[]]> {
  const offer = (state: Reservoir, value: Value, random: Random): number => {
    const at = ++state.count <= size ? state.count - 1 : random.below(state.count);
    if (at >= size) return 0;
    const before = at < state.values.length ? bytesOfValue(state.values[at]!) : 0;
    state.values[at] = value;
    return bytesOfValue(value) - before;
  };
  return {
    bytes: 128,
    create: () => ({ count: 0, values: [] }),
    add(state, row, charge, random) {
      const value = row.get(property);
      if (value === undefined) return 0;
      charged(value, charge);
      // A cursor sends its rows to other nodes, which accept only a limited depth.
      if (Array.isArray(value) && value.some(Array.isArray))
        throw new SearchError("ERR RANDOM_SAMPLE does not take lists of lists");
      return offer(state, value, random);
    },
    export: ({ count, values }) => [count, values],
    merge(state, [count, values], random) {
      if (count <= size) return values.reduce<number>((sum, value) => sum + offer(state, value, random), 0);
      const before = bytesOfValue(state.values);
      const [earlier, later] = [{ ...state }, { count, values }];
      // Each draw picks a side in proportion to the values that it still stands for.
      state.values = Array.from({ length: size }, () => {
        const side = random.below(earlier.count + later.count) < earlier.count ? earlier : later;
        side.count--;
        return side.values.splice(random.below(side.values.length), 1)[0]!;
      });
      state.count += count;
      return bytesOfValue(state.values) - before;
    },
    result: ({ values }) => values,
  };
}
