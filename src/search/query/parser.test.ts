import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { parsePath } from "../../data/json/path.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { parseAggregate } from "../aggregate/aggregate-command.ts";
import { Pipeline } from "../aggregate/pipeline.ts";
import { parseDefinition } from "../definition.ts";
import { SearchError } from "../errors.ts";
import { parseSearch } from "../search-command.ts";
import { CLAUSES_MAX, DEPTH_MAX, SCANS_MAX } from "./parser.ts";

const DEFINITION = parseDefinition(
  "SCHEMA t TEXT g TAG INDEXMISSING n NUMERIC p GEO m.g TAG v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC IP".split(
    " ",
  ),
);
const LONG = 200_000;
const parse = (query: string, dialect = 2) =>
  parseSearch([query, "PARAMS", "2", "p", "1", "DIALECT", String(dialect)], DEFINITION).query;

const PIECES = [
  ..."()[]{}|-~*%\"'\\:;,@$= \xe9",
  ...'@t: @g:{ @g:({ @n:[ @p:[ @n>= w\' w" *" 1.5 => =>{ $weight: $slop: $p ismissing( rose the 1 -1 inf km =>[KNN @v AS @v:[VECTOR_RANGE'.split(
    " ",
  ),
];

test("any text is a query, or gets a SearchError", () => {
  const random = seededRandom(testSeed("search queries"));
  let parsed = 0;
  for (let round = 0; round < 20_000; round++) {
    const query = Array.from({ length: 1 + random.below(8) }, () => PIECES[random.below(PIECES.length)]).join(
      "",
    );
    try {
      parse(query, 1 + (round % 2));
      parsed++;
    } catch (error) {
      expect(error, query).toBeInstanceOf(SearchError);
    }
  }
  expect(parsed).toBeGreaterThan(100);
});

test("any arguments are a definition and a command, or get a SearchError", () => {
  const random = seededRandom(testSeed("search arguments"));
  const draw = (words: string, count: number) => {
    const choices = `${words} 0 1 1 2 -1 x \xff`.split(" ");
    return Array.from({ length: random.below(count) }, () => choices[random.below(choices.length)]!);
  };
  const expression = () =>
    draw("@n @g @x + - ^ == && ! ( ) ( ) , 'a' ' upper( exists( substr( split( $p . [", 7).join("");
  const resources = { hold() {}, holdGroups() {}, charge() {}, random };
  const attempts = [
    () =>
      parseDefinition([
        ...draw("ON JSON PREFIX FILTER SCORE STOPWORDS", 3),
        "SCHEMA",
        ...draw("$.a AS TEXT TAG VECTOR FLAT DIM WEIGHT SEPARATOR", 6),
      ]),
    () =>
      parseSearch(
        ["*", ...draw("LIMIT RETURN AS SORTBY n FILTER PARAMS HIGHLIGHT TAGS INKEYS SLOP", 6)],
        DEFINITION,
      ),
    () => {
      const steps = draw("LOAD * GROUPBY @n @g REDUCE COUNT SUM TOLIST AS SORTBY MAX LIMIT WITHCURSOR", 6);
      const pipeline = new Pipeline(
        parseAggregate(["*", "APPLY", expression(), ...steps], DEFINITION).steps,
        resources,
      );
      Array.from(
        pipeline.add([new Map(Object.entries({ n: 1, g: "a,b" })), new Map()].slice(0, 1 + random.below(2))),
      );
      Array.from(pipeline.finish());
    },
  ];
  for (const attempt of attempts) {
    let accepted = 0;
    for (let round = 0; round < 5000; round++)
      try {
        attempt();
        accepted++;
      } catch (error) {
        if (!(error instanceof SearchError)) throw error;
      }
    expect(accepted).toBeGreaterThan(10);
  }
});

test.each([
  ["@m.g:{b}", "@m\\.g:{b}"],
  ["@g:({b})", "@g:{b}"],
  ["@m.g:({b}|{c\\ d} | {e}) @n:[1 2]", "(@m\\.g:{b} | @m\\.g:{c d} | @m\\.g:{e}) @n:[1 2]"],
])("LangChain's filter %s means %s", (query, meaning) => {
  expect(parse(query).kind).not.toBe("none");
  expect(parse(query)).toEqual(parse(meaning));
});

test.each([
  ["(".repeat(LONG), `${DEPTH_MAX} levels`],
  ["-".repeat(LONG), `${DEPTH_MAX} levels`],
  ["@t:".repeat(LONG / 4), `${DEPTH_MAX} levels`],
  ["b ".repeat(LONG / 2), `${CLAUSES_MAX} words`],
  [`"${"b ".repeat(LONG / 2)}"`, `${CLAUSES_MAX} words`],
  [`@g:(${"{b}|".repeat(LONG / 4)}{b})`, `${CLAUSES_MAX} words`],
  ["bb* ".repeat(LONG / 4), `${SCANS_MAX} prefixes`],
  [`@g:{${"b|".repeat(LONG)}b}`, "too many parts"],
  ["the ".repeat(2 * LONG), "too many parts"],
  [`${"b".repeat(LONG)}*`, "a pattern may have at most"],
])("a query beyond the limits is refused (%#)", (query, message) => {
  for (const dialect of [1, 2]) expect(() => parse(query, dialect)).toThrow(message);
});

test.each(
  [
    "b".repeat(LONG),
    "\\-".repeat(LONG / 2),
    `"${"b".repeat(LONG)}"`,
    `@g:{${"b ".repeat(LONG / 2)}}`,
    `@g:{${"b|".repeat(40_000)}b}`,
    `@g:{b${" ".repeat(LONG)}}`,
    `${" ".repeat(LONG)}b`,
  ].map((query) => [query]),
)("a long query within the limits is parsed (%#)", (query) => {
  for (const dialect of [1, 2]) expect(parse(query, dialect).kind).not.toBe("none");
});

test("a large parameter cannot be repeated without end", () => {
  const repeated = (uses: number) =>
    parseSearch([`@g:{${"$a ".repeat(uses)}}`, "PARAMS", "2", "a", "b".repeat(LONG)], DEFINITION);
  expect(repeated(5).query.kind).toBe("terms");
  expect(() => repeated(5000)).toThrow("counting each use");
});

test("a definition takes each path that JSON.GET takes, because a stored one may have it", () => {
  const random = seededRandom(testSeed("paths of definitions"));
  const pieces = [..."$ .*[]'a0", "..", "['a']"];
  let valid = 0;
  for (let round = 0; round < 5000; round++) {
    const path = `$${Array.from({ length: random.below(5) }, () => pieces[random.below(pieces.length)]).join("")}`;
    const args = ["ON", "JSON", "SCORE_FIELD", path, "SCHEMA", path, "TAG"];
    try {
      parsePath(bytesOfName(path), UNMETERED);
    } catch {
      continue;
    }
    valid++;
    expect(() => parseDefinition(args), path).not.toThrow();
  }
  expect(valid).toBeGreaterThan(100);
});

test("a query may have exactly the most levels", () => {
  const nested = (levels: number) => `${"(".repeat(levels)}b${")".repeat(levels)}`;
  expect(parse(nested(DEPTH_MAX))).toEqual(parse("b"));
  expect(() => parse(nested(DEPTH_MAX + 1))).toThrow(`${DEPTH_MAX} levels`);
});
