/**
 * Everything that the checks know about one Raft group, from all its members. Nothing in it may ever change.
 */
export class GroupHistory {
  /** For messages. */
  readonly name: string;
  /** By term: the node seen as the leader. */
  readonly leaders = new Map<number, string>();
  /** By term and voter: the candidate that got the vote. */
  readonly votes = new Map<string, string>();
  /** By index and term of an entry that starts a joint configuration: both voter sets. */
  readonly joint = new Map<string, readonly (readonly string[])[]>();
  /** By index and term: the entry's content, and the term of the entry before it. */
  readonly #entries = new Map<string, { readonly content: string; prevTerm: number | undefined }>();
  /** By index and term of an entry that changes the members: the new members. */
  readonly #members = new Map<string, string>();
  /** By index: the term of the committed entry, and the latest term in which it can have been committed. */
  readonly #committed: { readonly term: number; readonly inTerm: number; readonly atMs: number }[] = [];
  /** By term of a leader: the terms of the entries that it sent, by index. */
  readonly #entriesSent = new Map<number, Map<number, number>>();

  /** The last entry of the parent, if a split created the group. */
  origin: { readonly index: number; readonly term: number } | undefined;

  constructor(name: string) {
    this.name = name;
  }

  /**
   * Begins the history of a child: it shares the entries up to the split at `index`, and the leader of that
   * entry's term.
   */
  inherit(parent: GroupHistory, index: number): void {
    const term = parent.committedTerm(index)!;
    this.origin = { index, term };
    this.#committed.push(...parent.#committed.slice(0, index));
    this.leaders.set(term, parent.leaders.get(term)!);
  }

  /** The last entry that is known to be committed. */
  get commit(): number {
    return this.#committed.length;
  }

  committedTerm(index: number): number | undefined {
    return this.#committed[index - 1]?.term;
  }

  /** The last entry that was committed in a term before `term`. */
  commitBefore(term: number): number {
    return this.#committed.findLastIndex(({ inTerm }) => inTerm < term) + 1;
  }

  /** When the entry was seen to be committed. */
  committedAtMs(index: number): number | undefined {
    return this.#committed[index - 1]?.atMs;
  }

  /** The entry after `commit` is committed. */
  commits(term: number, inTerm: number, atMs: number): void {
    this.#committed.push({ term, inTerm, atMs });
  }

  /** The leader of `inTerm` has sent the entry. */
  noteSent(inTerm: number, index: number, term: number): void {
    let sent = this.#entriesSent.get(inTerm);
    if (sent === undefined) {
      sent = new Map();
      this.#entriesSent.set(inTerm, sent);
    }
    sent.set(index, term);
  }

  /** The term of the entry that the leader of `inTerm` has at `index`, if it ever sent it. */
  sentTerm(inTerm: number, index: number): number | undefined {
    return this.#entriesSent.get(inTerm)?.get(index);
  }

  /**
   * Describes a contradiction between this entry and what is known about it. `undefined` if there is none.
   */
  entryProblem(
    index: number,
    term: number,
    content: string,
    prevTerm: number | undefined,
  ): string | undefined {
    const key = `${index} of term ${term}`;
    const known = this.#entries.get(key);
    if (known === undefined) {
      this.#entries.set(key, { content, prevTerm });
      return undefined;
    }
    if (known.content !== content) return `entry ${key} is ${content}; it was ${known.content}`;
    known.prevTerm ??= prevTerm;
    if (prevTerm === undefined || prevTerm === known.prevTerm) return undefined;
    return `entry ${key} follows on one of term ${prevTerm}; it was term ${known.prevTerm}`;
  }

  /**
   * Describes a contradiction between these members and what is known about them. `undefined` if there is
   * none.
   */
  membersProblem(index: number, term: number, members: string): string | undefined {
    const key = `${index} of term ${term}`;
    const known = this.#members.get(key) ?? members;
    this.#members.set(key, known);
    return known === members ? undefined : `with entry ${key} the members are ${members}; they were ${known}`;
  }
}
