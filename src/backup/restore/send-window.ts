/**
 * Bounds the bytes of the requests in flight. Once one has failed, `room` and `drain` reject with its error.
 */
export class SendWindow {
  readonly #bytesMax: number;
  #bytes = 0;
  #failure: { readonly error: unknown } | undefined;
  #onChange: (() => void) | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** `bytes` must be positive. */
  add(bytes: number, request: Promise<void>): void {
    this.#bytes += bytes;
    void request
      .catch((error: unknown) => {
        this.#failure ??= { error };
      })
      .then(() => {
        this.#bytes -= bytes;
        this.#onChange?.();
      });
  }

  /** Only one caller may wait at a time. */
  room(): Promise<void> {
    return this.#untilAtMost(this.#bytesMax);
  }

  drain(): Promise<void> {
    return this.#untilAtMost(0);
  }

  async #untilAtMost(bytes: number): Promise<void> {
    while (this.#failure === undefined && this.#bytes > bytes) {
      await new Promise<void>((resolve) => {
        this.#onChange = resolve;
      });
    }
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}
