import { ByteWriter } from "../../../protocol/cbor.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";
import { Slab } from "../../lib/slab.ts";
import { EntryReader } from "../state/entry-codec.ts";

/** The maximum number of unused writers to keep. All groups of a node may need a writer at the same time. */
const SPARE_MAX = 2 * SHARDS_MAX;

/**
 * The buffers in which log entries are built and read. All groups of a node share them, so an idle group
 * needs none.
 */
export class EntryBuffers {
  /** One reader serves all groups, because a node applies only one entry at a time. */
  readonly reader = new EntryReader();
  readonly #slab: Slab;
  readonly #spare: ByteWriter[] = [];

  /** `slabBytes` is the size of the shared buffers into which `copy` packs entries. */
  constructor(slabBytes: number) {
    this.#slab = new Slab(slabBytes);
  }

  /** An empty writer. Return it with `giveBack`. */
  lend(): ByteWriter {
    return this.#spare.pop() ?? new ByteWriter();
  }

  giveBack(writer: ByteWriter): void {
    writer.reset();
    if (this.#spare.length < SPARE_MAX) this.#spare.push(writer);
  }

  /** An immutable copy, owned by the caller. */
  copy(bytes: Uint8Array): Uint8Array {
    return this.#slab.copy(bytes);
  }
}
