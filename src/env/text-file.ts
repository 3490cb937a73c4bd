/** Reads the text files that users supply: configuration, passwords, tokens, secrets and PEM. */
import { closeSync, openSync, readSync } from "node:fs";
import { decodeText } from "../lib/text-encoding.ts";
import { FileError } from "./env.ts";
import { attempt } from "./file-errors.ts";

const FILE_MIB_MAX = 16;
const CHUNK_BYTES = 16 * 1024;

/**
 * Returns the text of a file in UTF-8 or UTF-16, without byte order marks and with `\n` line endings. Throws
 * `FileError`.
 */
export function readTextFile(path: string): string {
  return decodeText(readSmallFile(path));
}

/** Reads in chunks, because a pipe or a device does not report its size. Throws `FileError`. */
export function readSmallFile(path: string): Buffer {
  return attempt(`cannot read ${path}`, () => {
    const descriptor = openSync(path, "r");
    try {
      const chunks: Buffer[] = [];
      const chunk = Buffer.alloc(CHUNK_BYTES);
      for (let total = 0; total <= FILE_MIB_MAX * 2 ** 20; ) {
        const length = readSync(descriptor, chunk);
        if (length === 0) return Buffer.concat(chunks);
        chunks.push(Buffer.from(chunk.subarray(0, length)));
        total += length;
      }
      throw new FileError("EFBIG", `the file is larger than ${FILE_MIB_MAX} MiB`);
    } finally {
      closeSync(descriptor);
    }
  });
}
