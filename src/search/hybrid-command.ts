/**
 * Parses FT.HYBRID, which ranks documents by words and by a vector at once. The leaders run one task for each
 * of the two. The client's node takes the best `window` hits of both, combines their ranks or scores into one
 * score for each document, and runs the steps of an aggregation on these documents, the best first.
 */
import { type ParsedSteps, SCORE_NAME, StepParser } from "./aggregate/step-parser.ts";
import type { Definition } from "./definition.ts";
import { SearchError, shown, unsupported } from "./errors.ts";
import { RESULTS_MAX } from "./hits.ts";
import { fieldFor } from "./query/conditions.ts";
import { type Query, wordsIn } from "./query/query.ts";
import { distanceOf } from "./query/vector-clauses.ts";
import { type Selection, SelectionParser } from "./selection.ts";
import type { Task } from "./task.ts";
import { numberOf, Words } from "./words.ts";

/** The defaults of Redis. */
const DEFAULTS = { K: 10, WINDOW: 20, CONSTANT: 60, ALPHA: 0.3, BETA: 0.7, rows: 10 } as const;

const MINIMUMS: Readonly<Record<string, number>> = {
  K: 1,
  EF_RUNTIME: 1,
  BATCH_SIZE: 1,
  RADIUS: 0,
  EPSILON: Number.MIN_VALUE,
  CONSTANT: 0,
};

export interface HybridCommand extends ParsedSteps {
  /** The search by words, and the search by the vector. */
  readonly parts: readonly [HybridPart, HybridPart];
  /** The names under which rows get their combined score. */
  readonly scoreNames: readonly string[];
  readonly timeoutMs: number;
}

export interface HybridPart {
  readonly task: Task;
  /** The name under which rows get the result of `scoreOf`. */
  readonly scoreName: string | undefined;
  scoreOf(sortValue: number): number;
  /** What a hit adds to the combined score. The first hit has the rank 1. */
  shareOf(rank: number, score: number): number;
}

/** The values of the options in a counted list, such as `4 K 10 EF_RUNTIME 50`. */
type Settings = ReadonlyMap<string, Words>;

