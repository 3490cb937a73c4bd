/**
 * Checks a whole RDB file before an import writes anything. A checksum at the end would otherwise reveal
 * damage only after it was stored.
 */
import { nameOfBytes } from "../../lib/bytes.ts";
import { viewOf } from "./byte-source.ts";
import { CHECKSUM_BYTES } from "./crc64.ts";
import { AOF_ADVICE } from "./file-header.ts";
import { RdbFileReader } from "./file-reader.ts";
import { checksumOfFile, type FileSource, type ReadableFile } from "./file-source.ts";
import { largestElement, openValue } from "./found-value.ts";
import { malformed, RdbError } from "./value.ts";

const FIRST_VERSION_WITH_CHECKSUM = 5;
const SLICE_BYTES = 256 * 1024;
/** A primary ends a transfer with 40 random digits, and `redis-cli --rdb -` passes them on. */
const TRANSFER_MARK = /^[0-9a-f]{40}$/;

/**
 * Yields the bytes of each slice; the usual check reads the file twice. Throws `RdbError` with the cause and,
 * where it is known, the offset.
 */
export function* checkFile(file: ReadableFile): Generator<number, void> {
  const size = file.size();
  const { source, header } = yield* walk(file, false);
  const end = source.offset;
  let stored = 0n;
  if (header.version >= FIRST_VERSION_WITH_CHECKSUM) {
    if (source.remaining < CHECKSUM_BYTES) {
      malformed(
        `the file is truncated: it has ${size} bytes, and the checksum at offset ${end} is incomplete`,
      );
    }
    stored = viewOf(source.bytes(CHECKSUM_BYTES)).getBigUint64(0, true);
  }
  expectEnd(source);
  if (stored !== 0n && (yield* checksumOfFile(file, end)) === stored) return;
  // Decoding is the only check of a file that was saved with `rdbchecksum no`. It may also locate what the
  // checksum has detected.
  yield* walk(file, true);
  if (stored !== 0n) {
    malformed(
      `the file is damaged: its content does not match the checksum at offset ${end}; copy or save it again`,
    );
  }
}

function* walk(file: ReadableFile, decodes: boolean): Generator<number, RdbFileReader> {
  const reader = new RdbFileReader(file);
  let reported = 0;
  for (let record = reader.next(); record !== undefined; record = reader.next()) {
    try {
      if (decodes && record.kind === "key") largestElement(openValue(record.value));
    } catch (error) {
      throw reader.located(error);
    }
    if (reader.source.offset - reported < SLICE_BYTES) continue;
    yield reader.source.offset - reported;
    reported = reader.source.offset;
  }
  yield reader.source.offset - reported;
  return reader;
}

function expectEnd(source: FileSource): void {
  const { offset, remaining } = source;
  const rest = nameOfBytes(source.bytes(Math.min(remaining, 64)));
  if (remaining === 0 || TRANSFER_MARK.test(rest)) return;
  if (/^(\*\d+|#TS:\d+)\r\n/.test(rest)) {
    throw new RdbError(
      "unsupported",
      `the file is an append-only file (AOF): commands follow its snapshot at offset ${offset}; ${AOF_ADVICE}`,
    );
  }
  malformed(`the file is damaged: its end marker is followed by ${remaining} more bytes at offset ${offset}`);
}
