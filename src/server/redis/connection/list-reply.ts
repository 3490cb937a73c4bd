import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import type { ListItems } from "../../../redis/reply.ts";

/** Limits of what is written in one slice. */
const SLICE_ITEMS = 1000;
const SLICE_BYTES = 256 * 1024;

/** A reply that is written in slices, as the client reads it. */
export interface LongReply {
  /** Released when the reply is complete. */
  readonly reservedBytes: number;
  /** Whether a single slice writes the whole reply. */
  readonly isShort: boolean;
  /** Writes the next part. Returns whether the reply is complete. */
  write(writer: RespWriter): boolean;
  /** Called if the rest of the reply will not be written. */
  cancel?(): void;
}

/**
 * The reply to a command on many keys. A long one is written in slices, between which other clients are
 * served.
 */
export class ListReply implements LongReply {
  readonly #items: ListItems;
  readonly reservedBytes: number;
  /** The next item; -1: the header. */
  #next = -1;

  constructor(items: ListItems, reservedBytes: number) {
    this.#items = items;
    this.reservedBytes = reservedBytes;
  }

  get isShort(): boolean {
    return this.#items.length <= SLICE_ITEMS && this.reservedBytes <= SLICE_BYTES;
  }

  write(writer: RespWriter): boolean {
    const items = this.#items;
    if (this.#next < 0) {
      writer.arrayHeader(items.length);
      this.#next = 0;
    }
    const end = Math.min(items.length, this.#next + SLICE_ITEMS);
    for (let bytes = 0; this.#next < end && bytes < SLICE_BYTES; this.#next++) {
      const item = items.at(this.#next);
      if (item === undefined) {
        writer.nullBulk();
      } else {
        writer.bulk(item);
        bytes += item.length;
      }
    }
    return this.#next === items.length;
  }
}
