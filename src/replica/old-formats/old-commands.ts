/**
 * Decodes the log commands of feature levels 1 and 2 (`docs/internals/formats/raft-log.md`). A write is a
 * type byte and a CBOR array: three numbers of the session stamp, the write's own fields, and optionally a
 * keyspace.
 */

import { CborReader } from "../../../protocol/cbor.ts";
import { type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import type { SessionStamp } from "../../../protocol/messages.ts";

export type OldCommand = OldWrite | { readonly kind: "openSession" };

export type OldWrite = Fields & { readonly stamp: SessionStamp; readonly keyspace: KeyspaceId | undefined };

type Fields =
  | {
      readonly kind: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly condition: (typeof CONDITIONS)[number];
      readonly expiry: OldExpiry;
      readonly answersOld: boolean;
    }
  | { readonly kind: "delete"; readonly key: Uint8Array }
  | { readonly kind: "increment"; readonly key: Uint8Array; readonly delta: bigint }
  | {
      readonly kind: "compareAndSet";
      readonly key: Uint8Array;
      readonly expected: Uint8Array | undefined;
      readonly value: Uint8Array | undefined;
    }
  | { readonly kind: "batch"; readonly changes: readonly Change[] }
  | {
      readonly kind: "expire";
      readonly key: Uint8Array;
      readonly expiry: OldExpiry;
      /**
       * Bits from the lowest on: only if there is no deadline, only if there is one, only later, only
       * earlier.
       */
      readonly conditions: number;
      readonly answersOld: boolean;
    }
  | { readonly kind: "clear" }
  /** The results of Redis commands, which the leader has executed. */
  | {
      readonly kind: "results";
      /**
       * How many earlier commands of the entry the leader expected replicas to skip, for example as retries.
       * A replica that counts another number ignores the results.
       */
      readonly skipped: number;
      /** Whether all keys of the keyspace are deleted first. */
      readonly clears: boolean;
      readonly changes: readonly Change[];
      readonly reply: Uint8Array;
    };

export interface OldExpiry {
  readonly kind: (typeof EXPIRIES)[number];
  readonly ms: number;
}

interface Change {
  readonly key: Uint8Array;
  /** `undefined` deletes the key. */
  readonly value: Uint8Array | undefined;
  readonly deadline: number;
}

const CONDITIONS = ["always", "ifAbsent", "ifPresent"] as const;
const EXPIRIES = ["clear", "keep", "after", "at"] as const;
const OPEN_SESSION = 6;
const REQUIREMENT = 10;
const STAMP_ITEMS = 3;

/** By type byte: the number of a write's own fields, and their decoder. */
const WRITES: Readonly<Record<number, readonly [items: number, decode: (reader: CborReader) => Fields]>> = {
  1: [3, (reader) => ({ ...putOf(reader), expiry: { kind: "clear", ms: 0 }, answersOld: false })],
  2: [1, (reader) => ({ kind: "delete", key: reader.bytes() })],
  3: [2, (reader) => ({ kind: "increment", key: reader.bytes(), delta: reader.int() })],
  4: [
    3,
    (reader) => ({
      kind: "compareAndSet",
      key: reader.bytes(),
      expected: reader.bytesOrNil(),
      value: reader.bytesOrNil(),
    }),
  ],
  5: [
    1,
    (reader) => ({
      kind: "batch",
      changes: rowsOf(reader, 2, () => ({ key: reader.bytes(), value: reader.bytes(), deadline: 0 })),
    }),
  ],
  7: [6, (reader) => ({ ...putOf(reader), expiry: expiryOf(reader), answersOld: reader.bool() })],
  8: [
    5,
    (reader) => ({
      kind: "expire",
      key: reader.bytes(),
      expiry: expiryOf(reader),
      conditions: reader.uint(),
      answersOld: reader.bool(),
    }),
  ],
  11: [1, clearOf],
  12: [5, resultsOf],
};

/** Byte strings are views of `bytes`. Throws `ProtocolError` if a command is malformed. */
export function* decodeOldCommands(bytes: Uint8Array): Generator<OldCommand> {
  const reader = new CborReader(bytes);
  while (reader.remaining > 0) {
    const type = reader.uint();
    if (type === REQUIREMENT) rowsOf(reader, 2, () => [reader.uint(), reader.text()]);
    else if (type === OPEN_SESSION) {
      rowsOf(reader, 1, () => reader.uint());
      yield { kind: "openSession" };
    } else yield writeOf(reader, type);
  }
}

function writeOf(reader: CborReader, type: number): OldWrite {
  const [items, decode] = WRITES[type] ?? reader.refuse(`type ${type} after an old command`);
  const more = reader.arrayHeader() - STAMP_ITEMS - items;
  if (more !== 0 && more !== 1 && more !== 3) reader.refuse(`an old command with ${more} further items`);
  const stamp = { session: reader.uint(), sequence: reader.uint(), acknowledgedBelow: reader.uint() };
  const fields = decode(reader);
  const keyspace = more === 0 ? undefined : keyspaceId(reader.uint());
  // The consistency level and the context of a leaderless write have no effect in a Raft group.
  if (more === 3) {
    if (!reader.takeNil()) reader.uint();
    reader.bytesOrNil();
  }
  return { ...fields, stamp, keyspace };
}

function putOf(reader: CborReader): Omit<Extract<Fields, { kind: "put" }>, "expiry" | "answersOld"> {
  return {
    kind: "put",
    key: reader.bytes(),
    value: reader.bytes(),
    condition: CONDITIONS[reader.uint()] ?? reader.refuse("an unknown condition"),
  };
}

function expiryOf(reader: CborReader): OldExpiry {
  return { kind: EXPIRIES[reader.uint()] ?? reader.refuse("an unknown kind of deadline"), ms: reader.uint() };
}

function clearOf(reader: CborReader): Fields {
  // The command names its shard, which is the only one of the group.
  reader.uint();
  return { kind: "clear" };
}

function resultsOf(reader: CborReader): Fields {
  const skipped = reader.uint();
  const clears = reader.bool();
  const changes = rowsOf(reader, 3, () => ({
    key: reader.bytes(),
    value: reader.bytesOrNil(),
    deadline: reader.uint(),
  }));
  const reply = reader.bytes();
  // Keyspace events follow. Their subscribers have disconnected since.
  rowsOf(reader, 2, () => [reader.bytes(), reader.text()]);
  return { kind: "results", skipped, clears, changes, reply };
}

/** Reads a flat array of rows, each of which has `width` items. */
function rowsOf<Row>(reader: CborReader, width: number, read: () => Row): Row[] {
  const rows: Row[] = [];
  for (let left = reader.arrayHeader(); left > 0; left -= width) rows.push(read());
  return rows;
}
