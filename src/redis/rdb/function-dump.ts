/**
 * The payload of FUNCTION DUMP and FUNCTION RESTORE: for each library an opcode and its code, then the footer
 * of DUMP.
 */
import { LIBRARIES_BYTES_MAX, LIBRARIES_MAX } from "../../../protocol/client/function-libraries.ts";
import { BAD_FOOTER, bodyOf, withFooter } from "./dump-payload.ts";
import { RdbInput, writeString } from "./primitives.ts";
import { RdbError } from "./value.ts";

const LIBRARY = 0xf5;
const BAD_STRING = "ERR Failed loading library payload";
const TOO_LARGE = `ERR the payload may have at most ${LIBRARIES_MAX} libraries and ${LIBRARIES_BYTES_MAX} bytes of code`;

export function dumpOfCodes(codes: readonly Uint8Array[]): Uint8Array {
  return withFooter((writer) => {
    for (const code of codes) {
      writer.u8(LIBRARY);
      writeString(writer, code);
    }
  });
}

/** The code of each library, or the error reply. */
export function codesOfDump(dump: Uint8Array): Uint8Array[] | string {
  const source = bodyOf(dump);
  if (source === undefined) return BAD_FOOTER;
  const input = new RdbInput(source, LIBRARIES_BYTES_MAX);
  const codes: Uint8Array[] = [];
  let bytes = 0;
  try {
    while (source.remaining > 0) {
      if (source.byte() !== LIBRARY) return "ERR given type is not a function";
      const code = input.string();
      bytes += code.length;
      if (bytes > LIBRARIES_BYTES_MAX || codes.length === LIBRARIES_MAX) return TOO_LARGE;
      codes.push(new Uint8Array(code));
    }
  } catch (error) {
    if (!(error instanceof RdbError)) throw error;
    return error.kind === "tooLarge" ? TOO_LARGE : BAD_STRING;
  }
  return codes;
}
