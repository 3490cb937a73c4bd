/** Reads a collection: at once with DUMP, or in pages if it is large. */

import {
  type ChunkedType,
  type CollectionType,
  isChunkedType,
  KEY_TYPE_ROWS,
} from "../../../protocol/key-types.ts";
import type { CommandArgument } from "../../client/bytes.ts";
import type { Client } from "../../client/cluster-client.ts";
import { bytesOf, decodeLayout, type Layout } from "../../data/bloom/layout.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { parseDouble } from "../../redis/arguments.ts";
import { NOT_FOUND } from "../../redis/commands/chunks.ts";
import type { RdbField } from "../../redis/rdb/value.ts";
import { type Collection, Refusal, type Value } from "../items.ts";
import type { Job } from "../job.ts";
import { isRejection, retrying } from "../retries.ts";
import { type CommandSender, pageLength } from "../stream-entries.ts";
import { unpack } from "../values.ts";
import { isReply, NO_STREAM, streamParts, withActiveTimes } from "./read-stream.ts";
import { SeenMembers } from "./seen-members.ts";

type Page = Collection & { readonly elements: readonly unknown[] };
/** Throws an error reply. */
export type Run = <Reply>(...command: CommandArgument[]) => Promise<Reply>;

/** A larger collection is read in pages, when its consumer gets to it. */
export const DUMPED_BYTES_MAX = 4 * 1024 * 1024;

const SCAN_COMMANDS = { set: "SSCAN", hash: "HSCAN", zset: "ZSCAN" } as const;
/** The replies of HPEXPIRETIME that are not times. */
const NO_FIELD = -2;
const NO_DEADLINE = -1;
const REPLACED_FILTER = "the filter was replaced while it was read";

/** A key was deleted while its pages were read. */
export class Vanished extends Error {
  override readonly name = "Vanished";
}

/** `bytes`: its approximate size. `undefined`: the key no longer exists. */
export async function readCollection(
  job: Job,
  client: Client,
  key: Uint8Array,
  type: CollectionType,
  bytes: number,
): Promise<Value | undefined> {
  const inPages = (): Value => ({
    type: "parts",
    parts: {
      [Symbol.asyncIterator]: () => pagesOf(job, client, key, type, bytes),
    },
  });
  if (bytes > DUMPED_BYTES_MAX) return inPages();
  let payload: Uint8Array | null;
  try {
    payload = await retrying(job, () => client.commandBytes<Uint8Array | null>(["DUMP", key]));
  } catch (error) {
    // DUMP may be forbidden, or the collection may have grown beyond its limit.
    if (isRejection(error)) return inPages();
    throw error;
  }
  if (payload === null) return undefined;
  const dumped = { type: "payload", payload } as const;
  const value = unpack(dumped);
  if (value.type === "stream") return withActiveTimes(job, client, key, value);
  return value.type === "string" ? value : dumped;
}

/**
 * Clients may change the key between any two requests. The parts are still a valid value, or the iteration
 * throws. But a list whose indexes shift may lose or repeat elements, so the caller must notice such changes.
 */
export async function* pagesOf(
  job: Job,
  client: CommandSender,
  key: Uint8Array,
  type: CollectionType,
  bytes: number,
): AsyncGenerator<Collection, void> {
  const run: Run = (...command) => {
    job.signal.throwIfAborted();
    return retrying(job, () => client.commandBytes(command));
  };
  const exists = async (): Promise<boolean> => (await run<number>("EXISTS", key)) === 1;
  try {
    if (type === "json") return yield await documentOf(run, key);
    if (type === "bloom") return yield* filterPages(run, key);
    if (isChunkedType(type)) return yield* chunkPages(run, key, type);
    const length = await run<number>(KEY_TYPE_ROWS[type].lengthCommand, key);
    const count = pageLength(bytes, length);
    if (type === "stream") yield* streamParts(job, client, key, count);
    else {
      let isEmpty = true;
      let pages = type === "list" ? listPages(run, key, length, count) : scanned(run, key, type, count);
      if (type === "hash")
        pages = withDeadlines(run, key, pages, (error) => {
          if (!isReply(error, "NOPERM")) throw error;
          const reason = "any deadlines of its fields are missing, because the user may not run HPEXPIRETIME";
          job.omissions.add("altered", { key }, reason);
        });
      for await (const page of pages) {
        isEmpty &&= page.elements.length === 0;
        yield page;
      }
      if (isEmpty && !KEY_TYPE_ROWS[type].survivesEmpty) throw new Vanished();
    }
  } catch (error) {
    if (isReply(error, "WRONGTYPE")) throw new Refusal("the key changed its type while it was read");
    throw isReply(error, NO_STREAM) || isReply(error, NOT_FOUND) ? new Vanished() : error;
  }
  if (!(await exists())) throw new Vanished();
}

async function documentOf(run: Run, key: Uint8Array): Promise<Page> {
  const text = await run<Uint8Array | null>("JSON.GET", key);
  if (text === null) throw new Vanished();
  return { type: "json", elements: [text] };
}

