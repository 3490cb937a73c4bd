import type { FileHandle } from "../../../env/env.ts";
import { writeTemporary } from "../redis/temporary-file.ts";

export interface Received {
  readonly bytes: Uint8Array;
  /** The wall-clock time at which the bytes arrived. */
  readonly receivedMs: number;
}

interface Piece {
  readonly file: FileHandle;
  readonly start: number;
  end: number;
  readonly receivedMs: number;
}

const FILE_BYTES = 64 * 1024 * 1024;
const PIECE_BYTES = 64 * 1024;
/** All bytes of a piece have arrived within this time after its first one. */
export const PIECE_MS = 20;

/**
 * A queue of bytes in temporary files. A primary disconnects a replica for which it must buffer too much, so
 * the import receives the stream at full speed however far the copy lags.
 */
export class Spool {
  readonly #openFile: () => FileHandle;
  readonly #fileBytes: number;
  /** In the order of their arrival. */
  readonly #pieces: Piece[] = [];
  #last: Piece | undefined;

  constructor(openFile: () => FileHandle, fileBytes = FILE_BYTES) {
    this.#fileBytes = fileBytes;
    this.#openFile = openFile;
  }

  /** When the oldest bytes arrived; `undefined`: there are none. */
  get oldestMs(): number | undefined {
    return this.#pieces[0]?.receivedMs;
  }

  add({ bytes, receivedMs }: Received): void {
    let last = this.#last;
    const isTaken = this.#pieces.length === 0;
    if (last === undefined || last.end >= this.#fileBytes) {
      if (last !== undefined && isTaken) last.file.close();
      last = { file: this.#openFile(), start: 0, end: 0, receivedMs };
    } else if (isTaken || last.end - last.start >= PIECE_BYTES || receivedMs - last.receivedMs >= PIECE_MS)
      last = { file: last.file, start: last.end, end: last.end, receivedMs };
    if (last !== this.#last) this.#pieces.push(last);
    this.#last = last;
    writeTemporary(last.file, bytes, last.end);
    last.end += bytes.length;
  }

  take(): Received | undefined {
    const piece = this.#pieces.shift();
    if (piece === undefined) return undefined;
    const bytes = new Uint8Array(piece.end - piece.start);
    piece.file.read(bytes, 0, bytes.length, piece.start);
    if (piece.end >= this.#fileBytes && piece !== this.#last) piece.file.close();
    return { bytes, receivedMs: piece.receivedMs };
  }

  close(): void {
    if (this.#last !== undefined) this.#pieces.push(this.#last);
    for (const file of new Set(this.#pieces.splice(0).map((piece) => piece.file))) file.close();
    this.#last = undefined;
  }
}
