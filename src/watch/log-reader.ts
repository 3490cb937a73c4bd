import type { FeedPosition } from "../../protocol/client/feed-messages.ts";
import { decodeLoggedRecords, type LoggedRecord } from "../../protocol/log/logged-record.ts";
import { FeedReader } from "./feed-reader.ts";
import type { FeedSource } from "./feed-source.ts";
import type { TokenContent } from "./token.ts";

export interface LogPage {
  readonly history: string;
  /** Where the page began. Its records concern these shards. */
  readonly from: FeedPosition;
  /** Where the shards of `from` continue: two positions after a split. */
  readonly next: readonly FeedPosition[];
  /** The shards have no later record with a log time up to this one. */
  readonly completeMs: number;
  /** A very large transaction continues in the next page, as a record with the same revision. */
  readonly records: readonly LoggedRecord[];
}

/** An archive is complete only up to the last page. */
const WAIT_MS = 1000;

/**
 * The committed mutations of all keyspaces after `start`, whose history may be empty. Each group yields a
 * page at least once a second, and a parent yields its pages before its child. Ends when `signal` aborts.
 * Throws COMPACTED instead of leaving a gap.
 */
export async function* readLog(
  source: FeedSource,
  start: TokenContent,
  signal: AbortSignal,
): AsyncGenerator<LogPage, void> {
  const reader = new FeedReader(
    { ...source, waitMs: Math.min(source.waitMs, WAIT_MS), wantsProgress: true },
    { filter: undefined, shard: undefined },
    start,
    false,
  );
  const close = (): void => reader.close();
  signal.addEventListener("abort", close);
  if (signal.aborted) close();
  try {
    for await (const delivery of reader.pages()) {
      if (delivery === undefined) continue;
      const { history, next, completeMs, body } = delivery.page;
      const from = reader.positions[delivery.at]!;
      const child = { ...next, shards: { first: next.shards.end, end: from.shards.end } };
      const positions = next.shards.end < from.shards.end ? [next, child] : [next];
      yield { history, from, next: positions, completeMs, records: decodeLoggedRecords(body) };
    }
  } finally {
    signal.removeEventListener("abort", close);
  }
}