/** The chunks of two revisions need not form a valid value. */
async function* chunkPages(run: Run, key: Uint8Array, type: ChunkedType): AsyncGenerator<Page, void> {
  let first: number | undefined;
  for (let position = 0; ; ) {
    const [iterator, data, revision] = await run<[number, Uint8Array, number]>("SCANDUMP", key, position);
    first ??= revision;
    if (revision !== first) throw new Refusal("the key changed while it was read");
    if (iterator === 0) return;
    yield { type, elements: [{ iterator, data }] };
    position = iterator;
  }
}

/**
 * Leaves out the subfilters that are added meanwhile, because the header lacks them. The chunks of two
 * filters would together lose the items of both. A filter has no id, but it never changes a subfilter's size
 * or clears a bit. So its header and its first bits show whether it was replaced.
 */
async function* filterPages(run: Run, key: Uint8Array): AsyncGenerator<Page, void> {
  const next = (iterator: number) => run<[number, Uint8Array]>("BF.SCANDUMP", key, iterator);
  const [firstEnd, firstBits] = await next(1);
  let [iterator, data] = await next(0);
  const layout = decodeLayout(data)!;
  const last = 1 + bytesOf(layout);
  for (; iterator !== 0 && iterator <= last; [iterator, data] = await next(iterator))
    yield { type: "bloom", elements: [{ iterator, data }] };
  if (!mayGrowInto(layout, decodeLayout((await next(0))[1])!)) throw new Refusal(REPLACED_FILTER);
  if (firstEnd === 0) return;
  const start = firstEnd - firstBits.length;
  const [end, bits] = await next(start);
  if (end - bits.length !== start || firstBits.some((byte, at) => (byte & (bits[at] ?? 0)) !== byte))
    throw new Refusal(REPLACED_FILTER);
}

function mayGrowInto(earlier: Layout, later: Layout): boolean {
  return earlier.subfilters.every(({ bytes, hashes, items }, at) => {
    const other = later.subfilters[at];
    return other?.bytes === bytes && other.hashes === hashes && other.items >= items;
  });
}

async function* listPages(
  run: Run,
  key: Uint8Array,
  length: number,
  count: number,
): AsyncGenerator<Page, void> {
  for (let at = 0; at < length; at += count)
    yield { type: "list", elements: await run<Uint8Array[]>("LRANGE", key, at, at + count - 1) };
}

/** Yields each member once, with the value or score that it had when the scan first returned it. */
export async function* scanned(
  run: Run,
  key: Uint8Array,
  type: keyof typeof SCAN_COMMANDS,
  count: number,
): AsyncGenerator<Page, void> {
  const seen = new SeenMembers();
  let cursor = "0";
  do {
    const [next, items] = await run<[Uint8Array, Uint8Array[]]>(
      SCAN_COMMANDS[type],
      key,
      cursor,
      "COUNT",
      count,
    );
    cursor = fromUtf8(next);
    if (type === "set") {
      yield { type, elements: items.filter((member) => seen.add(member)) };
      continue;
    }
    const pairs = pairsOf(items).filter(([member]) => seen.add(member));
    if (type === "hash") yield { type, elements: pairs };
    else yield { type, elements: pairs.map(([member, score]) => ({ member, score: scoreOf(score) })) };
  } while (cursor !== "0");
}

/**
 * Adds the deadlines to the pages of a hash, and leaves out the fields that have expired or were deleted
 * since the scan. If HPEXPIRETIME fails and `excuse` returns, the remaining fields get no deadlines.
 */
export async function* withDeadlines(
  run: Run,
  key: Uint8Array,
  pages: AsyncIterable<Page>,
  excuse: (error: unknown) => void,
): AsyncGenerator<Page, void> {
  let isDenied = false;
  for await (const page of pages) {
    const fields = page.elements as readonly RdbField[];
    let times: number[] | undefined;
    try {
      if (!isDenied && fields.length > 0)
        times = await run("HPEXPIRETIME", key, "FIELDS", fields.length, ...fields.map(([name]) => name));
    } catch (error) {
      excuse(error);
      isDenied = true;
    }
    const elements = fields.flatMap(([name, value], at): RdbField[] => {
      const time = times?.[at] ?? NO_DEADLINE;
      if (time === NO_FIELD) return [];
      return [time === NO_DEADLINE ? [name, value] : [name, value, time]];
    });
    yield { type: "hash", elements, hasDeadlines: elements.some((field) => field.length === 3) };
  }
}

function scoreOf(text: Uint8Array): number {
  const score = parseDouble(text);
  if (score === undefined) throw new Refusal("a score is not a number");
  return score;
}

function pairsOf(items: readonly Uint8Array[]): [Uint8Array, Uint8Array][] {
  return Array.from({ length: items.length / 2 }, (_, at) => [items[2 * at]!, items[2 * at + 1]!]);
}
