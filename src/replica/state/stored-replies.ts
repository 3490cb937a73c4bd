import type { ShardId } from "../../../protocol/ids.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { EngineKeys } from "./engine-keys.ts";

/**
 * The long replies of a shard's sessions. They are stored in the shard's key range, so snapshots include
 * them.
 */
export class StoredReplies {
  readonly #shard: ShardId;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;

  constructor(shard: ShardId, keys: EngineKeys, buffer: ApplyBuffer) {
    this.#shard = shard;
    this.#keys = keys;
    this.#buffer = buffer;
  }

  put(session: number, sequence: number, reply: Uint8Array): void {
    this.#buffer.put(this.#keys.ofReply(this.#shard, session, sequence), reply);
  }

  /** Borrowed until the next call into the engine. */
  get(session: number, sequence: number): Uint8Array | undefined {
    return this.#buffer.reader().getEntry(this.#keys.ofReply(this.#shard, session, sequence))?.value;
  }

  delete(session: number, sequence: number): void {
    this.#buffer.delete(this.#keys.ofReply(this.#shard, session, sequence));
  }
}
