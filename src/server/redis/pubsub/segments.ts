/** What a node tells another one about the keys of its replicas. `protocol/README.md` specifies the bytes. */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { decodeShard } from "../../../../protocol/client/request-fields.ts";
import { keyspaceId } from "../../../../protocol/ids.ts";
import { type ShardRange, shardRange } from "../../../../protocol/shard-range.ts";
import type { KeyEvent } from "../../../data/key-events.ts";

/**
 * All wanted events of a group after the revision `from`, up to and including `to`. Both are 0 for events
 * without a revision.
 */
export interface Segment {
  readonly shards: ShardRange;
  readonly from: number;
  to: number;
  /** See `GroupProgress`. */
  readonly ageMs: number;
  readonly events: KeyEvent[];
}

/** An event as clients see it. `database`: the name of the keyspace, "0" for the default one. */
export interface NamedEvent extends Pick<KeyEvent, "key" | "name" | "revision" | "shard"> {
  readonly database: string;
}

/** The events that a reader wants. */
export interface Wish {
  readonly isOnlyExpiry: boolean;
  /** The letters of `notify-keyspace-events` for the events that cost extra work: `m` and `n`. */
  readonly extras: string;
}

const SEGMENT_ITEMS = 6;

export function isWanted({ isOnlyExpiry, extras }: Wish, { name }: KeyEvent): boolean {
  if (isOnlyExpiry) return name === "expired";
  return name === "new" ? extras.includes("n") : name !== "keymiss" || extras.includes("m");
}

export function encodeSegments(segments: readonly Segment[], wish: Wish): Uint8Array {
  const writer = new ByteWriter(256);
  for (const { shards, from, to, ageMs, events } of segments) {
    writer.arrayHeader(SEGMENT_ITEMS);
    writer.uint(shards.first);
    writer.uint(shards.end);
    writer.uint(from);
    writer.uint(to);
    if (Number.isFinite(ageMs)) writer.uint(Math.ceil(ageMs));
    else writer.nil();
    writer.beginArray();
    for (const event of events) {
      if (!isWanted(wish, event)) continue;
      writer.uint(event.shard);
      writer.uint(event.revision - from);
      writer.uint(event.keyspace ?? 0);
      writer.bytes(event.key);
      writer.text(event.name);
    }
    writer.endArray();
  }
  return writer.view();
}

/** The keys are views of `bytes`. */
export function decodeSegments(bytes: Uint8Array): Segment[] {
  const reader = new CborReader(bytes);
  const segments: Segment[] = [];
  while (reader.remaining > 0) {
    if (reader.arrayHeader() !== SEGMENT_ITEMS) reader.refuse("a malformed segment of key events");
    const shards = shardRange(reader.uint(), reader.uint());
    const from = reader.uint();
    const to = reader.uint();
    const ageMs = reader.takeNil() ? Number.POSITIVE_INFINITY : reader.uint();
    const events: KeyEvent[] = [];
    reader.arrayHeader();
    while (!reader.atBreak()) {
      const shard = decodeShard(reader);
      const revision = from + reader.uint();
      const number = reader.uint();
      const keyspace = number === 0 ? undefined : keyspaceId(number);
      events.push({ shard, revision, keyspace, key: reader.bytes(), name: reader.text(), isOwn: false });
    }
    segments.push({ shards, from, to, ageMs, events });
  }
  return segments;
}
