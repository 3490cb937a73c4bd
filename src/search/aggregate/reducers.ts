/** The functions of GROUPBY ... REDUCE. All are exact, also those that Redis estimates. */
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

/** The state of one reducer for one group. */
export interface Accumulator {
  /** Returns by how many bytes the state has grown. */
  add(row: Row, charge: Charge, random: Random): number;
  result(): Value;
}

/** `property` reads the name of a property from the arguments. Throws `SearchError`. */
export function parseReducer(name: string, args: Words, property: () => string): () => Accumulator {
  switch (name) {
    case "COUNT":
      return () => counter();
    case "SUM":
    case "AVG":
    case "MIN":
    case "MAX":
    case "STDDEV":
      return statistic.bind(undefined, name, property());
    case "QUANTILE": {
      const [of, share] = [property(), args.number()];
      return share >= 0 && share <= 1 ? () => quantile(of, share) : args.fail("it must be from 0 to 1");
    }
    case "COUNT_DISTINCT":
    case "COUNT_DISTINCTISH":
    case "TOLIST":
      return distinct.bind(undefined, property(), name === "TOLIST");
    case "FIRST_VALUE": {
      const [of, by] = [property(), args.take("BY") ? property() : undefined];
      const isDescending = by !== undefined && !args.take("ASC") && args.take("DESC");
      return () => first(of, by, isDescending);
    }
    case "RANDOM_SAMPLE":
      return sample.bind(undefined, property(), args.integer(1, SAMPLE_MAX));
    default:
      throw new SearchError(`No such reducer: ${shown(name)}`);
  }
}

function counter(): Accumulator {
  let count = 0;
  return {
    add() {
      count++;
      return 0;
    },
    result: () => count,
  };
}

/** Values that are no numbers are left out. Without any number, the result is 0. */
function statistic(name: "SUM" | "AVG" | "MIN" | "MAX" | "STDDEV", property: string): Accumulator {
  let [count, sum, squares, min, max] = [0, 0, 0, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  return {
    add(row) {
      const number = asNumber(row.get(property));
      if (number === undefined) return 0;
      // Welford's method, which does not lose small differences between large numbers.
      if (count > 0) squares += ((number - sum / count) ** 2 * count) / (count + 1);
      count++;
      sum += number;
      min = Math.min(min, number);
      max = Math.max(max, number);
      return 0;
    },
    result() {
      const deviation = count < 2 ? 0 : Math.sqrt(squares / (count - 1));
      return count && { SUM: sum, AVG: sum / count, MIN: min, MAX: max, STDDEV: deviation }[name];
    },
  };
}

function quantile(property: string, share: number): Accumulator {
  const numbers: number[] = [];
  return {
    add(row) {
      const number = asNumber(row.get(property));
      if (number === undefined) return 0;
      numbers.push(number);
      return NUMBER_BYTES;
    },
    result: () => new Float64Array(numbers).sort()[Math.max(0, Math.ceil(share * numbers.length) - 1)] ?? 0,
  };
}

function distinct(property: string, isList: boolean): Accumulator {
  const values = new Map<string, Value>();
  return {
    add(row, charge) {
      let bytes = 0;
      const found = charged(row.get(property) ?? null, charge);
      for (const value of isList && Array.isArray(found) ? found : [found]) {
        const identity = identityOf(value);
        if (value === null || values.has(identity)) continue;
        values.set(identity, value);
        bytes += 2 * bytesOfValue(value);
      }
      return bytes;
    },
    result: () => (isList ? [...values.values()] : values.size),
  };
}

function first(property: string, by: string | undefined, isDescending: boolean): Accumulator {
  let best: { readonly value: Value; readonly rank: Value } | undefined;
  const bytesOf = (): number => (best === undefined ? 0 : bytesOfValue(best.value) + bytesOfValue(best.rank));
  return {
    add(row, charge) {
      const rank = by === undefined ? null : charged(row.get(by) ?? null, charge);
      const isBetter =
        best === undefined ||
        (rank !== null && (best.rank === null || compareValues(rank, best.rank) === (isDescending ? 1 : -1)));
      if (!isBetter) return 0;
      const before = bytesOf();
      best = { value: row.get(property) ?? null, rank };
      return bytesOf() - before;
    },
    result: () => best!.value,
  };
}

/** Reservoir sampling. */
function sample(property: string, size: number): Accumulator {
  const values: Value[] = [];
  let count = 0;
  return {
    add(row, charge, random) {
      const value = row.get(property);
      if (value === undefined) return 0;
      charged(value, charge);
      // A cursor sends its rows to other nodes, which accept only a limited depth.
      if (Array.isArray(value) && value.some(Array.isArray))
        throw new SearchError("ERR RANDOM_SAMPLE does not take lists of lists");
      const at = ++count <= size ? count - 1 : random.below(count);
      if (at >= size) return 0;
      const before = at < values.length ? bytesOfValue(values[at]!) : 0;
      values[at] = value;
      return bytesOfValue(value) - before;
    },
    result: () => values,
  };
}
