/**
 * Writes the items of a source into a running cluster. Strings and small collections are pipelined. A large
 * collection is built under another name and then renamed, so every key appears whole, and an import that was
 * interrupted can simply run again.
 */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import { Client } from "../../client/cluster-client.ts";
import { equalBytes, fromUtf8 } from "../../lib/bytes.ts";
import { CHUNK_CODECS } from "../../redis/rdb/chunk-codecs.ts";
import { encodePayload, resultOf } from "../../redis/rdb/dump-payload.ts";
import { decodeHead } from "../../redis/rdb/time-series-head.ts";
import { HEADER_ITERATOR, headerIn, isChunked, RDB_TYPE } from "../../redis/rdb/value.ts";
import { field } from "../export/read-stream.ts";
import { askerOf, describeIndex } from "../index-info.ts";
import { type IndexItem, type Item, type KeyItem, Refusal, type Value } from "../items.ts";
import { checkpoints, type Job } from "../job.ts";
import { isRejection, retrying } from "../retries.ts";
import { type Chunk, checkedSize, chunksOf, typeOfPayload, unpack } from "../values.ts";
import { createIndex } from "./create-index.ts";
import { type Destination, Destinations } from "./destinations.ts";
import type { ImportTally } from "./import-tally.ts";
import { checkKeptKey } from "./kept-keys.ts";
import { reportFlaws, writeInChunks } from "./large-collection.ts";
import { AllFieldsExpired, withLiveFields } from "./live-fields.ts";
import { isKept, type WriteSettings } from "./small-writes.ts";
import type { ItemPage } from "./source.ts";
import { ImportQueue } from "./write-queue.ts";

export interface ImportOptions {
  /** Receives the keys of the default keyspace, and those for which the source names none. */
  readonly keyspace: string;
  readonly replaces: boolean;
  readonly isDryRun: boolean;
  /** Reports each existing key that is kept, and differs from that of the source. */
  readonly comparesExisting?: boolean;
  /** Precedes each key of the source. */
  readonly keyPrefix?: Uint8Array | undefined;
  /** Whether the values come from a cluster of Flotilla, so that no element is too large. */
  readonly isWithinLimits?: boolean;
}

/** A node serves no other request during a RESTORE, so larger payloads are written in chunks. */
const PAYLOAD_BYTES_MAX = 256 * 1024;
const ITEMS_PER_CHECKPOINT = 256;

/** `tally` is also valid after a failure. */
export async function importItems(
  job: Job,
  client: Client,
  itemPages: Iterable<ItemPage> | AsyncIterable<ItemPage>,
  options: ImportOptions,
  tally: ImportTally,
): Promise<void> {
  await new Importer(job, client, options, tally).run(itemPages);
}

class Importer {
  readonly #job: Job;
  readonly #client: Client;
  readonly #options: ImportOptions;
  readonly #tally: ImportTally;
  readonly #settings: WriteSettings;
  readonly #destinations: Destinations;
  readonly #queue: ImportQueue;
  readonly #checkpoint: () => Promise<void> | undefined;

