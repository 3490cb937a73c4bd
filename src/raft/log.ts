import {
  INDEX_ZERO,
  indexPlus,
  type LogIndex,
  logIndex,
  type NodeId,
  TERM_ZERO,
  type Term,
} from "../../protocol/ids.ts";
import type { AppendRequest, Entry } from "../../protocol/peer/peer-messages.ts";
import { assert, broken } from "../lib/assert.ts";
import { ConfigurationHistory, type Membership } from "./configuration.ts";
import { LostEntriesError, PeersLostEntriesError } from "./lost-entries.ts";
import { NOTHING } from "./outbox.ts";
import type { Install, LogReader, ReceivedSnapshot } from "./types.ts";

/**
 * The log as the Raft core sees it. It has two parts:
 *
 * - The stored entries. The core's owner (the replica) keeps them, and the core reads them through a
 *   `LogReader`.
 * - The tail: new entries in memory, which the next `Output` hands to the owner to store.
 *
 * If the tail begins at an index that is stored already, the stored entries from that index on are obsolete.
 * An entry in the tail is never durable yet, and an entry is applied only once it is committed and durable.
 *
 * A snapshot that is newer than the log replaces the whole log (Raft §7). The core ignores the stored entries
 * from that moment, even before the owner has installed the snapshot.
 */
export class RaftLog {
  readonly #owner: LogReader;
  readonly #history: ConfigurationHistory;
  /**
   * The stored part of the log. While a received snapshot waits to be installed, the old entries are
   * obsolete, and this is an empty log that ends at the snapshot's index.
   */
  #stored: LogReader;
  #install: Install | undefined;
  #tail: Entry[] = [];
  #tailBytes = 0;
  #last: LogIndex;
  #lastTerm: Term;
  /** The last entry that is durable on this node. */
  #persisted: LogIndex;
  /** The last entry that this node knows to be committed. */
  #commit: LogIndex;
  /** The last entry that has been handed out to be applied. */
  #delivered: LogIndex;

  /**
   * All entries of `stored` must be durable. `commit` and `applied` are the last indexes known to be
   * committed and applied. `membership` is the configuration at `applied`, or at the start of the log.
   */
  constructor(stored: LogReader, membership: Membership, commit: LogIndex, applied: LogIndex = INDEX_ZERO) {
    assert(
      applied <= stored.lastIndex,
      `raft log: applied up to ${applied}, but the log ends at ${stored.lastIndex}`,
    );
    this.#owner = stored;
    this.#stored = stored;
    this.#history = new ConfigurationHistory(membership, stored.configurations());
    this.#last = stored.lastIndex;
    this.#lastTerm = stored.term(stored.lastIndex) ?? TERM_ZERO;
    this.#persisted = stored.lastIndex;
    // After a crash that lost the unsynced end of the log, `commit` may be beyond `lastIndex`, so it is
    // capped. Nothing is lost: this node never acknowledged those entries, and the leader will send them
    // again.
    this.#delivered = logIndex(Math.max(stored.firstIndex - 1, applied));
    this.#commit = logIndex(Math.max(this.#delivered, Math.min(commit, stored.lastIndex)));
    this.#history.committed(this.#commit);
  }

  /** The latest configuration in the log. It applies whether or not it is committed (thesis §4.1). */
  get membership(): Membership {
    return this.#history.current;
  }

  memberSince(node: NodeId): LogIndex {
    return this.#history.memberSince(node);
  }

  /** Whether `node` is a voter in the last committed configuration, or in any later one. */
  isVoterOfAny(node: NodeId): boolean {
    return this.#history.isVoterOfAny(node);
  }

  get firstIndex(): LogIndex {
    return this.#stored.firstIndex;
  }

  get lastIndex(): LogIndex {
    return this.#last;
  }

  get lastTerm(): Term {
    return this.#lastTerm;
  }

  get persisted(): LogIndex {
    return this.#persisted;
  }

  get commit(): LogIndex {
    return this.#commit;
  }

