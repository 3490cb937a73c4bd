/**
 * The start of an RDB file, and the opcodes that follow it. Any other byte in the place of an opcode is the
 * `RDB_TYPE` of a key.
 */
import { nameOfBytes } from "../../lib/bytes.ts";
import type { ByteSource } from "./byte-source.ts";
import { RdbError } from "./value.ts";

export const OPCODE = {
  /** Redis 8.12 does not evict the next key. No data follows. */
  noEviction: 241,
  /** In Valkey, this announces a migration of hash slots. */
  moduleMetadata: 243,
  slotSizes: 244,
  library: 245,
  /** The release candidates of Redis 7.0. */
  earlyFunction: 246,
  moduleData: 247,
  idleSeconds: 248,
  frequency: 249,
  property: 250,
  databaseSizes: 251,
  deadlineMs: 252,
  deadlineSeconds: 253,
  database: 254,
  end: 255,
} as const;

const HEADER_BYTES = 9;
const SNIFFED_BYTES = 512;

export const AOF_ADVICE = "start Redis with it, run SAVE, and import the dump.rdb that Redis writes";

const OTHER_FILES: readonly (readonly [start: RegExp, cause: string])[] = [
  [/^$/, "the file is empty"],
  [/^(REDIS|VALKEY)\d*$/, "the file is truncated: it ends within the header"],
  [/^#TS:\d+\r?\n/, `the file is an append-only file (AOF) with timestamps; ${AOF_ADVICE}`],
  [
    /^(\xef\xbb\xbf)?\s*(\*\d+\r?\n|(SELECT|DEL|H?M?SET(EX|NX)?|(S|Z|X|GEO)ADD|[LR]PUSH|(FT|JSON)\.\w+) )/i,
    "the file holds Redis commands, as an append-only file (AOF) does; send them to a node with redis-cli -p <port> --pipe < <file>",
  ],
  [/^file \S+ seq \d+/, `the file is the manifest of an append-only file (AOF); ${AOF_ADVICE}`],
  [/^VCS[^ -~]/, "Valkey has compressed the whole file; set its rdbcompression to yes, and save it again"],
  [/^.\x8b/s, "the file is compressed with gzip; decompress it first"],
  [/^\(\xb5\/\xfd/, "the file is compressed with zstd; decompress it first"],
  [/^\xfd7zXZ/, "the file is compressed with xz; decompress it first"],
  [/^BZh\d/, "the file is compressed with bzip2; decompress it first"],
  [/^PK[^ -~]{2}/, "the file is a ZIP archive; extract the RDB file first"],
  [/^.{257}ustar/s, "the file is a tar archive; extract the RDB file first"],
  [
    /^(\xff\xfeR\0E\0|\xef\xbb\xbfREDIS)/,
    "the file was converted to text, as by > in PowerShell; copy the original as a binary file",
  ],
  [/^(\xef\xbb\xbf)?\s*[{["]/, "the file looks like JSON, not like RDB; choose another format"],
  [/^\s*</, "the file looks like HTML or XML, such as the error page of a download"],
];

export interface RdbHeader {
  readonly isValkey: boolean;
  readonly version: number;
}

/** Throws an `RdbError` that says what else the file is. */
export function readHeader(source: ByteSource): RdbHeader {
  const length = Math.min(SNIFFED_BYTES, source.remaining);
  const start = nameOfBytes(source.range(0, length).bytes(length));
  const match = /^(?:REDIS(\d{4})|VALKEY(\d{3}))/.exec(start);
  if (match === null) {
    const cause = OTHER_FILES.find(([pattern]) => pattern.test(start))?.[1];
    throw new RdbError(
      "unsupported",
      cause ?? "the file is not an RDB file: it does not begin with REDIS or VALKEY",
    );
  }
  source.skip(HEADER_BYTES);
  return { isValkey: match[1] === undefined, version: Number(match[1] ?? match[2]) };
}
