/**
 * The tables and queries of the search workload, for both stores. Each query returns ten prices and a total.
 */
import { DIMENSIONS, vectorOf, wordOf } from "./data.ts";

export interface Table {
  readonly name: string;
  readonly what: string;
  readonly extra: "body" | "vector" | undefined;
  readonly schema: string;
  /** Creates the table in PostgreSQL. */
  readonly definition: string;
  readonly queries: readonly Query[];
}

export interface Query {
  readonly what: string;
  /** What both stores must agree on. Their ranking of words differs. */
  readonly compared: "total" | "keys";
  /** The query and the options of FT.SEARCH. */
  search(round: number): readonly (string | Uint8Array)[];
  readonly sql: string;
  parameters(round: number): readonly (string | number)[];
}

const COLUMNS = "id int primary key, owner text, kind text, price int";
const RANKED =
  "select id, price, count(*) over () total from texts, to_tsquery('english', $1) q where words @@ q " +
  "order by ts_rank(words, q) desc limit 10";

function counted(where: string, order = ""): string {
  return `select id, price, (select count(*) from tags where ${where}) total from tags where ${where} ${order} limit 10`;
}

function neighbors(what: string, filter: string, where: string): Query {
  const queryOf = (round: number): Float32Array => vectorOf(-1 - round);
  return {
    what,
    compared: "keys",
    search: (round) => [
      `${filter}=>[KNN 10 @vector $q AS d]`,
      "PARAMS",
      "2",
      "q",
      new Uint8Array(queryOf(round).buffer),
      "SORTBY",
      "d",
    ],
    sql: `select id, price from vectors where ${where} order by vector <=> $1::vector limit 10`,
    parameters: (round) => [`[${queryOf(round)}]`],
  };
}

function words(what: string, termsOf: (round: number) => readonly string[]): Query {
  return {
    what,
    compared: "total",
    search: (round) => [termsOf(round).join(" ")],
    sql: RANKED,
    parameters: (round) => [termsOf(round).join(" & ").replace("*", ":*")],
  };
}

export const TABLES: readonly Table[] = [
  {
    name: "tags",
    what: "two tags and a number",
    extra: undefined,
    schema: "owner TAG kind TAG price NUMERIC",
    definition: `create table tags (${COLUMNS}); create index on tags (owner); create index on tags (kind); create index on tags (price)`,
    queries: [
      {
        what: "a tag with 5 matches",
        compared: "total",
        search: (round) => [`@owner:{u${13 * round}}`],
        sql: counted("owner = $1"),
        parameters: (round) => [`u${13 * round}`],
      },
      {
        what: "a range with 1%",
        compared: "total",
        search: (round) => [`@price:[${1e6 * round} ${1e6 * round + 1e7}]`],
        sql: counted("price between $1 and $2"),
        parameters: (round) => [1e6 * round, 1e6 * round + 1e7],
      },
      {
        what: "a tag with 10%, sorted",
        compared: "keys",
        search: (round) => [`@kind:{k${round % 10}}`, "SORTBY", "price", "DESC"],
        sql: counted("kind = $1", "order by price desc"),
        parameters: (round) => [`k${round % 10}`],
      },
    ],
  },
  {
    name: "texts",
    what: "100 words",
    extra: "body",
    schema: "price NUMERIC body TEXT",
    definition:
      `create table texts (${COLUMNS}, body text, words tsvector generated always as (to_tsvector('english', body)) stored); ` +
      "alter table texts set (toast_tuple_target = 8160); create index on texts using gin (words); create index on texts (price)",
    queries: [
      words("a word with 1%, ranked", (round) => [wordOf(1000 + round)]),
      words("two words", (round) => [wordOf(100 + round), wordOf(300 + round)]),
      words("a prefix", (round) => [`${wordOf(1000 + round).slice(0, 3)}*`]),
    ],
  },
  {
    name: "vectors",
    what: "a vector",
    extra: "vector",
    schema: `kind TAG vector VECTOR FLAT 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`,
    definition: `create extension vector; create table vectors (${COLUMNS}, vector vector(${DIMENSIONS})); create index on vectors (kind)`,
    queries: [
      neighbors("exact neighbors", "*", "true"),
      neighbors("exact neighbors within 10%", "(@kind:{k3})", "kind = 'k3'"),
    ],
  },
];
