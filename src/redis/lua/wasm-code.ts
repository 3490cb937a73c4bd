/** Inserts instructions into the functions of a WebAssembly 1.0 binary (core specification, chapter 5). */

const HEADER_BYTES = 8;
const CODE_SECTION = 10;

export interface Instruction {
  readonly opcode: number;
  /** The position in the original binary. */
  readonly offset: number;
}

export interface Insertions {
  /** The code that a function begins with. `index` counts only the functions that have a body. */
  atEntry(index: number): readonly number[];
  after(instruction: Instruction): readonly number[] | undefined;
}

/** Returns a copy of `binary` with the additional code. */
export function insertCode(binary: Uint8Array, insertions: Insertions): Uint8Array {
  const reader = new Reader(binary, HEADER_BYTES);
  while (reader.byte() !== CODE_SECTION) reader.skip(reader.integer());
  const before = binary.subarray(0, reader.offset);
  reader.integer();
  const count = reader.integer();
  const bodies = Array.from({ length: count }, (_, index) => patchBody(reader, index, insertions));
  const section = withLength([Uint8Array.from(leb128(count)), ...bodies]);
  return Buffer.concat([before, section, binary.subarray(reader.offset)]);
}

/** Encodes an integer that is not negative. The result is valid as signed and as unsigned LEB128. */
export function leb128(value: number): number[] {
  return value < 0x40 ? [value] : [0x80 | (value & 0x7f), ...leb128(value >>> 7)];
}

function patchBody(reader: Reader, index: number, insertions: Insertions): Uint8Array {
  const end = reader.integer() + reader.offset;
  const parts: Uint8Array[] = [];
  let copied = reader.offset;
  const insert = (code: readonly number[]): void => {
    parts.push(reader.bytes.subarray(copied, reader.offset), Uint8Array.from(code));
    copied = reader.offset;
  };
  // Each group of local variables has a count and a type.
  reader.skipIntegers(2 * reader.integer());
  insert(insertions.atEntry(index));
  while (reader.offset < end) {
    const code = insertions.after(reader.instruction());
    if (code !== undefined) insert(code);
  }
  return withLength([...parts, reader.bytes.subarray(copied, end)]);
}

function withLength(parts: readonly Uint8Array[]): Uint8Array {
  const content = Buffer.concat(parts);
  return Buffer.concat([Uint8Array.from(leb128(content.length)), content]);
}

const BR_TABLE = 0x0e;
const F32_CONST = 0x43;
const F64_CONST = 0x44;

/** The number of integer operands, by opcode. */
const OPERANDS = new Uint8Array(256)
  .fill(1, 0x02, 0x05) // block, loop, if
  .fill(1, 0x0c, 0x0e) // br, br_if
  .fill(1, 0x10, 0x11) // call
  .fill(2, 0x11, 0x12) // call_indirect
  .fill(1, 0x20, 0x25) // local and global variables
  .fill(2, 0x28, 0x3f) // loads and stores
  .fill(1, 0x3f, 0x43); // memory.size, memory.grow, integer constants

class Reader {
  readonly bytes: Uint8Array;
  offset: number;

  constructor(bytes: Uint8Array, offset: number) {
    this.bytes = bytes;
    this.offset = offset;
  }

  byte(): number {
    return this.bytes[this.offset++]!;
  }

  integer(): number {
    const byte = this.byte();
    return byte < 0x80 ? byte : (byte & 0x7f) + 0x80 * this.integer();
  }

  skip(bytes: number): void {
    this.offset += bytes;
  }

  skipIntegers(count: number): void {
    for (let i = 0; i < count; i++) this.integer();
  }

  instruction(): Instruction {
    const { offset } = this;
    const opcode = this.byte();
    if (opcode === BR_TABLE) this.skipIntegers(this.integer() + 1);
    else if (opcode === F32_CONST) this.skip(4);
    else if (opcode === F64_CONST) this.skip(8);
    else this.skipIntegers(OPERANDS[opcode]!);
    return { opcode, offset };
  }
}
