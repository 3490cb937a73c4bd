import { parseInt64 } from "../../data/integer.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt, keysFrom } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { CHECKS_KEY_FIRST } from "./shared-differences.ts";
import { checkLength, getString, StringParts } from "./string-value.ts";

export const BIT_COMMANDS: readonly CommandRow[] = [
  {
    name: "setbit",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Sets or clears a bit, and returns the old one.",
    syntax: "key offset:integer value:integer",
    execute: (transaction, args, reply) => {
      const offset = bitOffset(args[2]!);
      const bit = parseInt64(args[3]!);
      if (bit !== 0n && bit !== 1n) throw new CommandError("ERR bit is not an integer or out of range");
      const at = Math.floor(offset / 8);
      checkLength(at + 1, transaction.limits);
      const mask = 0x80 >> (offset % 8);
      const old = new StringParts(transaction, args[1]!);
      const byte = old.at(at);
      const wasSet = (byte & mask) !== 0;
      if (at >= old.length || wasSet !== (bit === 1n)) {
        transaction.splice(args[1]!, at, 1, Uint8Array.of(bit === 1n ? byte | mask : byte & ~mask), "setbit");
      }
      reply.integer(wasSet ? 1 : 0);
    },
  },
  {
    name: "getbit",
    arity: 3,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Returns a bit.",
    syntax: "key offset:integer",
    execute: (transaction, args, reply) => {
      const offset = bitOffset(args[2]!);
      const byte = new StringParts(transaction, args[1]!).at(Math.floor(offset / 8));
      reply.integer((byte >> (7 - (offset % 8))) & 1);
    },
  },
  {
    name: "bitcount",
    arity: -2,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Counts the set bits of a value or a part of it.",
    differences: [CHECKS_KEY_FIRST],
    syntax: "key [start:integer end:integer [BYTE | BIT]]",
    execute: (transaction, args, reply) => {
      const value = new StringParts(transaction, args[1]!);
      reply.integer(value.exists ? countBits(value, args) : 0);
    },
  },
  {
    name: "bitpos",
    arity: -3,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Returns the position of the first bit that is set, or clear.",
    differences: [CHECKS_KEY_FIRST],
    syntax: "key bit:integer [start:integer [end:integer [BYTE | BIT]]]",
    execute: (transaction, args, reply) => {
      const bit = integer(args[2]!);
      if (bit !== 0 && bit !== 1) throw new CommandError("ERR The bit argument must be 1 or 0.");
      const value = new StringParts(transaction, args[1]!);
      // A missing value is an endless row of clear bits.
      reply.integer(value.exists ? firstBit(value, bit, args) : -bit);
    },
  },
  {
    name: "bitop",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: [keyAt(2, "OW", "update"), keysFrom(3, 1, "RO", "access")],
    summary: "Combines values bit by bit, stores the result in a key, and returns its length.",
    syntax: "(AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) destkey:key key ...",
    execute: combine,
  },
];

const NOTHING = new Uint8Array(0);
const FIRST_PART_BYTES = 4096;
/** Redis' limit of a value, in bits. */
const OFFSET_MAX = 512 * 1024 * 1024 * 8;

export const BAD_OFFSET = "ERR bit offset is not an integer or out of range";

export function bitOffset(argument: Uint8Array): number {
  const offset = parseInt64(argument);
  if (offset === undefined || offset < 0n || offset >= OFFSET_MAX) throw new CommandError(BAD_OFFSET);
  return Number(offset);
}

/** Whether a range is given in bits. */
function isInBits(unit: Uint8Array | undefined): boolean {
  const name = unit === undefined ? "BYTE" : optionName(unit);
  if (name !== "BIT" && name !== "BYTE") throw new CommandError(SYNTAX_ERROR);
  return name === "BIT";
}

/** A range of bits, its end included. `first` and `last` may count from the end. */
function bitRange(
  value: StringParts,
  first: number,
  last: number,
  inBits: boolean,
): readonly [number, number] {
  const length = inBits ? value.length * 8 : value.length;
  const start = Math.max(0, first < 0 ? length + first : first);
  const end = Math.min(length - 1, Math.max(0, last < 0 ? length + last : last));
  return inBits ? [start, end] : [start * 8, end * 8 + 7];
}

