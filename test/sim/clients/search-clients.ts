/**
 * Writers change the hashes of a search index, and readers compare their searches with a plain model. Each
 * write gives a key a new version, from which all its fields follow. A search must find each key in a version
 * that the key may have had at some moment of the search, and may omit only a key for which such a version
 * does not match. The index is created, dropped and created again meanwhile. Aggregations are checked
 * in the same way.
 */
import type { IndexMemory } from "../../../src/memory/memory-shares.ts";
import { recordOf } from "../../support/search/search-client.ts";
import type { CollectionClientOptions } from "./collection-options.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, RedisLoops } from "./redis-loops.ts";
import type { Reply } from "./redis-replies.ts";
import { AGGREGATIONS, type Aggregation, labelOf } from "./search-aggregations.ts";

type Options = Pick<CollectionClientOptions, "random" | "networkOf" | "spansShards" | "observe">;
type Words = readonly string[];

const WRITERS = 3;
const KEYS_PER_WRITER = 16;
const TIMEOUT_MS_MAX = 2500;
/** The version of a missing key. */
const MISSING = -1;
const WORDS = ["roses", "running", "rose", "lily", "runs"];
const SCHEMA = "SCHEMA version NUMERIC color TAG title TEXT label TAG SORTABLE".split(" ");

const fieldsOf = (version: number) => ({
  version: String(version),
  color: `c${version % 3}`,
  title: `${WORDS[version % 5]} number${version} ${WORDS[(version >> 1) % 5]}`,
  label: labelOf(version),
});

const QUERIES: Readonly<Record<string, (version: number) => boolean>> = {
  "*": () => true,
  "@color:{c0|c2}": (version) => version % 3 !== 1,
  "-@color:{c0} @version:[20 +inf]": (version) => version % 3 !== 0 && version >= 20,
  run: (version) => /run/.test(fieldsOf(version).title),
  "ros* lily": (version) => /ros.*lily|lily.*ros/.test(fieldsOf(version).title),
};

/** With the first limit nothing fits, with the second only a part, and the third has small segments. */
export function indexMemoryOf(seed: number): IndexMemory {
  const bytesMax = [1, 24, 48, 4096][seed % 4]! * 1024;
  return { ownBytes: bytesMax, bytesMax };
}

export class SearchClients {
  readonly counts = { searches: 0, searchHits: 0, aggregations: 0 };
  readonly #options: Options;
  readonly #loops: RedisLoops;
  readonly #prefix: string;
  /** For each key, the versions that it may have now, and those of writes that may still take effect. */
  readonly #keys = new Map<string, { current: Set<number>; readonly unknown: Set<number> }>();
  /** The possible versions of each key, for each search in progress. */
  readonly #windows = new Set<ReadonlyMap<string, Set<number>>>();
  #versions = 0;
  #isStopped = false;

