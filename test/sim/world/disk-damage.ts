/**
 * Damage that a disk does to durable bytes: a bit flips, or a block is overwritten with a misdirected write.
 * It may hit any file: tables, the manifest, the Raft log, the identity.
 *
 * One place is left out: the end of the Raft log that no later record confirms as durable. Damage there looks
 * like a write that a power loss cut short, so acknowledged entries may be lost with it
 * (`docs/internals/formats/raft-log.md`).
 */
import type { Random } from "../../../src/lib/prng.ts";
import { DurableEnd } from "../../../src/replica/log/durable-end.ts";
import { previousEnd, readSegment } from "../../../src/replica/log/log-segment.ts";
import { MemoryFileSystem } from "../../support/memory-fs.ts";

const BLOCK_BYTES = 512;
const LOG = "/data/raft-log";
const IDENTITY = "/data/identity.json";
const IDENTITY_FILE = /\/identity\.json$/;
const NOWHERE = { byLog: 0, anyhow: 0 };
const SEGMENT = /^\/data\/raft-log\/(\d{12})\.log$/;

/** Bytes of a file that differ from what was written. */
export interface Damage {
  readonly path: string;
  readonly start: number;
  /** The bytes that are there now. */
  readonly bytes: Uint8Array;
  /**
   * The whole file after the damage, if it is the identity: a running node replaces that, perhaps with one
   * that has the same bytes there.
   */
  readonly identity: Uint8Array | undefined;
}

/**
 * Damages a random file. Returns `undefined` if there was nothing to damage. With `isStopped` it mostly hits
 * what only a start reads: the end of the Raft log and the identity.
 */
export function damageDisk(
  disk: MemoryFileSystem,
  how: "bitflip" | "misdirect",
  random: Random,
  isStopped = false,
): Damage | undefined {
  const choice = isStopped ? random.below(4) : 0;
  if (choice === 1) return damageIdentity(disk, random);
  if (choice > 1) return damageLogEnd(disk, random);
  const path = choosePath(disk, how, random);
  if (path === undefined) return undefined;
  const end = SEGMENT.test(path) ? vouchedEnds(disk, path).anyhow : disk.readFile(path).length;
  if (end === 0) return undefined;
  const before = disk.readFile(path);
  if (how === "bitflip") return flipBit(disk, path, 0, end, random);
  const start = random.below(Math.ceil(end / BLOCK_BYTES)) * BLOCK_BYTES;
  const length = Math.min(BLOCK_BYTES, before.length - start);
  if (SEGMENT.test(path) && start + length > end) return undefined;
  const block = blockOf(disk, random).subarray(0, length);
  const bytes = before.slice(start, start + length);
  bytes.set(block);
  return change(disk, path, start, bytes);
}

function damageIdentity(disk: MemoryFileSystem, random: Random): Damage | undefined {
  return disk.exists(IDENTITY)
    ? flipBit(disk, IDENTITY, 0, disk.readFile(IDENTITY).length, random)
    : undefined;
}

/** Flips a bit in the part of the log that only the recorded end beside it confirms as durable. */
function damageLogEnd(disk: MemoryFileSystem, random: Random): Damage | undefined {
  const newest = disk
    .paths()
    .filter((path) => SEGMENT.test(path))
    .sort()
    .at(-1);
  if (newest === undefined) return undefined;
  const { byLog, anyhow } = vouchedEnds(disk, newest);
  return byLog < anyhow ? flipBit(disk, newest, byLog, anyhow, random) : undefined;
}

function flipBit(
  disk: MemoryFileSystem,
  path: string,
  from: number,
  end: number,
  random: Random,
): Damage | undefined {
  const start = from + random.below(end - from);
  return change(disk, path, start, Uint8Array.of(disk.readFile(path)[start]! ^ (1 << random.below(8))));
}