function countBits(value: StringParts, args: Arguments): number {
  if (args.length === 2) return countIn(value, 0, value.length * 8 - 1);
  if (args.length !== 4 && args.length !== 5) throw new CommandError(SYNTAX_ERROR);
  const first = integer(args[2]!);
  const last = integer(args[3]!);
  if (first < 0 && last < 0 && first > last) return 0;
  return countIn(value, ...bitRange(value, first, last, isInBits(args[4])));
}

function countIn(value: StringParts, start: number, end: number): number {
  if (start > end) return 0;
  const part = value.read(start >>> 3, (end >>> 3) + 1);
  const before = part[0]! >> (8 - (start & 7));
  const after = part.at(-1)! & (0x7f >> (end & 7));
  return onesInBytes(part) - onesIn(before) - onesIn(after);
}

function onesInBytes(bytes: Uint8Array): number {
  const words = wordsOf(bytes);
  const { length } = bytes;
  let count = 0;
  let at = 0;
  // Carry-save adders sum four words bit by bit (Harley and Seal), so only their carries need a count.
  let ones = 0;
  let twos = 0;
  for (; at + 16 <= length; at += 16) {
    const a = words.getInt32(at, true);
    const b = words.getInt32(at + 4, true);
    const c = words.getInt32(at + 8, true);
    const d = words.getInt32(at + 12, true);
    const firstCarry = (a & b) | (ones & (a ^ b));
    ones ^= a ^ b;
    const secondCarry = (c & d) | (ones & (c ^ d));
    ones ^= c ^ d;
    count += onesIn((firstCarry & secondCarry) | (twos & (firstCarry ^ secondCarry)));
    twos ^= firstCarry ^ secondCarry;
  }
  count = 4 * count + 2 * onesIn(twos) + onesIn(ones);
  for (; at < length; at++) count += onesIn(bytes[at]!);
  return count;
}

function wordsOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** The population count of 32 bits: sums of two bits, then of four and of eight, then of all bytes. */
function onesIn(word: number): number {
  const pairs = (word - ((word >>> 1) & 0x5555_5555)) | 0;
  const nibbles = (pairs & 0x3333_3333) + ((pairs >>> 2) & 0x3333_3333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}

function firstBit(value: StringParts, bit: number, args: Arguments): number {
  if (args.length > 6) throw new CommandError(SYNTAX_ERROR);
  const first = args.length > 3 ? integer(args[3]!) : 0;
  const inBits = isInBits(args[5]);
  const last = args.length > 4 ? integer(args[4]!) : -1;
  const [start, end] = bitRange(value, first, last, inBits);
  if (start > end || value.length === 0) return -1;
  // The parts grow, so that the search reads little more than it must.
  for (let offset = start >>> 3, bytes = FIRST_PART_BYTES; offset * 8 <= end; offset += bytes, bytes *= 8) {
    const part = value.read(offset, Math.min(offset + bytes, (end >>> 3) + 1));
    const skipped = offset * 8;
    const at = firstBitIn(
      part,
      bit,
      Math.max(0, start - skipped),
      Math.min(part.length * 8 - 1, end - skipped),
    );
    if (at >= 0) return skipped + at;
  }
  // Clear bits follow the end of a value, unless the range has an end.
  return bit === 0 && args.length <= 4 ? value.length * 8 : -1;
}

function firstBitIn(bytes: Uint8Array, bit: number, start: number, end: number): number {
  // Words and bytes without the bit are skipped as a whole.
  const words = wordsOf(bytes);
  const skipped = bit - 1;
  const wordsEnd = ((end + 1) >>> 3) - 3;
  for (let at = start; at <= end; ) {
    let byte = at >>> 3;
    if ((at & 7) === 0) while (byte < wordsEnd && words.getInt32(byte, true) === skipped) byte += 4;
    if (byte !== at >>> 3) at = byte * 8;
    else if (bytes[byte] === (skipped & 0xff)) at = byte * 8 + 8;
    else if (((bytes[byte]! >> (7 - (at & 7))) & 1) === bit) return at;
    else at++;
  }
  return -1;
}

/**
 * An operation on two bits a and b, as the XOR of some of the terms a AND b, a and b. The mask of a term is
 * -1 if the operation has it, and otherwise 0. So one loop without a call serves all operations.
 */
type Operation = readonly [both: number, a: number, b: number];

const AND: Operation = [-1, 0, 0];
const OR: Operation = [-1, -1, -1];
const XOR: Operation = [0, -1, -1];
const ONLY_A: Operation = [-1, -1, 0];
const ONLY_B: Operation = [-1, 0, -1];
const OPERATIONS: Readonly<Record<string, Operation>> = { AND, OR, XOR };
/** These combine the OR of the other sources, as a, with the first source. */
const WITH_FIRST: Readonly<Record<string, Operation>> = { DIFF: ONLY_B, DIFF1: ONLY_A, ANDOR: AND };

function combine(transaction: Transaction, args: Arguments, reply: Reply): void {
  const result = resultOf(transaction, optionName(args[1]!), args.slice(3));
  if (result.length > 0) transaction.put(args[2]!, result, 0, "set");
  else if (transaction.get(args[2]!) !== undefined) transaction.delete(args[2]!, "del");
  reply.integer(result.length);
}

function resultOf(transaction: Transaction, name: string, keys: Arguments): Uint8Array {
  if (name in OPERATIONS) return fold(transaction, keys, OPERATIONS[name]!);
  if (name === "ONE") return setOnce(transaction, keys);
  if (name === "NOT") {
    if (keys.length > 1) throw new CommandError("ERR BITOP NOT must be called with a single source key.");
    const source = getString(transaction, keys[0]!) ?? NOTHING;
    return combined(new Uint8Array(source.length).fill(0xff), source, XOR);
  }
  const operation = WITH_FIRST[name];
  if (operation === undefined) throw new CommandError(SYNTAX_ERROR);
  if (keys.length < 2)
    throw new CommandError(`ERR BITOP ${name} must be called with at least two source keys.`);
  const others = fold(transaction, keys.slice(1), OR);
  return combined(others, getString(transaction, keys[0]!) ?? NOTHING, operation);
}

function fold(transaction: Transaction, keys: Arguments, operation: Operation): Uint8Array<ArrayBuffer> {
  const [first, ...others] = withoutRepeatedPairs(keys);
  let result = new Uint8Array(getString(transaction, first!) ?? NOTHING);
  for (const key of others) result = combined(result, getString(transaction, key) ?? NOTHING, operation);
  return result;
}

/** The bits that exactly one source has. */
function setOnce(transaction: Transaction, keys: Arguments): Uint8Array {
  let [seen, repeated] = [new Uint8Array(0), new Uint8Array(0)];
  for (const key of withoutRepeatedPairs(keys)) {
    const source = getString(transaction, key) ?? NOTHING;
    repeated = combined(repeated, combined(seen.slice(0, source.length), source, AND), OR);
    seen = combined(seen, source, OR);
  }
  return combined(seen, repeated, ONLY_A);
}

/**
 * Combines `target`, as a, with `source`. The shorter one is padded with zeros. Use only the result
 * afterwards.
 */
function combined(
  target: Uint8Array<ArrayBuffer>,
  source: Uint8Array,
  [both, onA, onB]: Operation,
): Uint8Array<ArrayBuffer> {
  const { length } = source;
  const result = extended(target, length);
  const words = new Int32Array(result.buffer, 0, length >>> 2);
  const others = wordsOf(source);
  for (let i = 0; i < words.length; i++) {
    const b = others.getInt32(i << 2, true);
    words[i] = (words[i]! & ((b & both) ^ onA)) ^ (b & onB);
  }
  for (let i = words.length * 4; i < length; i++)
    result[i] = (result[i]! & ((source[i]! & both) ^ onA)) ^ (source[i]! & onB);
  return onA === 0 ? result.fill(0, length) : result;
}

/** Pads `bytes` with zeros to at least `length`. Use only the result afterwards. */
function extended(bytes: Uint8Array<ArrayBuffer>, length: number): Uint8Array<ArrayBuffer> {
  return length > bytes.length ? new Uint8Array(bytes.buffer.transfer(length)) : bytes;
}

/**
 * Keeps a repeated key two or three times, by the parity of its count. The result is the same, and the stored
 * data bounds the work.
 */
function withoutRepeatedPairs(keys: readonly Uint8Array[]): readonly Uint8Array[] {
  const groups = Map.groupBy(keys, (key) => Buffer.from(key).toString("latin1"));
  return [...groups.values()].flatMap((group) => group.slice(0, 2 + (group.length % 2)));
}