  constructor(options: Options) {
    this.#options = options;
    this.#loops = new RedisLoops(options.random, 0);
    this.#prefix = options.spansShards ? "a-search:" : "a-search:{s}";
    for (let number = 0; number < WRITERS * KEYS_PER_WRITER; number++)
      this.#keys.set(this.#prefix + number, { current: new Set([MISSING]), unknown: new Set() });
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(): void {
    const networkOf = (host: string) => ({ ...this.#options.networkOf(host), timeoutMsMax: TIMEOUT_MS_MAX });
    const isOver = () => this.#isStopped;
    for (let writer = 0; writer < WRITERS; writer++)
      void this.#loops.repeat(networkOf(`author${writer}`), isOver, (each) => this.#write(each, writer));
    for (const host of ["searcher0", "searcher1"])
      void this.#loops.repeat(networkOf(host), isOver, async (connection) => {
        const { random } = this.#options;
        if (random.below(60) === 0) await changeIndex(connection, ["FT.DROPINDEX", "index"]);
        else if (random.below(2) === 0) await this.#search(connection);
        else await this.#aggregate(connection, AGGREGATIONS[random.below(AGGREGATIONS.length)]!);
      });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a client that searches and aggregates through one of `nodes` until all of that succeeds. */
  readAll(nodes: readonly string[]): void {
    let isRead = false;
    void this.#loops.repeat(
      { ...this.#options.networkOf("searcher-final"), nodes },
      () => isRead,
      async (connection) => {
        if (!(await this.#search(connection))) return;
        for (const each of AGGREGATIONS) if (!(await this.#aggregate(connection, each))) return;
        isRead = true;
      },
    );
  }

  async #write(connection: RedisConnection, writer: number): Promise<void> {
    const { random, observe } = this.#options;
    const first = random.below(KEYS_PER_WRITER - 3);
    const keys = Array.from(
      { length: 1 + random.below(4) },
      (_, at) => this.#prefix + (writer * KEYS_PER_WRITER + first + at),
    );
    const changes = keys.map((key) => ({ key, ...this.#drawChange(key) }));
    for (const { key, versions } of changes)
      for (const set of [this.#keys.get(key)!.current, ...[...this.#windows].map((each) => each.get(key)!)])
        for (const version of versions) set.add(version);
    const commands = changes.flatMap((change) => change.commands);
    const { outcome } = await exchange(connection, [["MULTI"], ...commands, ["EXEC"]]);
    observe(`${connection.name}: ${commands.map((words) => words.slice(0, 4).join(" "))}: ${outcome}`);
    for (const { key, versions } of changes) {
      const state = this.#keys.get(key)!;
      if (outcome === "committed") state.current = new Set(versions);
      else if (outcome === "unknown") for (const version of versions) state.unknown.add(version);
    }
    const expiring = changes.find(({ versions }) => versions.length > 1);
    if (outcome !== "committed" || expiring === undefined) return;
    // Once a read has missed the key, no search may find it, although it may not be deleted yet.
    await connection.pause(random.below(60));
    const { reply } = await exchange(connection, [["EXISTS", expiring.key]]);
    if (reply === "0") this.#keys.get(expiring.key)!.current = new Set([MISSING]);
  }

  #drawChange(key: string): { commands: readonly Words[]; versions: readonly number[] } {
    const kind = this.#options.random.below(10);
    if (kind === 0) return { commands: [["DEL", key]], versions: [MISSING] };
    const version = this.#versions++;
    const write = ["HSET", key, ...Object.entries(fieldsOf(version)).flat()];
    if (kind === 1) return { commands: [write, ["PEXPIRE", key, "20"]], versions: [version, MISSING] };
    return { commands: [write, ["PERSIST", key]], versions: [version] };
  }

  async #search(connection: RedisConnection): Promise<boolean> {
    const [query, matches] = this.#drawQuery();
    const options = "SORTBY version DESC LIMIT 0 100".split(" ");
    const { reply, window } = await this.#read(connection, "FT.SEARCH", query, options);
    if (reply === undefined) return false;
    const problem = problemOf(reply, window, matches);
    if (problem !== undefined)
      throw new Error(`the search for ${query} ${problem}: ${JSON.stringify(reply)}`);
    this.counts.searches++;
    this.counts.searchHits += Number(reply[0]);
    return true;
  }

  async #aggregate(connection: RedisConnection, { steps, passes, problemOf }: Aggregation): Promise<boolean> {
    const [query, matches] = this.#drawQuery();
    const { reply, window } = await this.#read(
      connection,
      "FT.AGGREGATE",
      query,
      `WITHCOUNT ${steps}`.split(" "),
    );
    if (reply === undefined) return false;
    const isMatch = (version: number) =>
      version !== MISSING && matches(version) && (passes?.(version) ?? true);
    const keys = [...window.values()].map((versions) =>
      [...versions].map((version) => (isMatch(version) ? version : undefined)),
    );
    const problem = problemOf(Number(reply[0]), reply.slice(1).map(recordOf), keys);
    if (problem !== undefined)
      throw new Error(`the aggregation ${query} ${steps} ${problem}: ${JSON.stringify(reply)}`);
    this.counts.aggregations++;
    return true;
  }

  #drawQuery(): readonly [query: string, matches: (version: number) => boolean] {
    return Object.entries(QUERIES)[this.#options.random.below(Object.keys(QUERIES).length)]!;
  }

  /** Returns the reply unless the command has failed, and the possible versions of each key meanwhile. */
  async #read(connection: RedisConnection, name: string, query: string, options: Words) {
    const window = new Map(
      [...this.#keys].map(([key, { current, unknown }]) => [key, new Set([...current, ...unknown])]),
    );
    this.#windows.add(window);
    const { outcome, reply } = await exchange(connection, [
      [name, "index", query, ...options, "DIALECT", "2"],
    ])
      .catch(async (error: Error) => {
        if (!error.message.includes("no such index")) throw error;
        await changeIndex(connection, ["FT.CREATE", "index", "PREFIX", "1", "a-search:", ...SCHEMA]);
        return { outcome: "aborted", reply: "" };
      })
      .finally(() => this.#windows.delete(window));
    this.#options.observe(`${connection.name}: ${name} ${query}: ${outcome}`);
    return { window, reply: outcome === "committed" ? (reply as readonly Reply[]) : undefined };
  }
}

/** The other client may have made the same change. */
async function changeIndex(connection: RedisConnection, command: Words): Promise<void> {
  await exchange(connection, [command]).catch((error: Error) => {
    if (!/^(Index already exists|Unknown Index name)$/.test(error.message)) throw error;
  });
}

function problemOf(
  [total, ...items]: readonly Reply[],
  window: ReadonlyMap<string, ReadonlySet<number>>,
  matches: (version: number) => boolean,
): string | undefined {
  const found = new Set<string>();
  let previous = Number.POSITIVE_INFINITY;
  for (let at = 0; at < items.length; at += 2) {
    const [key, fields] = [items[at] as string, items[at + 1] as readonly string[]];
    const version = Number(fields[1]);
    if (!window.get(key)?.has(version)) return `has found ${key} in none of [${[...window.get(key)!]}]`;
    if (String(fields) !== String(Object.entries(fieldsOf(version)))) return `has mixed versions of ${key}`;
    if (!matches(version)) return `has found ${key}, which does not match`;
    if (found.has(key) || version >= previous) return `has repeated ${key}, or has it out of order`;
    found.add(key);
    previous = version;
  }
  if (Number(total) !== found.size) return "has a wrong total";
  for (const [key, versions] of window)
    if (!found.has(key) && [...versions].every((version) => version !== MISSING && matches(version)))
      return `has missed ${key}, which had one of the versions [${[...versions]}]`;
  return undefined;
}
