/** Notices when a request stops arriving halfway. */
export class UnfinishedRequest {
  readonly #stalledMsMax: number;
  #bytes = 0;
  #sinceMs = 0;

  /** `stalledMsMax`: how long a started request may go without new bytes. */
  constructor(stalledMsMax: number) {
    this.#stalledMsMax = stalledMsMax;
  }

  /**
   * Why the connection must be closed; `undefined` if it may stay. `bytes`: received of the request so far, 0
   * between requests.
   */
  verdict(nowMs: number, bytes: number): string | undefined {
    if (bytes === 0 || bytes !== this.#bytes) {
      this.#bytes = bytes;
      this.#sinceMs = nowMs;
      return undefined;
    }
    const stalledMs = nowMs - this.#sinceMs;
    if (stalledMs <= this.#stalledMsMax) return undefined;
    return `${bytes} bytes of a request came, and nothing of its rest for ${Math.round(stalledMs)} ms`;
  }
}
