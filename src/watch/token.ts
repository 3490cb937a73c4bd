/**
 * A token is one position for each group, and their history: `0.64-812-3.0-5f3a9c01d2e4`. The first number is
 * the first shard, and each position is a number of shards, a log index and an offset. The history comes
 * last, so a truncated token is invalid.
 */
import type { FeedPosition } from "../../protocol/client/feed-messages.ts";
import { SHARDS_MAX } from "../../protocol/limits.ts";
import { shardRange, widthOf } from "../../protocol/shard-range.ts";

export interface TokenContent {
  readonly history: string;
  /** Ascending and adjacent. */
  readonly positions: readonly FeedPosition[];
}

const FIRST_SHARD = /^\d{1,4}$/;
const POSITION = /^([1-9]\d{0,3})-(\d{1,15})-(\d{1,15})$/;
const HISTORY = /^[0-9a-z]{1,12}-[\w-]{12}$/;

export function encodeToken({ history, positions }: TokenContent): string {
  return `${positions[0]!.shards.first}.${positions.map(positionText).join(".")}.${history}`;
}

/**
 * Makes the tokens that differ from `content` only in the position `at`. Their cost does not depend on the
 * number of groups.
 */
export function tokenMaker(content: TokenContent, at: number): (index: number, offset: number) => string {
  const { history, positions } = content;
  const before = [positions[0]!.shards.first, ...positions.slice(0, at).map(positionText)].join(".");
  const after = [...positions.slice(at + 1).map(positionText), history].join(".");
  const width = widthOf(positions[at]!.shards);
  return (index, offset) => `${before}.${width}-${index}-${offset}.${after}`;
}

/** `undefined`: the text is no token. */
export function decodeToken(token: string): TokenContent | undefined {
  const [firstShard = "", ...parts] = token.trim().split(".", SHARDS_MAX + 3);
  const history = parts.pop() ?? "";
  if (!FIRST_SHARD.test(firstShard) || !HISTORY.test(history) || parts.length === 0) return undefined;
  const positions: FeedPosition[] = [];
  let first = Number(firstShard);
  for (const part of parts) {
    const [, width, index, offset] = POSITION.exec(part) ?? [];
    const end = first + Number(width);
    if (!(end <= SHARDS_MAX)) return undefined;
    positions.push({ shards: shardRange(first, end), index: Number(index), offset: Number(offset) });
    first = end;
  }
  return { history, positions };
}

function positionText({ shards, index, offset }: FeedPosition): string {
  return `${widthOf(shards)}-${index}-${offset}`;
}
