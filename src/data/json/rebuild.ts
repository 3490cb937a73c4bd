/** Removes, adds and moves the children of an array or object, with splices that log little. */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { HELD_ITEM_BYTES, type Work } from "../work-meter.ts";
import { replacing, spliced } from "./splices.ts";
import { COMMA, membersByName, type Value } from "./text.ts";

/** Adjacent children of a container, or a new child from another text. A member includes its name. */
export interface Part {
  readonly text: Uint8Array;
  readonly start: number;
  end: number;
  /** The edits within the part. */
  splices: Splice[];
}

const SEPARATOR = Uint8Array.of(COMMA);

export function partOf({ text, nameStart, end }: Value, splices: Splice[] = []): Part {
  return { text, start: nameStart, end, splices };
}

/** The members of an object that is being edited. A name is the `latin1Of` its canonical text. */
export class Members {
  /** The members before the edit. */
  readonly stored: ReadonlyMap<string, Value>;
  readonly parts: Part[] = [];
  readonly #names: string[] = [];
  readonly #positions = new Map<string, number>();

  constructor(object: Value, work: Work) {
    this.stored = membersByName(object, work);
    work.hold(this.stored.size * 4 * HELD_ITEM_BYTES);
    for (const [name, member] of this.stored) {
      work.charge();
      this.add(name, partOf(member));
    }
  }

  add(name: string, part: Part): void {
    this.#positions.set(name, this.parts.length);
    this.#names.push(name);
    this.parts.push(part);
  }

  edit(name: string, splices: Splice[]): void {
    this.parts[this.#positions.get(name)!]!.splices = splices;
  }

  /** As in Redis, the last member takes the place of the removed one. */
  remove(name: string): void {
    const position = this.#positions.get(name)!;
    const [lastName, last] = [this.#names.pop()!, this.parts.pop()!];
    if (position === this.parts.length) return;
    this.#names[position] = lastName;
    this.parts[position] = last;
    this.#positions.set(lastName, position);
  }
}

/**
 * The splices after which `container` consists of `parts`. Most parts stay where they are, and the others are
 * written again. The largest part always stays.
 */
export function rebuilt(container: Value, parts: readonly Part[], work: Work): Splice[] {
  const sizeOf = (part?: Part): number => (part?.text === container.text ? part.end - part.start : 0);
  let largest = 0;
  for (const [i, part] of parts.entries()) if (sizeOf(part) > sizeOf(parts[largest])) largest = i;
  const splices: Splice[] = [];
  let from = container.start + 1;
  /** The new text after `from`. */
  let gap: Uint8Array[] = [];
  const closeGap = (to: number): void => {
    const isSame =
      gap.length === 0 ? to === from : gap.length === 1 && gap[0] === SEPARATOR && to === from + 1;
    if (!isSame) splices.push(replacing(from, to, concatBytes(gap)));
  };
  for (const [i, part] of parts.entries()) {
    work.charge();
    if (i > 0) gap.push(SEPARATOR);
    const next = parts[i + 1];
    const isInOrder =
      (sizeOf(next) === 0 || next!.start > part.start) && (i > largest || part.start < parts[largest]!.start);
    if (sizeOf(part) === 0 || part.start < from || !(i === largest || isInOrder)) {
      gap.push(spliced(part, part.splices, work));
      continue;
    }
    closeGap(part.start);
    for (const splice of part.splices) splices.push(splice);
    from = part.end;
    gap = [];
  }
  closeGap(container.end - 1);
  return splices;
}
