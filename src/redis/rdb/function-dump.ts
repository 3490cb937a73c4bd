/** The payload of FUNCTION DUMP and FUNCTION RESTORE: for each library an opcode and its code, then the footer of DUMP. */
import { LIBRARIES_BYTES_MAX, LIBRARIES_MAX } from "../../../protocol/function-libraries.ts";
import { BAD_FOOTER, bodyOf, lengthPrefix, readLength, readString, withFooter } from "./dump-format.ts";

const LIBRARY = 0xf5;
const COMPRESSED = 0xc3;
const BAD_STRING = "ERR Failed loading library payload";
const TOO_LARGE = `ERR the payload may have at most ${LIBRARIES_MAX} libraries and ${LIBRARIES_BYTES_MAX} bytes of code`;

export function dumpOfCodes(codes: readonly Uint8Array[]): Uint8Array {
  return withFooter(codes.flatMap((code) => [Uint8Array.of(LIBRARY, ...lengthPrefix(code.length)), code]));
}

/** The code of each library, or the error reply. */
export function codesOfDump(dump: Uint8Array): Uint8Array[] | string {
  let rest = bodyOf(dump);
  if (rest === undefined) return BAD_FOOTER;
  const codes: Uint8Array[] = [];
  let bytes = 0;
  try {
    while (rest.length > 0) {
      if (rest[0] !== LIBRARY) return "ERR given type is not a function";
      const isCompressed = rest[1] === COMPRESSED;
      const stored = readLength(rest, isCompressed ? 2 : 1);
      const whole = isCompressed ? readLength(rest, stored.end) : stored;
      bytes += whole.length;
      if (bytes > LIBRARIES_BYTES_MAX || codes.length === LIBRARIES_MAX) return TOO_LARGE;
      const code = readString(rest.subarray(1, whole.end + stored.length));
      if (code === undefined) return BAD_STRING;
      codes.push(code);
      rest = rest.subarray(whole.end + stored.length);
    }
  } catch (error) {
    // A read beyond the end.
    if (error instanceof RangeError) return BAD_STRING;
    throw error;
  }
  return codes;
}
