/** System calls that Bun has no function for, through the C library. */
import { dlopen, ptr, read } from "bun:ffi";
import { constants } from "node:os";

/**
 * Takes an exclusive open file description lock on `length` bytes from `start` on, without waiting. Returns `held` if
 * another one has locked any of them, and the name of the error if there is one.
 */
export type LockBytes = (descriptor: number, start: number, length: number) => string;

const F_OFD_SETLK = 37;
const F_WRLCK = 1;
/** The length of `struct flock` on 64-bit systems, and the offsets of its fields. */
const FLOCK_BYTES = 32;
const FLOCK_TYPE = 0;
const FLOCK_START = 8;
const FLOCK_LENGTH = 16;

/** glibc and musl. */
const LIBRARIES = ["libc.so.6", `libc.musl-${process.arch === "arm64" ? "aarch64" : "x86_64"}.so.1`] as const;

let known: { readonly lock: LockBytes | undefined } | undefined;

/** `undefined` where there are no such locks, or where the C library can't be called. */
export function lockBytes(): LockBytes | undefined {
  known ??= { lock: process.platform === "linux" ? load() : undefined };
  return known.lock;
}

function load(): LockBytes | undefined {
  for (const name of LIBRARIES) {
    try {
      const { symbols } = dlopen(name, {
        fcntl: { args: ["i32", "i32", "ptr"], returns: "i32" },
        __errno_location: { args: [], returns: "ptr" },
      });
      return (descriptor, start, length) => {
        const flock = new DataView(new ArrayBuffer(FLOCK_BYTES));
        flock.setInt16(FLOCK_TYPE, F_WRLCK, true);
        flock.setBigInt64(FLOCK_START, BigInt(start), true);
        flock.setBigInt64(FLOCK_LENGTH, BigInt(length), true);
        if (symbols.fcntl(descriptor, F_OFD_SETLK, ptr(flock)) === 0) return "locked";
        const errno = read.i32(symbols.__errno_location()!, 0);
        const code = Object.entries(constants.errno).find(([, number]) => number === errno)?.[0] ?? "EIO";
        return code === "EAGAIN" || code === "EWOULDBLOCK" || code === "EACCES" ? "held" : code;
      };
    } catch {
      // Another C library, or a system that forbids this.
    }
  }
  return undefined;
}

/** Reads what the page cache has, and starts to fetch the rest. Returns the number of bytes; -1: the file has no such reads. */
export type ReadNoWait = (descriptor: number, target: Uint8Array, length: number, position: number) => number;

const RWF_NOWAIT = 8;

let noWait: { readonly read: ReadNoWait | undefined } | undefined;

/** `undefined` where the C library has no `preadv2`, or can't be called. */
export function readNoWait(): ReadNoWait | undefined {
  noWait ??= { read: process.platform === "linux" ? loadRead() : undefined };
  return noWait.read;
}

function loadRead(): ReadNoWait | undefined {
  for (const name of LIBRARIES) {
    try {
      const { preadv2, __errno_location } = dlopen(name, {
        preadv2: { args: ["i32", "ptr", "i32", "i64", "i32"], returns: "i32" },
        __errno_location: { args: [], returns: "ptr" },
      }).symbols;
      const errno = __errno_location()!;
      const { EOPNOTSUPP, ENOSYS, EINVAL, EPERM } = constants.errno;
      const unsupported = [EOPNOTSUPP, ENOSYS, EINVAL, EPERM];
      // A `struct iovec` of a little-endian 64-bit system, in halves of its two fields.
      const vector = new Uint32Array(new ArrayBuffer(16));
      return (descriptor, target, length, position) => {
        if (length > target.length) throw new RangeError("the target of a read is too short");
        const address = ptr(target);
        vector[0] = address >>> 0;
        vector[1] = address / 2 ** 32;
        vector[2] = length;
        const count = preadv2(descriptor, vector, 1, position, RWF_NOWAIT);
        if (count >= 0) return count;
        // Any other error counts as a miss. The read that waits will report a failing disk.
        return unsupported.includes(read.i32(errno, 0)) ? -1 : 0;
      };
    } catch {
      // Another C library, or a system that forbids this.
    }
  }
  return undefined;
}

const POLLOUT = 4;
/** The length of `struct pollfd`, and the offset of its events. */
const POLLFD_BYTES = 8;
const POLLFD_EVENTS = 4;

let poll: ((descriptor: number) => boolean) | undefined;

/** Whether a write to the descriptor would not wait. Always `true` where the C library can't be called. */
export function isWritable(descriptor: number): boolean {
  poll ??= loadPoll();
  return poll(descriptor);
}

function loadPoll(): (descriptor: number) => boolean {
  for (const name of process.platform === "darwin" ? ["libSystem.B.dylib"] : LIBRARIES) {
    try {
      const { symbols } = dlopen(name, { poll: { args: ["ptr", "u64", "i32"], returns: "i32" } });
      return (descriptor) => {
        const asked = new DataView(new ArrayBuffer(POLLFD_BYTES));
        asked.setInt32(0, descriptor, true);
        asked.setInt16(POLLFD_EVENTS, POLLOUT, true);
        return symbols.poll(ptr(asked), 1, 0) !== 0;
      };
    } catch {
      // Another C library, or a system that forbids this.
    }
  }
  return () => true;
}