/** Whether a node that starts on `disk` must read the damaged bytes, and so must refuse to start. */
export function mustRefuse(disk: MemoryFileSystem, { path, start, bytes, identity }: Damage): boolean {
  if (!disk.exists(path)) return false;
  if (identity !== undefined) return Buffer.compare(disk.readFile(path), identity) === 0;
  const found = disk.readFile(path).subarray(start, start + bytes.length);
  if (Buffer.compare(found, bytes) !== 0) return false;
  const number = Number(SEGMENT.exec(path)?.[1] ?? 0);
  if (number === 0) return false;
  // Segments before a gap are not needed any more.
  const numbers = segmentNumbers(disk);
  for (let next = number; next < Math.max(...numbers); next++) if (!numbers.includes(next)) return false;
  return true;
}

function choosePath(
  disk: MemoryFileSystem,
  how: "bitflip" | "misdirect",
  random: Random,
): string | undefined {
  const kinds: RegExp[] = [
    /\.table$/,
    /\.table$/,
    SEGMENT,
    SEGMENT,
    /\.manifest$|\/CURRENT$/,
    /\/identity\.json$|\/end$/,
  ];
  // A misdirected block would replace most of so small a file.
  if (how === "bitflip") kinds.push(IDENTITY_FILE);
  const kind = kinds[random.below(kinds.length)]!;
  const paths = disk.paths().filter((path) => kind.test(path));
  return paths[random.below(Math.max(1, paths.length))];
}

/** A block of any file, or zeros: the content of a misdirected write. */
function blockOf(disk: MemoryFileSystem, random: Random): Uint8Array {
  const paths = disk.paths();
  const file = disk.readFile(paths[random.below(paths.length)]!);
  const blocks = Math.floor(file.length / BLOCK_BYTES);
  if (blocks === 0 || random.below(3) === 0) return new Uint8Array(BLOCK_BYTES);
  const start = random.below(blocks) * BLOCK_BYTES;
  return file.slice(start, start + BLOCK_BYTES);
}

function change(disk: MemoryFileSystem, path: string, start: number, bytes: Uint8Array): Damage | undefined {
  const before = disk.readFile(path);
  let isChanged = false;
  for (let at = 0; at < bytes.length; at++) {
    const mask = before[start + at]! ^ bytes[at]!;
    if (mask === 0) continue;
    disk.flip(path, start + at, mask);
    isChanged = true;
  }
  if (!isChanged) return undefined;
  return { path, start, bytes, identity: path === IDENTITY ? disk.readFile(path).slice() : undefined };
}

/**
 * How much of the segment at `path` is known to be durable after a power loss: `byLog` by the log itself,
 * `anyhow` by the recorded end too.
 */
function vouchedEnds(
  disk: MemoryFileSystem,
  path: string,
): { readonly byLog: number; readonly anyhow: number } {
  const safe = new MemoryFileSystem();
  for (const [name, { bytes, size }] of disk.durableFiles(LOG)) {
    safe.writeFile(`${LOG}/${name}`, bytes.subarray(0, size));
  }
  const number = Number(SEGMENT.exec(path)![1]);
  if (!safe.exists(path)) return NOWHERE;
  try {
    const reader = readSegment(safe, path, number);
    let end = 0;
    while (reader.next()) end = Math.max(end, reader.durableOffset);
    reader.close();
    const next = path.replace(/\d{12}/, String(number + 1).padStart(12, "0"));
    if (safe.exists(next)) end = Math.max(end, previousEnd(readSegment(safe, next, number + 1)));
    const noted = DurableEnd.open(safe, LOG, true);
    return { byLog: end, anyhow: noted.number === number ? Math.max(end, noted.offset) : end };
  } catch {
    // A file is damaged already.
    return NOWHERE;
  }
}

function segmentNumbers(disk: MemoryFileSystem): number[] {
  return disk.paths().flatMap((path) => {
    const match = SEGMENT.exec(path);
    return match === null ? [] : [Number(match[1])];
  });
}
