/** System calls that Bun has no function for, through the C library. */
import { dlopen, ptr, read } from "bun:ffi";
import { constants } from "node:os";

/**
 * Takes an exclusive open file description lock on `length` bytes from `start` on, without waiting. Returns
 * `held` if another one has locked any of them, and the name of the error if there is one.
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
const LINUX_LIBRARIES =
  process.platform === "linux"
    ? ["libc.so.6", `libc.musl-${process.arch === "arm64" ? "aarch64" : "x86_64"}.so.1`]
    : [];

const MACOS_LIBRARY = "libSystem.B.dylib";

/** Returns a function that loads the binding with its first call, from the first library that has it. */
function binding<Bound>(names: readonly string[], bind: (name: string) => Bound): () => Bound | undefined {
  const load = (): Bound | undefined => {
    for (const name of names) {
      try {
        return bind(name);
      } catch {
        // Another C library, or a system that forbids this.
      }
    }
    return undefined;
  };
  let loaded: { readonly bound: Bound | undefined } | undefined;
  return () => {
    loaded ??= { bound: load() };
    return loaded.bound;
  };
}

function errorName(errno: number): string {
  return Object.entries(constants.errno).find(([, number]) => number === errno)?.[0] ?? "EIO";
}

/** `undefined` where there are no such locks, or where the C library can't be called. */
export const lockBytes: () => LockBytes | undefined = binding(LINUX_LIBRARIES, (name): LockBytes => {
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
    const code = errorName(read.i32(symbols.__errno_location()!, 0));
    return code === "EAGAIN" || code === "EWOULDBLOCK" || code === "EACCES" ? "held" : code;
  };
});

/** Syncs a file, and flushes the drive's cache. Returns the name of the error, if there is one. */
type FullSync = (descriptor: number) => string | undefined;

const F_FULLFSYNC = 51;

/** `undefined` on systems other than macOS, or where the C library can't be called. */
export const fullSync: () => FullSync | undefined = binding([MACOS_LIBRARY], (name): FullSync => {
  // `fcntl` is variadic, which changes the calling convention on ARM only from the third argument on.
  const { fcntl, __error } = dlopen(name, {
    fcntl: { args: ["i32", "i32"], returns: "i32" },
    __error: { args: [], returns: "ptr" },
  }).symbols;
  const errno = __error()!;
  return (descriptor) => (fcntl(descriptor, F_FULLFSYNC) === -1 ? errorName(read.i32(errno, 0)) : undefined);
});

export interface PageCacheCalls {
  /** Reads what the page cache has. Returns the number of bytes, or -1 if the file has no such reads. */
  readNoWait(descriptor: number, target: Uint8Array, length: number, position: number): number;
  /** Makes the kernel start to load the bytes into the page cache. */
  willNeed(descriptor: number, length: number, position: number): void;
}

const RWF_NOWAIT = 8;
const POSIX_FADV_WILLNEED = 3;