/** `args` follow the name of the index. Throws `SearchError`. */
export function parseHybrid(args: readonly string[], definition: Definition): HybridCommand {
  const words = new Words(args, "FT.HYBRID");
  words.take("2");
  if (!words.take("SEARCH")) words.fail("SEARCH and a query must follow the name of the index");
  const text = new SelectionParser(definition, words.next());
  let textName: string | undefined;
  while (!words.take("VSIM")) {
    const option = words.isDone ? words.fail("VSIM is missing") : words.option();
    if (option === "SCORER") text.parse(option, words);
    else if (option === "YIELD_SCORE_AS") textName = words.next();
    else throw words.unknownOption("SEARCH, which VSIM must follow");
  }
  const similarity = parseSimilarity(words);
  const filter = new SelectionParser(definition, similarity.filter);
  const tail = parseTail(words, definition);
  const [byWords, byFilter] = [text, filter].map((parser): Selection => {
    parser.parse("DIALECT", new Words(["2"], "DIALECT"));
    for (const [name, value] of tail.parameters) parser.parameters.set(name, value);
    const selection = parser.finish();
    if (selection.hasVectors) throw new SearchError("Vector expressions are not allowed in FT.HYBRID");
    return selection;
  }) as [Selection, Selection];

  const names = [textName, similarity.name, tail.combination.name].filter((name) => name !== undefined);
  const parsed = tail.steps.finish(byWords, tail.parameters, [...names, SCORE_NAME]);
  const loaded = [...parsed.outputs.map(({ name }) => name), ...parsed.keyNames];
  const twice = names.find(
    (name, at) => names.indexOf(name) !== at || (name !== SCORE_NAME && loaded.includes(name)),
  );
  if (twice !== undefined) throw new SearchError(`Property \`${shown(twice)}\` specified more than once`);

  const needsScore =
    loaded.includes(SCORE_NAME) ||
    tail.steps.usedNames.has(SCORE_NAME) ||
    (!tail.loads && tail.combination.name === undefined);
  const { window, shares } = tail.combination;
  const { outputs, outputsAll } = parsed;
  const common = { outputs, outputsAll, isDescending: false };
  const blob = tail.parameters.get(similarity.parameter);
  if (blob === undefined) throw new SearchError(`No such parameter \`${shown(similarity.parameter)}\``);
  const field = fieldFor(definition, 2, similarity.field, "VECTOR")!;
  const distance = distanceOf(field, blob, Number.POSITIVE_INFINITY);
  const { radius } = similarity;
  const query: Query =
    radius === undefined
      ? byFilter.query
      : { kind: "and", children: [byFilter.query, { kind: "near", distance: { ...distance, radius } }] };
  const count = Math.min(window, similarity.count);
  // As in Redis, tags count for nothing here.
  const scored = wordsIn(byWords.query);
  const isScored = scored.length > 0 || byWords.query.kind === "all" || byWords.scorer === "DOCSCORE";
  return {
    ...parsed,
    timeoutMs: tail.timeoutMs,
    keyNames: tail.loads ? parsed.keyNames : ["__key"],
    steps: tail.isLimited
      ? parsed.steps
      : [...parsed.steps, { kind: "arrange", order: [], offset: 0, limit: DEFAULTS.rows }],
    scoreNames: [
      tail.combination.name,
      needsScore && !names.includes(SCORE_NAME) ? SCORE_NAME : undefined,
    ].filter((name) => name !== undefined),
    parts: [
      {
        task: { ...byWords, ...common, scored, count: window, order: undefined, needsScores: true },
        scoreName: textName,
        scoreOf: (negated) => (isScored ? 0 - negated : 0),
        shareOf: shares[0],
      },
      {
        task: {
          ...byFilter,
          ...common,
          query,
          nearest: { distance, count },
          count,
          order: distance,
          needsScores: false,
        },
        scoreName: similarity.name,
        scoreOf: SIMILARITIES[field.space!.metric],
        shareOf: shares[1],
      },
    ],
  };
}

/** How Redis turns a distance into a score. */
const SIMILARITIES = {
  L2: (distance: number): number => 1 / (1 + distance),
  COSINE: (distance: number): number => 1 - distance / 2,
  IP: (distance: number): number => (1 + distance) / 2,
};

interface Similarity {
  readonly field: string;
  readonly parameter: string;
  readonly count: number;
  readonly radius: number | undefined;
  readonly filter: string;
  readonly name: string | undefined;
}

/** Parses what follows VSIM. The options that tune an approximate search have no effect. */
function parseSimilarity(words: Words): Similarity {
  const [field, vector] = [words.next(), words.next()];
  if (!field.startsWith("@")) throw new SearchError("Missing @ prefix for vector field name");
  if (!vector.startsWith("$"))
    throw new SearchError("Invalid vector argument, expected a parameter name starting with $");
  let count: number = DEFAULTS.K;
  let radius: number | undefined;
  if (words.take("KNN"))
    count = required(settingsOf(words.nested(), "KNN", "K", "EF_RUNTIME", "SHARD_K_RATIO"), "K").integer(1);
  else if (words.take("RANGE"))
    [count, radius] = [
      RESULTS_MAX,
      required(settingsOf(words.nested(), "RANGE", "RADIUS", "EPSILON"), "RADIUS").number(),
    ];
  let filter = "*";
  if (words.take("FILTER")) {
    const list = /^\d+$/.test(words.peek()) ? words.nested() : undefined;
    filter = (list ?? words).next();
    if (list !== undefined) settingsOf(list, "FILTER", "POLICY", "BATCH_SIZE");
  }
  const name = words.take("YIELD_SCORE_AS") ? words.next() : undefined;
  return { field: field.slice(1), parameter: vector.slice(1), count, radius, filter, name };
}

interface Combination {
  readonly window: number;
  readonly shares: readonly [HybridPart["shareOf"], HybridPart["shareOf"]];
  readonly name: string | undefined;
}

