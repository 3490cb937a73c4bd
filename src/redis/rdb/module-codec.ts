/**
 * Reads and writes the values of Redis' modules. A value begins with an id, which has nine characters of six
 * bits for the name of its type, and ten bits for its encoding. Tagged items follow, and 0 ends them.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { isChunkedType, KEY_TYPE_ROWS, keyTypeNamed, type ModuleType } from "../../../protocol/key-types.ts";
import { normalizeJson } from "../../data/json/normalize.ts";
import { JsonError } from "../../data/json/text.ts";
import type { Work } from "../../data/work-meter.ts";
import { CHUNK_CODECS } from "./chunk-codecs.ts";
import { textOfCbor } from "./document-cbor.ts";
import { expectEncoding } from "./module-items.ts";
import { type RdbInput, writeString, writeUint64 } from "./primitives.ts";
import { MODULE_TAG, type RdbChunks, type RdbDocument, RdbError } from "./value.ts";

const NAME_CHARACTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/** Encoding 3 of a document is its text, which Redis and Valkey both read. */
const DOCUMENT_ENCODING = 3;

/** Both this function and the iteration of the elements throw `RdbError`. */
export function readModuleValue(input: RdbInput): RdbDocument | RdbChunks {
  const { name, encoding } = readModuleId(input);
  const type = keyTypeNamed(name);
  if (type === "json") return readDocument(input, encoding);
  if (type !== undefined && isChunkedType(type))
    return { type, elements: CHUNK_CODECS[type].readRdb(input, encoding) };
  throw new RdbError("unsupported", `the value has the module type ${name}, which is not supported`);
}

export function readModuleId(input: RdbInput): { readonly name: string; readonly encoding: number } {
  const id = input.uint64();
  const characterAt = (at: number): string => NAME_CHARACTERS[Number((id >> BigInt(58 - 6 * at)) & 63n)]!;
  return {
    name: Array.from({ length: 9 }, (_, at) => characterAt(at)).join(""),
    encoding: Number(id & 1023n),
  };
}

export function writeModuleId(writer: ByteWriter, type: ModuleType): void {
  let id = 0n;
  for (const character of KEY_TYPE_ROWS[type].redisName)
    id = (id << 6n) | BigInt(NAME_CHARACTERS.indexOf(character));
  const encoding = type === "json" ? DOCUMENT_ENCODING : CHUNK_CODECS[type].encoding;
  writeUint64(writer, (id << 10n) | BigInt(encoding));
}

/** Writes what follows the module id. */
export function writeDocumentItems(writer: ByteWriter, text: Uint8Array): void {
  writer.u8(MODULE_TAG.string);
  writeString(writer, text);
  writer.u8(MODULE_TAG.end);
}

/**
 * A document whose text is not checked yet. The iteration calls `textOf`, and throws `RdbError` if the result
 * is not valid JSON within the limits.
 */
export function uncheckedDocument(textOf: () => Uint8Array, work?: Work): RdbDocument {
  function* elements(): Generator<Uint8Array, void> {
    try {
      yield normalizeJson(textOf(), work);
    } catch (error) {
      throw error instanceof JsonError ? refusalOf(error) : error;
    }
  }
  return { type: "json", elements: elements() };
}

/** Encodings 2 and 3 hold text, and encoding 4 holds CBOR. */
function readDocument(input: RdbInput, encoding: number): RdbDocument {
  expectEncoding("JSON document", encoding, 2, 4);
  const bytes = input.tagged(MODULE_TAG.string).string();
  // Encoding 2 may also name the document's place in a search index, with two strings.
  if (encoding === 2 && input.tagged(MODULE_TAG.unsigned).count() > 0)
    for (let i = 0; i < 2; i++) input.tagged(MODULE_TAG.string).skipString();
  input.tagged(MODULE_TAG.end);
  return uncheckedDocument(() => (encoding === 4 ? textOfCbor(bytes, input.work) : bytes), input.work);
}

/** Another server may have other limits, so such a document is no sign of a damaged file. */
function refusalOf({ message }: JsonError): RdbError {
  return new RdbError("unsupported", `cannot store the JSON document: ${message.replace(/^ERR /, "")}`);
}
