import type { KeyValue } from "../../protocol/messages.ts";
import { entriesReply, type Reply } from "./reply.ts";

/** Entries of a page. */
const PAGE_ENTRIES = 1000;

/**
 * The reply to `scan`, in pages. A page is fetched once the one before it was shown, so a scan of any length
 * needs the memory of one page, and a slow reader slows the scan down. `limit`: the number of entries to show
 * at most. `noticeIfEmpty` accompanies a scan without entries.
 */
export async function scanReply(
  scan: AsyncGenerator<KeyValue, void>,
  limit: number,
  keysOnly: boolean,
  noticeIfEmpty?: string,
): Promise<Reply> {
  const first = await scan.next();
  const reply = await page(scan, first, limit, keysOnly);
  return first.done === true ? { ...reply, notice: noticeIfEmpty } : reply;
}

/** `ahead`: the first entry of the page. */
async function page(
  scan: AsyncGenerator<KeyValue, void>,
  ahead: IteratorResult<KeyValue, void>,
  limit: number,
  keysOnly: boolean,
): Promise<Reply> {
  const entries: KeyValue[] = [];
  let next = ahead;
  while (!next.done && entries.length < Math.min(limit, PAGE_ENTRIES)) {
    entries.push(next.value);
    next = await scan.next();
  }
  if (next.done === true || entries.length === limit) {
    await scan.return();
    return entriesReply(entries, keysOnly, next.done ? undefined : next.value.key);
  }
  const { text, raw, json } = entriesReply(entries, keysOnly, next.value.key);
  const from = next;
  return {
    ok: true,
    text,
    json,
    ...(raw === undefined ? {} : { raw }),
    next: () => page(scan, from, limit - entries.length, keysOnly),
  };
}
