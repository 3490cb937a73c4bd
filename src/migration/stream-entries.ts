import type { CommandArgument } from "../client/bytes.ts";
import { formatId, parseId, type StreamId } from "../data/stream/id.ts";
import type { RdbEntry } from "../redis/rdb/value.ts";
import type { Job } from "./job.ts";
import { retrying } from "./retries.ts";

/** Runs the commands that read a collection. */
export type CommandSender = { commandBytes<Reply>(command: readonly CommandArgument[]): Promise<Reply> };

const PAGE_BYTES = 1024 * 1024;
const PAGE_ELEMENTS_MAX = 1000;

/** How many elements to read at a time from a collection of this size. */
export function pageLength(bytes: number, length: number): number {
  return Math.max(1, Math.min(PAGE_ELEMENTS_MAX, Math.floor((PAGE_BYTES * length) / Math.max(1, bytes))));
}

/** Reads the entries of a stream up to `lastId`, `count` at a time. */
export async function* streamEntries(
  job: Job,
  client: CommandSender,
  key: Uint8Array,
  lastId: StreamId,
  count: number,
): AsyncGenerator<RdbEntry[], void> {
  const end = formatId(lastId);
  for (let start = "-"; start !== `(${end}`; ) {
    job.signal.throwIfAborted();
    const page = await retrying(job, () =>
      client.commandBytes<[Uint8Array, Uint8Array[]][]>(["XRANGE", key, start, end, "COUNT", count]),
    );
    if (page.length === 0) return;
    const entries = page.map(([id, fields]) => ({ id: parseId(id)!, fields }));
    start = `(${formatId(entries.at(-1)!.id)}`;
    yield entries;
  }
}
