/** How many events are kept for the report of a failed run. */
const EVENTS_KEPT = 40;

/**
 * The trace of a run: a hash of everything that happened, which is the same in all runs of a seed, and the
 * events for people to read.
 */
export class Trace {
  readonly #nowMs: () => number;
  #show: ((line: string) => void) | undefined;
  readonly #last: string[] = [];
  #low = 0x9e3779b9;
  #high = 0x85ebca6b;
  #events = 0;

  /** `show` gets every event as a line. */
  constructor(nowMs: () => number, show?: (line: string) => void) {
    this.#nowMs = nowMs;
    this.#show = show;
  }

  /** Whether every event is shown. */
  get isShown(): boolean {
    return this.#show !== undefined;
  }

  /** The number of events, those without a description included. */
  get events(): number {
    return this.#events;
  }

  /** 16 hexadecimal digits. */
  get hash(): string {
    const word = (part: number): string => (part >>> 0).toString(16).padStart(8, "0");
    return word(this.#high) + word(this.#low);
  }

  /** The last events, as lines. */
  get last(): readonly string[] {
    return this.#last;
  }

  /** Adds an event without a description to the hash, as a 32-bit number. */
  mix(number: number): void {
    this.#events++;
    this.#low = Math.imul(this.#low ^ number, 0x01000193);
    this.#high = (Math.imul(this.#high, 31) + (this.#low >>> 15)) | 0;
  }

  /** Adds an event with a description. */
  add(event: string): void {
    const line = `${this.#nowMs().toFixed(2).padStart(9)}  ${event}`;
    this.mix(Bun.hash.xxHash32(line));
    this.#last.push(line);
    if (this.#last.length > EVENTS_KEPT) this.#last.shift();
    this.#show?.(line);
  }

  /** Shows nothing more. Clients of a failed run may still report the requests that it has ended. */
  end(): void {
    this.#show = undefined;
  }

  /** Shows a detail if every event is shown. It does not change the hash. */
  detail(event: () => string): void {
    if (this.#show !== undefined) this.#show(`${this.#nowMs().toFixed(2).padStart(9)}    ${event()}`);
  }
}
