/**
 * Reads the records of an RDB file of Redis 6.2 to 8 or Valkey 9 in order. Its memory does not grow with the
 * file or with a value, except that it holds the deadlines of one hash of KeyDB.
 */
import { LIBRARY_BYTES_MAX } from "../../../protocol/client/function-libraries.ts";
import { KEY_BYTES_MAX, LARGE_VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { ENDS_EARLY, readUnsigned, viewOf } from "./byte-source.ts";
import { OPCODE, type RdbHeader, readHeader } from "./file-header.ts";
import { FileSource, type ReadableFile } from "./file-source.ts";
import { type FoundValue, findValue, MODULE_METADATA, typeNameOf } from "./found-value.ts";
import { fieldDeadlineOf } from "./hash-reader.ts";
import { readModuleId } from "./module-codec.ts";
import { RdbInput } from "./primitives.ts";
import { isNewerType, malformed, RDB_TYPE, RdbError, TYPE_NAMES } from "./value.ts";
import { skipModuleData, unknownType } from "./value-skipper.ts";

export type RdbRecord = RdbKey | { readonly kind: "library"; readonly code: Uint8Array } | RdbRefusal;

/** Something that Flotilla cannot store, and the key to which it belongs, if any. */
export interface RdbRefusal {
  readonly kind: "refusal";
  readonly cause: string;
  readonly database?: number;
  readonly key?: Uint8Array;
  /** As TYPE names it. */
  readonly type?: string | undefined;
  /** `altered`: the key's own record came before, and lacks this part. */
  readonly omission?: "altered" | "indexes";
}

export interface RdbKey {
  readonly kind: "key";
  readonly database: number;
  readonly key: Uint8Array;
  /** Milliseconds since the Unix epoch. */
  readonly deadlineMs: number | undefined;
  readonly value: FoundValue;
}

/** The newest versions whose types are all known. Later files are read as long as they use no other type. */
const REDIS_VERSION_KNOWN = 14;
const VALKEY_VERSION_KNOWN = 80;
/** Earlier files with the type 22 come from Dragonfly, which encodes it in another way. */
const FIRST_VERSION_WITH_FIELD_DEADLINES = 12;
const PROPERTY_BYTES_MAX = 64;
/** After a collection, KeyDB writes these two properties for each member that expires. */
const EXPIRING_MEMBER = "keydb-subexpire-key";
const MEMBER_DEADLINE = "keydb-subexpire-when";

const AOF_BASE =
  "the file is the base of an append-only file (AOF), and lacks the later changes in the .incr.aof files";
const SLOT_IMPORT =
  "the node was receiving hash slots when it saved the file, so their keys may be incomplete";
const SEARCH_INDEXES = {
  kind: "refusal",
  cause: "the search indexes of an RDB file cannot be read; run FT.CREATE again",
  omission: "indexes",
} as const;

export class RdbFileReader {
  readonly header: RdbHeader;
  readonly source: FileSource;
  readonly #input: RdbInput;
  #database = 0;
  #deadlineMs: number | undefined;
  #recordStart = 0;
  /** The latest key, until a refusal has named it. */
  #latest: RdbKey | undefined;

  /** Throws `RdbError` if the file is not an RDB file. */
  constructor(file: ReadableFile) {
    this.source = new FileSource(file);
    this.header = readHeader(this.source);
    this.#input = new RdbInput(this.source, Number.POSITIVE_INFINITY);
  }

  /**
   * `undefined`: the records have ended, and the source is at the checksum. Throws `RdbError` with an offset.
   */
  next(): RdbRecord | undefined {
    try {
      for (;;) {
        this.#recordStart = this.source.offset;
        const opcode = this.source.byte();
        if (opcode === OPCODE.end) return undefined;
        const record = this.#read(opcode);
        if (record !== undefined) return record;
      }
    } catch (error) {
      throw this.located(error);
    }
  }

  /** Adds the offset of the latest record to an `RdbError`. */
  located(error: unknown): unknown {
    if (!(error instanceof RdbError)) return error;
    const { isValkey, version } = this.header;
    const record = `the record at offset ${this.#recordStart}`;
    const size = this.source.offset + this.source.remaining;
    if (error.message === ENDS_EARLY) {
      return new RdbError(
        "malformed",
        `the file is truncated or damaged: it has ${size} bytes, and ${record} is incomplete`,
      );
    }
    if (error.kind === "unsupported" && version > (isValkey ? VALKEY_VERSION_KNOWN : REDIS_VERSION_KNOWN)) {
      return new RdbError(
        "unsupported",
        `cannot read ${record}: ${error.message}, because RDB version ${version} is newer than this program; ` +
          "import from the running server instead, without --follow, which reads newer hashes such as those of HIMPORT, " +
          "and leaves out only the keys of other new types",
      );
    }
    if (error.kind === "unsupported") {
      return new RdbError(
        "unsupported",
        `cannot read ${record}: ${error.message}, so the file is damaged, or comes from a server with types of its own, ` +
          "such as Dragonfly or KeyDB; import from such a server while it runs, without --follow, which leaves out only the keys of those types",
      );
    }
    return new RdbError("malformed", `the file is damaged in ${record}: ${error.message}`);
  }

  #read(opcode: number): RdbRecord | undefined {
    const input = this.#input;
    const { source } = this;
    switch (opcode) {
      case OPCODE.database:
        this.#database = input.count();
        return undefined;
      case OPCODE.deadlineMs: {
        const time = viewOf(source.bytes(8));
        this.#deadlineMs = time.getInt32(4, true) * 2 ** 32 + time.getUint32(0, true);
        return undefined;
      }
      case OPCODE.deadlineSeconds:
        this.#deadlineMs = 1000 * readUnsigned(source, 4);
        return undefined;
      case OPCODE.frequency:
        source.byte();
        return undefined;
      case OPCODE.idleSeconds:
        return this.#skipCounts(1);
      case OPCODE.databaseSizes:
        return this.#skipCounts(2);
      case OPCODE.slotSizes:
        return this.#skipCounts(3);
      case OPCODE.property:
        return this.#readProperty();
      case OPCODE.library: {
        const code = this.#string(LIBRARY_BYTES_MAX);
        if (typeof code !== "number") return { kind: "library", code };
        return {
          kind: "refusal",
          cause: `a function library has ${code} bytes, and the limit is ${LIBRARY_BYTES_MAX}`,
        };
      }
      case OPCODE.earlyFunction:
        return malformed("functions of a release candidate of Redis 7.0 cannot be read");
      case OPCODE.moduleData: {
        const { name } = readModuleId(input);
        // The first item and its tag say whether the record precedes the keys.
        this.#skipCounts(2);
        // The search module and others save a count of 0 if they are not in use.
        if (!skipModuleData(input)) return undefined;
        if (name === "ft_index0") return SEARCH_INDEXES;
        return {
          kind: "refusal",
          cause: `the file has data of the module type ${name}, which is not supported`,
        };
      }
      case OPCODE.moduleMetadata:
        return this.header.isValkey ? this.#readSlotImport() : this.#readKeyWithMetadata();
      case OPCODE.noEviction:
        return this.header.isValkey ? this.#readKey(opcode) : undefined;
      default:
        return this.#readKey(opcode);
    }
  }

  #readProperty(): RdbRefusal | undefined {
    const [name, value] = [this.#shortText(), this.#shortText()];
    if (name === "aof-base" && value === "1") return { kind: "refusal", cause: AOF_BASE };
    // Dragonfly writes this for each of its indexes.
    if (name === "search-index") return SEARCH_INDEXES;
    if (name !== EXPIRING_MEMBER || this.#latest === undefined) return undefined;
    const refusal = refusalOf(this.#latest, "Flotilla cannot expire single members, so they would stay");
    this.#latest = undefined;
    return { ...refusal, omission: "altered" };
  }

  #readKey(type: number): RdbRecord {
    const { source, header } = this;
    const isForeign =
      type === RDB_TYPE.earlyHashWithDeadlines && header.version < FIRST_VERSION_WITH_FIELD_DEADLINES;
    // The byte may also be a newer opcode, which no key follows.
    if (isForeign || isNewerType(type, header.isValkey)) throw unknownType(type);
    const database = this.#database;
    const deadlineMs = this.#deadlineMs;
    this.#deadlineMs = undefined;
    this.#latest = undefined;
    const key = this.#string(KEY_BYTES_MAX);
    const start = source.offset;
    const found = findValue(this.#input, type, header.isValkey);
    if (typeof key === "number" || typeof found === "string") {
      const refusal = {
        kind: "refusal",
        database,
        type: typeNameOf(type, source.range(start, source.offset)),
      } as const;
      return typeof key === "number"
        ? { ...refusal, cause: `a key has ${key} bytes, and the limit is ${KEY_BYTES_MAX}` }
        : { ...refusal, key, cause: found as string };
    }
    const fieldDeadlines = TYPE_NAMES.get(type) === "hash" ? this.#readFieldDeadlines() : undefined;
    const value = fieldDeadlines === undefined ? found : { ...found, fieldDeadlines };
    this.#latest = { kind: "key", database, key, deadlineMs, value };
    return this.#latest;
  }

  #readFieldDeadlines(): Map<string, number> | undefined {
    let deadlines: Map<string, number> | undefined;
    while (this.#takesProperty(EXPIRING_MEMBER)) {
      const field = this.#string(LARGE_VALUE_BYTES_MAX);
      const time = this.#takesProperty(MEMBER_DEADLINE) ? this.#shortText() : undefined;
      if (typeof field === "number" || !/^\d+$/.test(time ?? ""))
        malformed("the deadline of a field is invalid");
      deadlines ??= new Map();
      deadlines.set(nameOfBytes(field), fieldDeadlineOf(Number(time)));
    }
    return deadlines;
  }

  /** If this property comes next, moves the source to its value. */
  #takesProperty(name: string): boolean {
    const start = this.source.offset;
    if (this.source.byte() === OPCODE.property && this.#shortText() === name) return true;
    this.source.offset = start;
    return false;
  }

  #readKeyWithMetadata(): RdbRecord {
    for (let classes = this.#input.count(); classes > 0; classes--) {
      this.source.skip(4);
      skipModuleData(this.#input);
    }
    let type = this.source.byte();
    if (type === OPCODE.noEviction) type = this.source.byte();
    const record = this.#readKey(type);
    return record.kind === "key" ? refusalOf(record, MODULE_METADATA) : record;
  }

  #readSlotImport(): RdbRecord {
    this.#input.skipString();
    this.#skipCounts(2 * this.#input.count());
    return { kind: "refusal", cause: SLOT_IMPORT };
  }

  #skipCounts(count: number): undefined {
    for (let i = 0; i < count; i++) this.#input.count();
  }

  #shortText(): string | undefined {
    const text = this.#string(PROPERTY_BYTES_MAX);
    return typeof text === "number" ? undefined : nameOfBytes(text);
  }

  /** A string, or only its length if that exceeds `bytesMax`. */
  #string(bytesMax: number): Uint8Array | number {
    const start = this.source.offset;
    const length = this.#input.skipString();
    if (length > bytesMax) return length;
    this.source.offset = start;
    return this.#input.string();
  }
}

function refusalOf({ database, key, value }: RdbKey, cause: string): RdbRefusal {
  const { type, body } = value;
  return {
    kind: "refusal",
    database,
    key,
    cause,
    type: typeNameOf(type, body.range(body.offset, body.offset + body.remaining)),
  };
}
