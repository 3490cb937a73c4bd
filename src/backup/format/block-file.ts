/**
 * The data files of a backup: compressed blocks and a checksum. `docs/internals/formats/backup.md` describes
 * the bytes.
 */

import xxhash from "xxhash-wasm";
import { LARGE_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import { assert } from "../../lib/assert.ts";
import { compareBytes, utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { zstdCompress, zstdDecompress } from "../../lib/zstd.ts";
import { type BackupStore, damaged, type FileSink, writeFile } from "../store/store.ts";
import { type FileSummary, hexOf } from "./manifest.ts";

const MAGIC = utf8("FLOTBAK1");
const LENGTH_BYTES = 4;
const CHECKSUM_BYTES = 8;
/** A block ends with the item that fills it, and each item has come in a log entry or a response. */
const BLOCK_BYTES_MAX = LARGE_FRAME_BYTES_MAX + 16 * 1024 * 1024;

type Blocks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
type Hashers = Awaited<ReturnType<typeof xxhash>>;

/** One instance for all backups: creating one takes longer than verifying a small backup. */
let hashers: Promise<Hashers> | undefined;

/** The files of one backup. */
export class BlockFiles {
  readonly store: BackupStore;
  readonly backupId: string;

  constructor(store: BackupStore, backupId: string) {
    this.store = store;
    this.backupId = backupId;
  }

  /** Writes a file durably, or leaves none. */
  write(name: string, blocks: Blocks): Promise<FileSummary> {
    return writeFile(this.store, name, false, (sink) => this.#fill(sink, name, blocks));
  }

  /**
   * Like `write`, for a file that another process may write too. `check` throws if this one must not; see
   * `writeFile`.
   */
  writeIf(name: string, blocks: readonly Uint8Array[], check: () => Promise<void>): Promise<FileSummary> {
    return writeFile(this.store, name, true, async (sink) => {
      await check();
      return this.#fill(sink, name, blocks);
    });
  }

  /**
   * Yields the decoded blocks, and returns the checksum. Some damage shows only after the last block, so
   * verify a backup before using it. `onBytes` receives the sizes of the stored pieces. Throws `JobError`.
   */
  async *read<T>(
    { name, checksum: expected }: { readonly name: string; readonly checksum?: string },
    decode: (block: Uint8Array) => T,
    onBytes?: (bytes: number) => void,
  ): AsyncGenerator<T, string> {
    const refuse = (finding: string): never => {
      throw damaged(this.store, name, finding);
    };
    const hasher = await this.#hasherFor(name);
    await using input = new Input((await this.store.read(name)) ?? refuse("is missing"));
    const take = async (length: number): Promise<Buffer> => {
      const bytes = (await input.take(length)) ?? refuse("is cut short");
      onBytes?.(length);
      return bytes;
    };
    const hashed = async (length: number): Promise<Buffer> => {
      const bytes = await take(length);
      hasher.update(bytes);
      return bytes;
    };
    if (compareBytes(await hashed(MAGIC.length), MAGIC) !== 0) refuse("is not a file of a backup");
    for (let number = 0; ; number++) {
      const length = (await hashed(LENGTH_BYTES)).readUInt32BE();
      if (length === 0) break;
      const block =
        length > BLOCK_BYTES_MAX ? undefined : zstdDecompress(await hashed(length), BLOCK_BYTES_MAX);
      yield (block && decodeOrUndefined(decode, block)) ?? refuse(`has an invalid block ${number}`);
    }
    const found = hexOf(hasher.digest());
    const stored = (await take(CHECKSUM_BYTES)).toString("hex");
    if (found !== stored || found !== (expected ?? stored))
      refuse(`has the checksum ${found}, expected ${found === stored ? expected : stored}`);
    if ((await input.take(1)) !== undefined) refuse("has bytes after its end");
    return found;
  }

  async #fill(sink: Pick<FileSink, "write">, name: string, blocks: Blocks): Promise<FileSummary> {
    const hasher = await this.#hasherFor(name);
    let bytes = CHECKSUM_BYTES;
    const append = (piece: Uint8Array): Promise<void> => {
      hasher.update(piece);
      bytes += piece.length;
      return sink.write(piece);
    };
    await append(MAGIC);
    for await (const block of blocks) {
      assert(block.length <= BLOCK_BYTES_MAX, `no program could read a block of ${block.length} bytes`);
      await append(withLength(zstdCompress(block)));
    }
    await append(new Uint8Array(LENGTH_BYTES));
    const checksum = hexOf(hasher.digest());
    await sink.write(Buffer.from(checksum, "hex"));
    return { name, bytes, checksum };
  }

  /** The seed binds a file to its name and its backup. */
  async #hasherFor(name: string): Promise<ReturnType<Hashers["create64"]>> {
    hashers ??= xxhash();
    return (await hashers).create64(xxh64(utf8(`${this.backupId}/${name}`)));
  }
}

function withLength(frame: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(LENGTH_BYTES + frame.length);
  bytes.set(frame, bytes.writeUInt32BE(frame.length));
  return bytes;
}

function decodeOrUndefined<T>(decode: (block: Uint8Array) => T, block: Uint8Array): T | undefined {
  try {
    return decode(block);
  } catch {
    return undefined;
  }
}

/** Cuts pieces of any size into the lengths that the caller asks for. */
class Input {
  readonly #pieces: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);

  constructor(pieces: AsyncIterable<Uint8Array>) {
    this.#pieces = pieces[Symbol.asyncIterator]();
  }

  /** `undefined`: the input ends earlier. */
  async take(length: number): Promise<Buffer | undefined> {
    const parts: Uint8Array[] = [];
    let missing = length;
    while (this.#rest.length < missing) {
      parts.push(this.#rest);
      missing -= this.#rest.length;
      const { done, value } = await this.#pieces.next();
      if (done) return undefined;
      this.#rest = value;
    }
    const last = Buffer.from(this.#rest.buffer, this.#rest.byteOffset, missing);
    this.#rest = this.#rest.subarray(missing);
    return parts.length === 0 ? last : Buffer.concat([...parts, last]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pieces.return?.();
  }
}
