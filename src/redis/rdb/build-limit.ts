import { FIXED_LIMITS } from "../../../protocol/step-limits.ts";
import type { Work } from "../../data/work-meter.ts";
import { checkLength } from "../commands/string-value.ts";
import { CommandError } from "../errors.ts";

/** A node serves no other request while it builds a value. */
export const BUILT_ELEMENTS_MAX = 250_000;

/** Counts the elements of one value while it is built. */
export class BuildLimit {
  readonly #work: Work;
  #count = 0;

  constructor(work: Work) {
    this.#work = work;
  }

  /** Reads all elements. Reading is cheap, so a refusal comes before the expensive work. */
  take<Element>(elements: Iterable<Element>): Element[] {
    const all: Element[] = [];
    for (const element of elements) {
      all.push(element);
      this.#work.chargeBytes();
      if (++this.#count > BUILT_ELEMENTS_MAX) {
        throw new CommandError(
          `ERR the value has more than ${BUILT_ELEMENTS_MAX} elements; nothing was changed`,
        );
      }
    }
    return all;
  }
}

/** A compressed element can be longer than the arguments that other commands take. */
export function checked(element: Uint8Array, limits = FIXED_LIMITS): Uint8Array {
  checkLength(element.length, limits);
  return element;
}
