/** The timeout is extended after this many late messages. A single brief outage causes only one or two. */
const LATE_MIN = 3;
/**
 * These three are measured in election timeouts:
 *
 * - `LATE_MAX`: a longer silence counts as an outage, not as a late message.
 * - `SPAN`: the period within which late messages are counted.
 * - `HOLD`: how long the timeout stays extended.
 */
const LATE_MAX = 1.4;
const SPAN = 6;
const HOLD = 20;

/**
 * How long a node may be silent before it counts as dead: an election timeout, and more while messages often
 * arrive late. On a network that loses packets, TCP retransmits them after 0.2 s, 0.6 s, 1.4 s and so on.
 * With a fixed timeout, working leaders would be replaced again and again, although a new leader would suffer
 * the same delays.
 *
 * Leases are not extended: a voter's promise not to vote always lasts for one plain election timeout.
 */
export class Patience {
  readonly #electionTicks: number;
  #now = 0;
  /** The latest late messages, oldest first: the tick of arrival, and the ticks of silence before it. */
  #late: { readonly at: number; readonly gap: number }[] = [];
  #extended: number;
  #until = 0;

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks;
    this.#extended = electionTicks;
  }

  tick(): void {
    this.#now++;
  }

  /**
   * Forgets the late messages when the group wakes up. It was idle for an unknown time, so they say nothing
   * about the network now.
   */
  reset(): void {
    this.#late = [];
    this.#until = 0;
  }

  /** Whether any message was late in the last few election timeouts. */
  get hasLateMessages(): boolean {
    const last = this.#late.at(-1);
    return last !== undefined && this.#now - last.at <= SPAN * this.#electionTicks;
  }

  /** After how many ticks without a message a node counts as dead. */
  get ticks(): number {
    return this.#now < this.#until ? this.#extended : this.#electionTicks;
  }

  /** Records that a message has ended `gap` ticks of silence, and extends the timeout if many are late. */
  heardAfter(gap: number): void {
    const timeout = this.#electionTicks;
    // Ignore a short silence, which is normal. Also ignore a very long one: it comes from a partition or a
    // dead node, where a longer timeout would only delay the next election.
    if (2 * gap <= timeout || gap > LATE_MAX * timeout) return;
    // Count at most one late message per election timeout. Otherwise the end of one partition, when several
    // nodes are heard again at once, would count several times.
    const last = this.#late.at(-1);
    if (last !== undefined && this.#now - last.at < timeout) return;
    this.#late.push({ at: this.#now, gap });
    if (this.#late.length > LATE_MIN) this.#late.shift();
    if (this.#late.length < LATE_MIN || this.#now - this.#late[0]!.at > SPAN * timeout) return;
    const longest = this.#late.reduce((most, late) => Math.max(most, late.gap), this.ticks / 2);
    this.#extended = Math.max(timeout, Math.ceil(2 * longest));
    this.#until = this.#now + HOLD * timeout;
  }
}