  constructor(job: Job, client: Client, options: ImportOptions, tally: ImportTally) {
    this.#job = job;
    this.#client = client;
    this.#options = options;
    this.#tally = tally;
    this.#settings = {
      ...options,
      job,
      done: ({ name }, { item, type }, isWritten) => tally.count(name, item, type, isWritten),
      check: (destination, write, earlier) =>
        options.comparesExisting ? checkKeptKey(job, destination, write, earlier) : undefined,
      failed: ({ name }, { item }, error) => job.omissions.addError({ ...item, keyspace: name }, error),
    };
    this.#destinations = new Destinations(job, client, options.isDryRun);
    this.#queue = new ImportQueue(this.#settings);
    this.#checkpoint = checkpoints(job);
  }

  async run(itemPages: Iterable<ItemPage> | AsyncIterable<ItemPage>): Promise<void> {
    await this.#destinations.require(this.#options.keyspace);
    let count = 0;
    try {
      for await (const itemPage of itemPages) {
        for (const item of itemPage) {
          const taken = this.#take(item);
          if (taken !== undefined) await taken;
          if (++count % ITEMS_PER_CHECKPOINT === 0) await this.#checkpoint();
        }
        await this.#checkpoint();
      }
      await this.#queue.flush();
    } finally {
      await this.#queue.abandon();
    }
  }

  get #limits(): StepLimits {
    return Client.runnerOf(this.#client).limits;
  }

  #take(item: Item): Promise<unknown> | undefined {
    const { keyPrefix } = this.#options;
    if (this.#isExcluded(item)) return void this.#tally.excluded++;
    switch (item.kind) {
      case "key":
        return this.#takeKey(keyPrefix ? { ...item, key: Buffer.concat([keyPrefix, item.key]) } : item);
      case "keyspace":
        return this.#destinations.open(item.name, item.options).then((found) => {
          if (typeof found === "string") this.#job.omissions.add("keyspaces", { keyspace: item.name }, found);
        });
      case "library":
        return this.#loadLibrary(item.code);
      case "index":
        return this.#createIndex(item);
      case "refused":
        this.#job.omissions.add(item.omission ?? "skipped", item, item.reason);
        return undefined;
    }
  }

  /** `#excludes` checks the type of a payload or of parts, which is known only later. */
  #isExcluded(item: Item): boolean {
    const { exclusions } = this.#job;
    if (exclusions === undefined || (item.kind !== "key" && item.kind !== "refused")) return false;
    if (item.key !== undefined && exclusions.hasName(item.key)) return true;
    return exclusions.hasType(item.kind === "key" ? item.value.type : item.type);
  }

  /** Counts the key if its type is excluded. */
  #excludes(type: string): boolean {
    const isExcluded = this.#job.exclusions?.hasType(type) === true;
    if (isExcluded) this.#tally.excluded++;
    return isExcluded;
  }

  #keyspaceOf({ keyspace = DEFAULT_KEYSPACE }: KeyItem | IndexItem): string {
    return keyspace === DEFAULT_KEYSPACE ? this.#options.keyspace : keyspace;
  }

  #takeKey(item: KeyItem): Promise<unknown> | undefined {
    const { key, expiresAtMs } = item;
    // Redis has deadlines of 63 bits. The nodes shorten those of PEXPIREAT in the same way.
    if (expiresAtMs !== undefined && expiresAtMs > Number.MAX_SAFE_INTEGER)
      return this.#takeKey({ ...item, expiresAtMs: Number.MAX_SAFE_INTEGER });
    const keyspace = this.#keyspaceOf(item);
    const destination = this.#destinations.known(keyspace);
    if (destination === undefined) return this.#destinations.open(keyspace).then(() => this.#takeKey(item));
    if (expiresAtMs !== undefined && expiresAtMs <= this.#job.env.clock.wallMs()) {
      this.#tally.expired++;
      return undefined;
    }
    this.#tally.repeats.note(keyspace, item);
    const refuse = (error: unknown): undefined =>
      void this.#job.omissions.addError({ ...item, keyspace }, error);
    try {
      if (typeof destination === "string") throw new Refusal(destination);
      if (key.length > KEY_BYTES_MAX)
        throw new Refusal(`the key has ${key.length} bytes, and the limit is ${KEY_BYTES_MAX}`);
      let { value } = item;
      if (value.type === "payload" && value.payload[0] === RDB_TYPE.string) value = unpack(value);
      if (value.type !== "string") return this.#takeCollection(destination, item, value).catch(refuse);
      if (this.#excludes("string")) return undefined;
      checkedSize(value.bytes, "the value", destination.conflicts === undefined ? this.#limits : undefined);
      if (item.siblings !== undefined && destination.conflicts !== "siblings")
        throw new Refusal("the key has concurrent values, but the keyspace does not keep siblings");
      return this.#queue.add(destination, { item, type: "string", value: value.bytes });
    } catch (error) {
      return refuse(error);
    }
  }

  async #takeCollection(destination: Destination, item: KeyItem, value: Value): Promise<void> {
    if (value.type === "payload" && this.#excludes(typeOfPayload(value))) return;
    if (destination.conflicts !== undefined) throw new Refusal("a leaderless keyspace holds only strings");
    const isPrefixed = this.#options.keyPrefix !== undefined;
    // The header of a time series tells whether it loses rules.
    if (
      value.type === "payload" &&
      value.payload.length <= PAYLOAD_BYTES_MAX &&
      !(isPrefixed && typeOfPayload(value) === "timeseries")
    )
      return this.#queue.add(destination, { item, type: typeOfPayload(value), value });
    const parts = withLiveFields(value, this.#job.env.clock.wallMs());
    const chunks = chunksOf({ type: "parts", parts }, this.#limits);
    try {
      const first = (await chunks.next()).value as Chunk;
      if (this.#excludes(first.type)) return;
      if (
        isPrefixed &&
        first.type === "timeseries" &&
        decodeHead(headerIn(first.elements[0])).rules.length > 0
      )
        this.#job.omissions.add(
          "altered",
          { ...item, keyspace: destination.name },
          "--key-prefix drops its compaction rules",
        );
      const payload =
        first.isLast && first.bytes <= VALUE_BYTES_MAX && declaredBytesOf(first) <= PAYLOAD_BYTES_MAX
          ? resultOf(encodePayload(first, 11))
          : undefined;
      // A single element of the largest size does not fit into the argument of RESTORE.
      if (payload === undefined || payload.length > VALUE_BYTES_MAX)
        return await this.#takeLarge(destination, item, first, chunks);
      if (first.type === "stream") reportFlaws(this.#job, item.key, first.state());
      await this.#queue.add(destination, { item, type: first.type, value: { type: "payload", payload } });
    } catch (error) {
      if (!(error instanceof AllFieldsExpired)) throw error;
      this.#tally.expired++;
    } finally {
      await chunks.return();
    }
  }

  async #takeLarge(
    destination: Destination,
    item: KeyItem,
    first: Chunk,
    rest: AsyncIterable<Chunk>,
  ): Promise<void> {
    const { replaces, isDryRun, isWithinLimits, comparesExisting } = this.#options;
    await this.#queue.flush();
    let isWritten = !(await isKept(this.#settings, destination, item.key));
    if (!isWritten && comparesExisting) {
      const value = { type: "parts", parts: joined(first, rest) } as const;
      await checkKeptKey(this.#job, destination, { item, type: first.type, value });
    }
    // A dry run reads the elements to find those that are too large.
    if (isWritten && isDryRun && !isWithinLimits) for await (const _ of rest) await this.#checkpoint();
    if (isWritten && !isDryRun)
      isWritten = await writeInChunks(this.#job, destination.client!, item, joined(first, rest), replaces);
    this.#tally.count(destination.name, item, first.type, isWritten);
  }

  async #createIndex(index: IndexItem): Promise<void> {
    const keyspace = this.#keyspaceOf(index);
    const refuse = (reason: string): void =>
      this.#job.omissions.add("indexes", { keyspace, isPart: true }, reason);
    if (this.#options.keyPrefix !== undefined)
      return refuse(`${describeIndex(index.name)}: --key-prefix renames the keys that it covers`);
    const destination = await this.#destinations.open(keyspace);
    if (typeof destination === "string") return refuse(destination);
    const ask = destination.client && askerOf(this.#job, destination.client);
    const outcome = await createIndex(ask, index, this.#options.isDryRun, refuse);
    if (outcome !== undefined) this.#tally.indexes[outcome]++;
  }

  async #loadLibrary(code: Uint8Array): Promise<void> {
    const { replaces, isDryRun } = this.#options;
    const { omissions } = this.#job;
    const name = /name=(\w+)/i.exec(fromUtf8(code))?.[1] ?? "";
    const run = <Reply>(...args: (string | Uint8Array)[]): Promise<Reply> =>
      retrying(this.#job, () => this.#client.commandBytes<Reply>(["FUNCTION", ...args]));
    try {
      const isLoaded =
        !isDryRun &&
        (await run("LOAD", ...(replaces ? ["REPLACE"] : []), code).then(
          () => true,
          (error) => {
            if (isRejection(error) && /^ERR Library .* already exists/.test(error.message)) return false;
            throw error;
          },
        ));
      const kept =
        isLoaded || replaces
          ? []
          : await run<Map<Uint8Array, unknown>[]>("LIST", "LIBRARYNAME", name, "WITHCODE");
      this.#tally.libraries[kept.length === 0 && (isLoaded || isDryRun) ? "written" : "existing"]++;
      if (kept.length > 0 && !kept.some((library) => equalBytes(field(library, "library_code"), code)))
        omissions.add("existing", {}, `the existing function library ${name} has other code`);
    } catch (error) {
      if (!isRejection(error)) throw error;
      omissions.add("skipped", {}, `a function library: ${error.message}`);
    }
  }
}

/** The chunks of a filter or sketch leave out runs of zeros, but its payload has them. */
function declaredBytesOf(chunk: Chunk): number {
  if (!isChunked(chunk) || chunk.elements[0]?.iterator !== HEADER_ITERATOR) return 0;
  return CHUNK_CODECS[chunk.type].declaredBytes(chunk.elements[0].data);
}

async function* joined(first: Chunk, rest: AsyncIterable<Chunk>): AsyncGenerator<Chunk, void> {
  yield first;
  yield* rest;
}
