import { nameOfBytes } from "../../lib/bytes.ts";
import type { Destination } from "./destinations.ts";
import { type SmallWrite, type WriteSettings, writeAll } from "./small-writes.ts";

const ROUND_KEYS = 8192;
const ROUND_BYTES = 3 * 1024 * 1024;
const ROUNDS_IN_FLIGHT = 2;

interface Round {
  readonly destination: Destination;
  /** By `nameOfBytes` of the key. */
  readonly writes: Map<string, SmallWrite>;
  done?: Promise<void>;
}

/**
 * Collects small writes into rounds, and keeps a few rounds in flight. Writes of one key take effect in their
 * order.
 */
export class ImportQueue {
  readonly #settings: WriteSettings;
  /** A source may alternate between keyspaces, so each has its own round. The limits apply to their sum. */
  readonly #open = new Map<Destination, Round>();
  #openKeys = 0;
  #openBytes = 0;
  readonly #sent: Round[][] = [];

  constructor(settings: WriteSettings) {
    this.#settings = settings;
  }

  /** The caller must await a promise before it adds more. */
  add(destination: Destination, write: SmallWrite): Promise<void> | undefined {
    const { item, value } = write;
    const name = nameOfBytes(item.key);
    for (const rounds of this.#sent) {
      for (const round of rounds) {
        if (round.destination === destination && round.writes.has(name))
          return this.#wait(0).then(() => this.add(destination, write));
      }
    }
    let round = this.#open.get(destination);
    if (round === undefined) {
      round = { destination, writes: new Map() };
      this.#open.set(destination, round);
    }
    const earlier = round.writes.get(name);
    if (earlier !== undefined) {
      const { replaces } = this.#settings;
      this.#settings.done(destination, replaces ? earlier : write, replaces);
      if (!replaces) return this.#settings.check(destination, write, earlier);
    }
    round.writes.set(name, write);
    this.#openBytes += item.key.length + (value instanceof Uint8Array ? value : value.payload).length;
    this.#openKeys += weightOf(write);
    if (this.#openKeys < ROUND_KEYS && this.#openBytes < ROUND_BYTES) return undefined;
    // A large value is in memory several times.
    if (this.#openBytes > 2 * ROUND_BYTES) return this.flush();
    this.#send();
    return this.#wait(ROUNDS_IN_FLIGHT - 1);
  }

  /** Resolves when all writes are done. */
  flush(): Promise<void> {
    this.#send();
    return this.#wait(0);
  }

  /** Waits for the writes in flight after a failure, and sends no more. */
  async abandon(): Promise<void> {
    await Promise.allSettled(this.#sent.flat().map(({ done }) => done));
  }

  #send(): void {
    const rounds = [...this.#open.values()];
    this.#open.clear();
    this.#openKeys = 0;
    this.#openBytes = 0;
    for (const round of rounds) {
      round.done = writeAll(this.#settings, round.destination, round.writes.values());
      // `#wait` reports the failure.
      round.done.catch(() => undefined);
    }
    this.#sent.push(rounds);
  }

  async #wait(remaining: number): Promise<void> {
    while (this.#sent.length > remaining) {
      for (const { done } of this.#sent[0]!) await done;
      this.#sent.shift();
    }
  }
}

/**
 * The work of a write for the leader, in strings. If each RESTORE counted as one, the last of a round would
 * wait beyond its timeout.
 */
function weightOf({ value }: SmallWrite): number {
  return value instanceof Uint8Array ? 1 : 8 + value.payload.length / 32;
}
