/**
 * Finds the databases of a server by asking for each of them. INFO only adds to that list, because managed
 * services and busy servers omit databases there.
 */
import { isDatabase } from "../../../../protocol/databases.ts";
import { shorten } from "../../../lib/printable-text.ts";
import type { Job } from "../../job.ts";
import type { Connect } from "./connector.ts";
import { ErrorReply, type RedisLink } from "./redis-link.ts";
import { accepted, type ServerFacts } from "./redis-server.ts";

export interface Databases {
  /** The databases that exist, with or without keys, in ascending order. */
  readonly numbers: readonly number[];
  /** The keyspaces of a Flotilla cluster that are no databases. */
  readonly named: readonly string[];
  /** Why further databases may exist. */
  readonly denial: string | undefined;
}

/** Redis has no database with this number, whatever its settings. */
const NO_DATABASE = 2 ** 31 - 1;
/** Other errors, such as those of a proxy that throttles, do not prove that a database is missing. */
const NO_FURTHER_DATABASE = /^ERR .*(out of range|invalid|not allowed|supported|unknown|not available)/i;
const SELECTS_PER_PIPELINE = 17;

/** Afterwards, the link may be in any database. */
export async function databasesOf(link: RedisLink, facts: ServerFacts, connect: Connect): Promise<Databases> {
  // SELECT of a missing database would make Flotilla create it.
  if (facts.isFlotilla) {
    const names = await connect.keyspaces();
    return {
      numbers: sorted([0, ...names.filter(isDatabase).map(Number)]),
      named: names.filter((name) => !isDatabase(name)),
      denial: undefined,
    };
  }
  const { count, denial } = await countDatabases(link);
  return { numbers: sorted([...Array(count).keys(), ...facts.keys.keys()]), named: [], denial };
}

/** Records that the list may be incomplete, if it is. */
export function noteDenial({ omissions }: Job, { denial }: Databases): void {
  if (denial !== undefined) omissions.hold("databases", "unchecked", {}, denial);
}

async function countDatabases(link: RedisLink): Promise<{ count: number; denial?: string }> {
  // Kvrocks and some proxies accept any number, and stay in their only database.
  if ((await link.call("SELECT", `${NO_DATABASE}`)) === "OK") return { count: 1 };
  for (let first = 1; ; first += SELECTS_PER_PIPELINE) {
    link.send(Array.from({ length: SELECTS_PER_PIPELINE }, (_, at) => ["SELECT", `${first + at}`]));
    const replies = [];
    while (replies.length < SELECTS_PER_PIPELINE) replies.push(await link.receive());
    const error = replies.find((reply) => reply instanceof ErrorReply);
    if (error === undefined) continue;
    const count = first + replies.indexOf(error);
    if (NO_FURTHER_DATABASE.test(error.text)) return { count };
    if (!/^(ERR|NOPERM) /.test(error.text)) accepted(link, "SELECT", error);
    return {
      count,
      denial: `whether ${link.name} has keys in database ${count} or above: ${shorten(error.text)}`,
    };
  }
}

function sorted(numbers: readonly number[]): number[] {
  return [...new Set(numbers)].sort((a, b) => a - b);
}