/** `undefined` where the C library has no `preadv2`, or can't be called. */
export const pageCacheCalls: () => PageCacheCalls | undefined = binding(LINUX_LIBRARIES, (name) => {
  const { preadv2, posix_fadvise, __errno_location } = dlopen(name, {
    posix_fadvise: { args: ["i32", "i64", "i64", "i32"], returns: "i32" },
    preadv2: { args: ["i32", "ptr", "i32", "i64", "i32"], returns: "i32" },
    __errno_location: { args: [], returns: "ptr" },
  }).symbols;
  const errno = __errno_location()!;
  const { EOPNOTSUPP, ENOSYS, EINVAL, EPERM } = constants.errno;
  const unsupported = [EOPNOTSUPP, ENOSYS, EINVAL, EPERM];
  // A `struct iovec` of a little-endian 64-bit system, in halves of its two fields.
  const vector = new Uint32Array(new ArrayBuffer(16));
  const readNoWait: PageCacheCalls["readNoWait"] = (descriptor, target, length, position) => {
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
  const willNeed: PageCacheCalls["willNeed"] = (descriptor, length, position) => {
    // If the advice fails, the read that waits loads the bytes.
    posix_fadvise(descriptor, position, length, POSIX_FADV_WILLNEED);
  };
  return { readNoWait, willNeed };
});

const SOL_SOCKET = 1;
const SO_SNDBUF = 7;
const SO_RCVBUF = 8;
const IPPROTO_TCP = 6;
const TCP_NOTSENT_LOWAT = 25;

const setsockopt = binding(
  LINUX_LIBRARIES,
  (name) =>
    dlopen(name, { setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" } }).symbols
      .setsockopt,
);

/** Fixes the sizes of a socket's buffers, which Linux doubles. Does nothing on other systems. */
export function limitBuffers(descriptor: number, bytes: number): void {
  const value = Int32Array.of(bytes);
  for (const option of [SO_SNDBUF, SO_RCVBUF])
    setsockopt()?.(descriptor, SOL_SOCKET, option, value, value.byteLength);
}

/** Makes a socket refuse writes while it holds `bytes` that it has not sent. Linux only. */
export function limitUnsent(descriptor: number, bytes: number): void {
  const value = Int32Array.of(bytes);
  setsockopt()?.(descriptor, IPPROTO_TCP, TCP_NOTSENT_LOWAT, value, value.byteLength);
}

const AF_UNIX = 1;
const SOCK_DGRAM = 2;

const datagramCalls = binding(
  LINUX_LIBRARIES,
  (name) =>
    dlopen(name, {
      socket: { args: ["i32", "i32", "i32"], returns: "i32" },
      sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i32" },
      close: { args: ["i32"], returns: "i32" },
    }).symbols,
);

/** Sends one datagram to a Unix socket, whose abstract `path` may begin with a zero byte. Linux only. */
export function sendDatagram(path: string, message: string): boolean {
  const calls = datagramCalls();
  if (calls === undefined) return false;
  // A `struct sockaddr_un` of a little-endian system.
  const address = Buffer.concat([Uint8Array.of(AF_UNIX, 0), Buffer.from(path)]);
  const bytes = Buffer.from(message);
  const socket = calls.socket(AF_UNIX, SOCK_DGRAM, 0);
  const sent = calls.sendto(socket, bytes, bytes.length, 0, address, address.length);
  calls.close(socket);
  return sent === bytes.length;
}

const POLLOUT = 4;
/** The length of `struct pollfd`, and the offsets of the requested and the returned events. */
const POLLFD_BYTES = 8;
const POLLFD_EVENTS = 4;
const POLLFD_REVENTS = 6;

const poll = binding(
  process.platform === "darwin" ? [MACOS_LIBRARY] : LINUX_LIBRARIES,
  (name) => dlopen(name, { poll: { args: ["ptr", "u64", "i32"], returns: "i32" } }).symbols.poll,
);

/** Whether the socket is connected, and has room for more bytes. */
export function isWritable(descriptor: number): boolean {
  return writability(descriptor) === "ready";
}

/** What a write to the descriptor would do. Always `ready` where the C library can't be called. */
export function writability(descriptor: number): "ready" | "full" | "broken" {
  const asked = new DataView(new ArrayBuffer(POLLFD_BYTES));
  asked.setInt32(0, descriptor, true);
  asked.setInt16(POLLFD_EVENTS, POLLOUT, true);
  if (poll()?.(ptr(asked), 1, 0) === 0) return "full";
  return (asked.getInt16(POLLFD_REVENTS, true) & ~POLLOUT) === 0 ? "ready" : "broken";
}

/**
 * Sets a thread's nice value and the length of its time slices, unless the operator has chosen a scheduling
 * policy such as `SCHED_BATCH`, which the call would replace. A failure is ignored.
 */
export type ScheduleThread = (thread: number, nice: number, sliceMs: number) => void;

/** Older C libraries have no function for `sched_setattr`. */
const SYS_SCHED_SETATTR = process.arch === "arm64" ? 274 : 314;
const SYS_SCHED_GETSCHEDULER = process.arch === "arm64" ? 120 : 145;
/** The default policy, and a flag that `sched_getscheduler` may add to a policy. */
const SCHED_OTHER = 0;
const SCHED_RESET_ON_FORK = 0x4000_0000;
/** The length of `struct sched_attr`, and the offsets of its fields. */
const SCHED_ATTR_BYTES = 48;
const SCHED_FLAGS = 8;
const SCHED_NICE = 16;
const SCHED_RUNTIME = 24;
const SCHED_FLAG_RESET_ON_FORK = 1;

/** `undefined` on systems other than Linux, or where the C library can't be called. */
export const scheduleThread: () => ScheduleThread | undefined = binding(LINUX_LIBRARIES, (name) => {
  const { syscall } = dlopen(name, {
    syscall: { args: ["i64", "i64", "ptr", "i64"], returns: "i32" },
  }).symbols;
  return (thread, nice, sliceMs) => {
    if ((syscall(SYS_SCHED_GETSCHEDULER, thread, null, 0) & ~SCHED_RESET_ON_FORK) !== SCHED_OTHER) return;
    const attributes = new DataView(new ArrayBuffer(SCHED_ATTR_BYTES));
    attributes.setUint32(0, SCHED_ATTR_BYTES, true);
    // Threads that this one starts get the default slices.
    attributes.setUint32(SCHED_FLAGS, SCHED_FLAG_RESET_ON_FORK, true);
    attributes.setInt32(SCHED_NICE, nice, true);
    attributes.setUint32(SCHED_RUNTIME, sliceMs * 1e6, true);
    syscall(SYS_SCHED_SETATTR, thread, ptr(attributes), 0);
  };
});
