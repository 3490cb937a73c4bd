/**
 * Checks what clients saw of leaderless keyspaces, where reads and writes asked a majority of the replicas (R
 * + W > N).
 *
 * That is less than linearizability: a write that the client library retries may take effect more than once,
 * so a concurrent write can be seen in between. But an acknowledged write is never lost, except to a later or
 * a concurrent one, no read returns what was replaced before it began, and no read returns something older
 * than an earlier read did. That includes the session guarantees: a client reads its own writes, and never
 * goes back.
 */

/** `endedAt` is infinite for an unknown outcome: the write may still take effect. */
interface Span {
  readonly startedAt: number;
  readonly endedAt: number;
}

/** A put, or a deletion if `value` is undefined. Each put has a value of its own. */
export interface RegisterWrite extends Span {
  readonly value: string | undefined;
  /** The acknowledged write before this one in the pipeline of a connection. */
  readonly follows?: RegisterWrite | undefined;
  /** Whether the client may have sent it to several nodes. */
  readonly mayRepeat?: boolean;
}

export interface RegisterRead extends Span {
  readonly value: string | undefined;
}

/** Every key is missing at first. */
const NEVER_WRITTEN: RegisterWrite = { value: undefined, startedAt: -1, endedAt: -1 };

/**
 * What is wrong with the history of one key, or `undefined`. Writes that certainly did nothing are left out.
 */
export function faultOfRegister(
  writes: readonly RegisterWrite[],
  reads: readonly RegisterRead[],
): string | undefined {
  const all = [NEVER_WRITTEN, ...writes];
  /** With each read: the writes that it may have seen. */
  const seen: { readonly read: RegisterRead; readonly origins: readonly RegisterWrite[] }[] = [];
  for (const read of reads) {
    const written = all.filter(({ startedAt, value }) => value === read.value && startedAt < read.endedAt);
    if (written.length === 0) return `${show(read.value)} was read, but not written`;
    const replacing = (origin: RegisterWrite) =>
      all.find((write) => isOlder(origin, write) && precedes(write, read));
    const origins = written.filter((origin) => replacing(origin) === undefined);
    if (origins.length === 0) {
      const by = show(replacing(written[0]!)!.value);
      return `${show(read.value)} was read at ${read.startedAt}, after ${by} had replaced it`;
    }
    seen.push({ read, origins });
  }
  for (const { read, origins } of seen) {
    const newer = seen.find(
      (earlier) =>
        precedes(earlier.read, read) &&
        earlier.origins.every((later) => origins.every((origin) => isOlder(origin, later))),
    );
    if (newer !== undefined) {
      return `${show(read.value)} was read at ${read.startedAt}, after the newer ${show(newer.read.value)} was`;
    }
  }
  return faultOfRepetition(writes, reads);
}

/** A put that was sent once takes effect once: no other value is read between two reads of its value. */
function faultOfRepetition(
  writes: readonly RegisterWrite[],
  reads: readonly RegisterRead[],
): string | undefined {
  for (const { mayRepeat, value } of writes) {
    if (value === undefined || mayRepeat === true) continue;
    const own = reads.filter((read) => read.value === value);
    const between = reads.find(
      (other) =>
        other.value !== value &&
        own.some((read) => precedes(read, other)) &&
        own.some((read) => precedes(other, read)),
    );
    if (between !== undefined) return `${value} was read before and after ${show(between.value)}`;
  }
  return undefined;
}

function isOlder(a: RegisterWrite, b: RegisterWrite): boolean {
  return b.follows === a || precedes(a, b);
}

/** An increment by a positive number. */
export interface Increment extends Span {
  readonly delta: bigint;
}

export interface CounterRead extends Span {
  readonly value: bigint;
}

/** The same for a counter that is never deleted. */
export function faultOfCounter(
  increments: readonly Increment[],
  reads: readonly CounterRead[],
): string | undefined {
  for (const read of reads) {
    const sum = (counts: (increment: Increment) => boolean) =>
      increments.filter(counts).reduce((total, { delta }) => total + delta, 0n);
    const least = sum((increment) => precedes(increment, read));
    const most = sum(({ startedAt }) => startedAt < read.endedAt);
    if (read.value < least || read.value > most) {
      return `a counter was ${read.value} at ${read.startedAt}, but must be from ${least} to ${most}`;
    }
    const higher = reads.find((earlier) => precedes(earlier, read) && earlier.value > read.value);
    if (higher !== undefined) return `a counter was ${higher.value}, and later ${read.value}`;
  }
  return undefined;
}

/**
 * A put to a keyspace that keeps concurrent values. `replaces`: what its client had read, with the context.
 */
export interface SiblingWrite extends Span {
  readonly value: string;
  readonly replaces: readonly string[];
}

export interface SiblingRead extends Span {
  readonly values: readonly string[];
}

/** The same for concurrent values: an acknowledged one stays until a write replaces it, and then is gone. */
export function faultOfSiblings(
  writes: readonly SiblingWrite[],
  reads: readonly SiblingRead[],
): string | undefined {
  for (const read of reads) {
    for (const write of writes) {
      const { value } = write;
      const replacing = writes.filter(({ replaces }) => replaces.includes(value));
      if (read.values.includes(value)) {
        const by = replacing.find((later) => precedes(later, read));
        if (by !== undefined)
          return `${value} was read at ${read.startedAt}, after ${by.value} had replaced it`;
      } else if (precedes(write, read) && !replacing.some(({ startedAt }) => startedAt < read.endedAt)) {
        return `${value} was missing at ${read.startedAt}, and no write had replaced it`;
      }
    }
    const unknown = read.values.find((value) => !writes.some((write) => write.value === value));
    if (unknown !== undefined) return `${unknown} was read, but not written`;
  }
  return undefined;
}

/** Whether `a` had ended before `b` began. */
function precedes(a: Span, b: Span): boolean {
  return a.endedAt < b.startedAt;
}

function show(value: string | undefined): string {
  return value ?? "a deletion";
}