interface Tail {
  readonly timeoutMs: number;
  readonly steps: StepParser;
  readonly parameters: ReadonlyMap<string, string>;
  readonly combination: Combination;
  /** Without LOAD, rows have their key and their score. */
  readonly loads: boolean;
  /** Whether the command says how many rows it wants. */
  readonly isLimited: boolean;
}

/** Parses the options that follow both searches. */
function parseTail(words: Words, definition: Definition): Tail {
  const steps = new StepParser(words, definition, true);
  const options = new SelectionParser(definition, "*");
  let combination = combinationOf("RRF", new Words([], "RRF"));
  let isArranged = false;
  const given = new Set<string>();
  while (!words.isDone) {
    const option = words.option();
    given.add(option);
    isArranged = option === "LIMIT" || option === "SORTBY" || (isArranged && option !== "GROUPBY");
    if (option === "NOSORT") continue;
    if (option === "COMBINE") {
      combination = combinationOf(words.oneOf(["RRF", "LINEAR"]), words.nested());
      if (combination.name === undefined && words.take("YIELD_SCORE_AS"))
        combination = { ...combination, name: words.next() };
    } else if (/^(PARAMS|TIMEOUT|FORMAT|EXPLAINSCORE)$/.test(option)) options.parse(option, words);
    else if (/^(DIALECT|WITHCURSOR|WITHSCORES)$/.test(option))
      throw unsupported(`the option ${option} in FT.HYBRID`);
    else if (!steps.parse(option)) throw words.unknownOption();
  }
  if (given.has("NOSORT") && given.has("SORTBY")) throw new SearchError("NOSORT is not allowed with SORTBY");
  return {
    steps,
    parameters: options.parameters,
    timeoutMs: options.timeoutMs,
    combination,
    loads: given.has("LOAD"),
    isLimited: isArranged || given.has("NOSORT"),
  };
}

/**
 * RRF is reciprocal rank fusion (Cormack, Clarke and Büttcher, 2009). LINEAR is a weighted sum of the scores.
 */
function combinationOf(method: "RRF" | "LINEAR", list: Words): Combination {
  const settings = settingsOf(
    list,
    method,
    "WINDOW",
    "YIELD_SCORE_AS",
    ...(method === "RRF" ? ["CONSTANT"] : ["ALPHA", "BETA"]),
  );
  if (settings.has("ALPHA") !== settings.has("BETA"))
    throw new SearchError(`Missing value for ${settings.has("BETA") ? "ALPHA" : "BETA"}`);
  const numberFor = (name: "CONSTANT" | "ALPHA" | "BETA"): number => {
    const number = settings.get(name)?.number() ?? DEFAULTS[name];
    if (Number.isFinite(number)) return number;
    return settings.get(name)!.fail("it is out of range");
  };
  const [constant, alpha, beta] = [numberFor("CONSTANT"), numberFor("ALPHA"), numberFor("BETA")];
  const byRank = (rank: number): number => 1 / (constant + rank);
  return {
    window: settings.get("WINDOW")?.integer(1, RESULTS_MAX) ?? DEFAULTS.WINDOW,
    shares: method === "RRF" ? [byRank, byRank] : [(_, score) => alpha * score, (_, score) => beta * score],
    name: settings.get("YIELD_SCORE_AS")?.next(),
  };
}

function settingsOf(list: Words, clause: string, ...known: readonly string[]): Settings {
  const settings = new Map<string, Words>();
  while (!list.isDone) {
    const option = list.option();
    if (!known.includes(option)) throw list.unknownOption(clause);
    if (settings.has(option)) throw new SearchError(`Duplicate ${option} argument`);
    const value = list.next();
    const min = MINIMUMS[option];
    if (min !== undefined && !((numberOf(value) ?? -1) >= min))
      throw new SearchError(`Invalid ${option} value`);
    settings.set(option, new Words([value], option));
  }
  return settings;
}

function required(settings: Settings, name: string): Words {
  const value = settings.get(name);
  if (value === undefined) throw new SearchError(`Missing required argument ${name}`);
  return value;
}