  /**
   * Returns the term of the entry at `index`, which may be from `firstIndex - 1` to `lastIndex`. Returns
   * `undefined` for any other index.
   */
  term(index: LogIndex): Term | undefined {
    if (index > this.#last) return undefined;
    if (index === this.#last) return this.#lastTerm;
    const first = this.#tailFirst();
    return index >= first ? this.#tail[index - first]!.term : this.#stored.term(index);
  }

  /** See `LogReader.bytesOf`. */
  bytesOf(index: LogIndex): number {
    if (index > this.#last) return 0;
    const first = this.#tailFirst();
    return index >= first ? this.#tail[index - first]!.data.length : this.#stored.bytesOf(index);
  }

  /**
   * Entries [low, high), up to `bytesMax` of data, but at least one unless the range is empty. The array is
   * borrowed and may be shared with an Output: do not change it.
   */
  entries(low: LogIndex, high: LogIndex, bytesMax: number): readonly Entry[] {
    const tail = this.#tail;
    const first = this.#tailFirst();
    if (low === first && high === this.#last + 1 && this.#tailBytes <= bytesMax) return tail;
    const found =
      low < first ? this.#stored.entries(low, logIndex(Math.min(high, first)), bytesMax) : ([] as Entry[]);
    let at = indexPlus(low, found.length);
    if (at < first || at >= high) return found;
    let bytes = 0;
    for (const entry of found) bytes += entry.data.length;
    for (; at < high; at = indexPlus(at, 1)) {
      const entry = tail[at - first]!;
      bytes += entry.data.length;
      if (bytes > bytesMax && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  /** Appends a leader's own entry. The log owns `data` from now on. */
  append(term: Term, kind: Entry["kind"], data: Uint8Array): LogIndex {
    const index = indexPlus(this.#last, 1);
    this.#push({ index, term, kind, data });
    return index;
  }

  /**
   * Whether a candidate's log has every entry that this node might have helped to commit (Raft §5.4.1). The
   * term of the last entry counts first, and the length only breaks a tie, because a longer log may end in
   * uncommitted entries of a deposed leader.
   */
  isUpToDate(lastIndex: LogIndex, lastTerm: Term): boolean {
    return lastTerm > this.#lastTerm || (lastTerm === this.#lastTerm && lastIndex >= this.#last);
  }

  /**
   * Adds the entries of the leader's append to this follower's log (Raft §5.3). Returns the last index up to
   * which the logs now match, or `undefined` if they differ at `prevIndex`.
   *
   * Entries are removed only from the first conflict on. So an old append that arrives late cannot shorten
   * the log.
   */
  accept(request: AppendRequest): LogIndex | undefined {
    const { prevIndex, prevTerm, entries } = request;
    // Committed entries always match the leader's (Raft §5.4), so only later ones need the check of the term.
    if (prevIndex >= this.#commit && this.term(prevIndex) !== prevTerm) return undefined;
    const end = indexPlus(prevIndex, entries.length);
    // Skip the entries that this log has compacted or already has.
    let at = Math.max(0, this.#stored.firstIndex - 1 - prevIndex);
    while (at < entries.length && this.term(indexPlus(prevIndex, at + 1)) === entries[at]!.term) at++;
    if (at < entries.length) this.#replaceFrom(entries, at, indexPlus(prevIndex, at + 1));
    const matched = logIndex(Math.max(end, this.#commit));
    // Entries after `end` were not compared with the leader's, so they must not be committed yet.
    this.commitTo(logIndex(Math.min(request.commit, end)));
    return matched;
  }

  /**
   * Returns the last index up to `index` whose term is at most `maxTerm`, or is unknown because of
   * compaction.
   *
   * After a rejected append, this skips entries that cannot match the other node's log (Raft §5.3). For
   * example, if the other log has term 4 at index 9, no entry of term 5 or more up to index 9 can match.
   */
  lastWithTermUpTo(index: LogIndex, maxTerm: Term): LogIndex {
    let at = logIndex(Math.min(index, this.#last));
    for (;;) {
      const term = this.term(at);
      if (term === undefined || term <= maxTerm) return at;
      at = indexPlus(at, -1);
    }
  }

  /** Raises the commit index; a lower one has no effect. */
  commitTo(index: LogIndex): void {
    if (index <= this.#commit) return;
    if (index > this.#last) {
      throw new LostEntriesError(
        `raft log: told to commit ${index}, but the log ends at ${this.#last}: acknowledged entries were lost`,
      );
    }
    this.#commit = index;
    this.#history.committed(index);
  }

  /**
   * Discards the whole log, and continues after a snapshot from the leader. The snapshot must be newer than
   * the commit index. It counts as durable at once, because the replica finishes installing it before it
   * carries out the rest of the `Output`.
   */
  install({ index, lastTerm, membership }: ReceivedSnapshot): void {
    assert(
      index > this.#commit,
      `raft log: a snapshot at ${index} would replace the log, but ${this.#commit} is committed`,
    );
    this.#install = { index, term: lastTerm, membership };
    this.#stored = emptyLog(index, lastTerm);
    this.#history.reset(membership);
    this.#tail = [];
    this.#tailBytes = 0;
    this.#last = index;
    this.#lastTerm = lastTerm;
    this.#persisted = index;
    this.#commit = index;
    this.#delivered = index;
  }

  get hasInstall(): boolean {
    return this.#install !== undefined;
  }

  /** Returns, once, the received snapshot that the replica must install before it does anything else. */
  takeInstall(): Install | undefined {
    const install = this.#install;
    this.#install = undefined;
    this.#stored = this.#owner;
    return install;
  }

  /** Records that the log is durable up to the entry with this `index` and `entryTerm`. */
  persistedTo(index: LogIndex, entryTerm: Term): void {
    if (index <= this.#persisted) return;
    // A new leader may have replaced the entry while the disk was writing it. In that case, the entry at
    // `index` has another term or is still unwritten in the tail, so it is not durable.
    if (index >= this.#tailFirst() || this.term(index) !== entryTerm) return;
    this.#persisted = index;
  }

  get hasTail(): boolean {
    return this.#tail.length > 0;
  }

  /**
   * Returns the new entries, and removes them from memory. The caller must append them to the stored log,
   * because later reads look for them there.
   */
  takeTail(): readonly Entry[] {
    if (this.#tail.length === 0) return NOTHING;
    const tail = this.#tail;
    this.#tail = [];
    this.#tailBytes = 0;
    return tail;
  }

  get hasCommitted(): boolean {
    const next = this.#nextToDeliver();
    return next <= this.#persisted && next <= this.#commit;
  }

  /**
   * The next entries to apply, about `bytesMax` of them: committed, durable here, and not handed out before.
   */
  takeCommitted(bytesMax: number): readonly Entry[] {
    if (!this.hasCommitted) return NOTHING;
    const next = this.#nextToDeliver();
    const high = logIndex(Math.min(this.#persisted, this.#commit) + 1);
    const entries = this.#stored.entries(next, high, bytesMax);
    if (entries.length === 0 || entries[0]!.index !== next) {
      broken(`raft log: entry ${next} is durable and committed, but the owner's log does not have it`);
    }
    this.#delivered = indexPlus(next, entries.length - 1);
    return entries;
  }

  /** Makes `takeCommitted` continue after `index`, which it has passed already. */
  redeliver(index: LogIndex): void {
    assert(
      index <= this.#delivered && index >= this.firstIndex - 1,
      `raft log: cannot go back to entry ${index}: entries ${this.firstIndex} to ${this.#delivered} are left`,
    );
    this.#delivered = index;
  }

  /**
   * The index of the next entry to apply. Compacted entries are applied already, so the result is at least
   * `firstIndex`.
   */
  #nextToDeliver(): LogIndex {
    return logIndex(Math.max(this.#delivered + 1, this.#stored.firstIndex));
  }

  #tailFirst(): LogIndex {
    return indexPlus(this.#last, 1 - this.#tail.length);
  }

  #push(entry: Entry): void {
    if (this.#tail.length === 0) {
      const { lastIndex } = this.#stored;
      if (entry.index === INDEX_ZERO || entry.index > lastIndex + 1) {
        broken(
          `raft log: entry ${entry.index} would leave a gap, because the owner's log ends at ${lastIndex}`,
        );
      }
    }
    this.#tail.push(entry);
    this.#tailBytes += entry.data.length;
    this.#last = entry.index;
    this.#lastTerm = entry.term;
    if (entry.kind === "config") this.#history.appended(entry);
  }

  /** Puts `entries[at...]` at `index` and after, truncating what was there. */
  #replaceFrom(entries: readonly Entry[], at: number, index: LogIndex): void {
    if (index <= this.#last) {
      if (index <= this.#commit) {
        throw new PeersLostEntriesError(
          `raft log: the leader would overwrite entry ${index}, which is committed: other nodes have lost committed writes`,
        );
      }
      this.#tail = this.#tail.slice(0, Math.max(0, index - this.#tailFirst()));
      this.#tailBytes = 0;
      for (const entry of this.#tail) this.#tailBytes += entry.data.length;
      this.#persisted = logIndex(Math.min(this.#persisted, index - 1));
      this.#history.cut(index);
    }
    for (; at < entries.length; at++, index = indexPlus(index, 1)) {
      const entry = entries[at]!;
      if (entry.index !== index) {
        broken(`raft log: an append has entry ${entry.index} where ${index} was expected`);
      }
      this.#push(entry);
    }
  }
}

/** A log in which everything up to `last` was compacted. */
function emptyLog(last: LogIndex, lastTerm: Term): LogReader {
  return {
    firstIndex: indexPlus(last, 1),
    lastIndex: last,
    term: (index) => (index === last ? lastTerm : undefined),
    bytesOf: () => 0,
    entries: () => [],
    configurations: () => NOTHING,
  };
}
