import { checkLength } from "../commands/string-value.ts";
import { CommandError } from "../errors.ts";

/** A node serves no other request while it builds a value. */
export const BUILT_ELEMENTS_MAX = 250_000;
const ELEMENTS_PER_HEARTBEAT = 256;

/** Counts the elements of one value while it is built, and keeps the node's heartbeats going. */
export class BuildLimit {
  readonly #keepAlive: () => void;
  #count = 0;

  constructor(keepAlive: () => void) {
    this.#keepAlive = keepAlive;
  }

  /** Reads all elements before it passes the first one on. Reading is cheap, so a refusal comes before the expensive work. */
  *take<Element>(elements: Iterable<Element>): Generator<Element, void> {
    const all: Element[] = [];
    for (const element of elements) {
      all.push(element);
      if (++this.#count % ELEMENTS_PER_HEARTBEAT === 0) this.#keepAlive();
      if (this.#count > BUILT_ELEMENTS_MAX) {
        throw new CommandError(
          `ERR the value has more than ${BUILT_ELEMENTS_MAX} elements; nothing was changed`,
        );
      }
    }
    for (let i = 0; i < all.length; i++) {
      if ((i + 1) % ELEMENTS_PER_HEARTBEAT === 0) this.#keepAlive();
      yield all[i]!;
    }
  }
}

/** A compressed element can be longer than the arguments that other commands take. */
export function checked(element: Uint8Array): Uint8Array {
  checkLength(element.length);
  return element;
}
