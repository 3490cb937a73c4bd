/**
 * Reads the records of an RDB file of Redis 6.2 to 8 or Valkey 9 in order. Its memory does not grow with the
 * file or with a value.
 */
import { LIBRARY_BYTES_MAX } from "../../../protocol/client/function-libraries.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { ENDS_EARLY, readUnsigned, viewOf } from "./byte-source.ts";
import { OPCODE, type RdbHeader, readHeader } from "./file-header.ts";
import { FileSource, type ReadableFile } from "./file-source.ts";
import { type FoundValue, findValue, MODULE_METADATA } from "./found-value.ts";
import { readModuleId } from "./module-codec.ts";
import { RdbInput } from "./primitives.ts";
import { isNewerType, malformed, RdbError } from "./value.ts";
import { skipModuleData, unknownType } from "./value-skipper.ts";

export type RdbRecord =
  | RdbKey
  | { readonly kind: "library"; readonly code: Uint8Array }
  /** Something that Flotilla cannot store, and the key to which it belongs, if any. */
  | {
      readonly kind: "refusal";
      readonly cause: string;
      readonly database?: number;
      readonly key?: Uint8Array;
    };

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
const PROPERTY_BYTES_MAX = 64;

const AOF_BASE =
  "the file is the base of an append-only file (AOF), and lacks the later changes in the .incr.aof files";
const SLOT_IMPORT =
  "the node was receiving hash slots when it saved the file, so their keys may be incomplete";

export class RdbFileReader {
  readonly header: RdbHeader;
  readonly source: FileSource;
  readonly #input: RdbInput;
  #database = 0;
  #deadlineMs: number | undefined;
  #recordStart = 0;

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
      case OPCODE.property: {
        const [name, value] = [this.#shortText(), this.#shortText()];
        return name === "aof-base" && value === "1" ? { kind: "refusal", cause: AOF_BASE } : undefined;
      }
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
        return {
          kind: "refusal",
          cause: `the file has data of the module type ${name}, which is not supported`,
        };
      }
      case OPCODE.moduleMetadata:
        return this.header.isValkey ? this.#readSlotImport() : this.#readKeyWithMetadata();
      default:
        return this.#readKey(opcode);
    }
  }

  #readKey(type: number): RdbRecord {
    // The byte may also be a newer opcode, which no key follows.
    if (isNewerType(type, this.header.isValkey)) throw unknownType(type);
    const database = this.#database;
    const deadlineMs = this.#deadlineMs;
    this.#deadlineMs = undefined;
    const key = this.#string(KEY_BYTES_MAX);
    const value = findValue(this.#input, type, this.header.isValkey);
    if (typeof key === "number") {
      return {
        kind: "refusal",
        database,
        cause: `a key has ${key} bytes, and the limit is ${KEY_BYTES_MAX}`,
      };
    }
    return typeof value === "string"
      ? { kind: "refusal", database, key, cause: value }
      : { kind: "key", database, key, deadlineMs, value };
  }

  #readKeyWithMetadata(): RdbRecord {
    for (let classes = this.#input.count(); classes > 0; classes--) {
      this.source.skip(4);
      skipModuleData(this.#input);
    }
    const record = this.#readKey(this.source.byte());
    if (record.kind !== "key") return record;
    const { database, key } = record;
    return { kind: "refusal", database, key, cause: MODULE_METADATA };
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
