import { quoteKey } from "../../../protocol/quote-key.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { wordsOf } from "../import/follow/units.ts";
import { JobError } from "../job.ts";
import { differingLibraries } from "./difference.ts";
import type { Omissions } from "./omissions.ts";
import type { Sides } from "./sides.ts";

type Libraries = ReadonlyMap<string, Uint8Array>;

/** Outlasts the connections of a mirror. */
export interface CopiedLibraries {
  /** What the target had after the last copy; `undefined` before the first one, and during each. */
  ofTarget?: Libraries | undefined;
}

/** Copies the function libraries of a mirror's source, which no feed reports. */
export class LibraryCopier {
  readonly #sides: Sides;
  readonly #omissions: Omissions;
  readonly #copied: CopiedLibraries;
  /** What the source had at the last copy. */
  #known: Libraries | undefined;

  constructor(sides: Sides, omissions: Omissions, copied: CopiedLibraries) {
    this.#copied = copied;
    this.#sides = sides;
    this.#omissions = omissions;
  }

  /** Returns whether the source's libraries have changed since the last call. */
  async copy(): Promise<boolean> {
    const { source, target, writer } = this.#sides;
    const known = this.#known;
    const [libraries, copied] = await Promise.all([source.libraries(), target.libraries()]);
    // The import marks do not protect functions.
    if (differingLibraries(copied, this.#copied.ofTarget ?? copied).length > 0)
      throw new JobError(
        "REPLACED",
        `another client has changed the functions of ${target.name}; another run would replace them`,
      );
    const changed = differingLibraries(libraries, known ?? new Map());
    if (known !== undefined && changed.length === 0) return false;
    const differing = differingLibraries(libraries, copied);
    this.#copied.ofTarget = undefined;
    const errors = new Map<string, string | undefined>();
    // A function may have moved to another library, so all old libraries go first.
    for (const name of differing.filter((name) => copied.has(name)))
      errors.set(name, await writer.changeFunctions(wordsOf("FUNCTION", "DELETE", bytesOfName(name))));
    for (const name of differing.filter((name) => libraries.has(name)))
      errors.set(
        name,
        await writer.changeFunctions(wordsOf("FUNCTION", "LOAD", "REPLACE", libraries.get(name)!)),
      );
    this.#known = libraries;
    this.#copied.ofTarget = await target.libraries();
    const left = differingLibraries(libraries, this.#copied.ofTarget);
    for (const name of [...changed, ...differing]) {
      const problem = left.includes(name) ? `${target.name} refused it: ${errors.get(name)}` : undefined;
      this.#omissions.note(name, problem, () => `the function library ${quoteKey(bytesOfName(name))}`);
    }
    return known !== undefined;
  }
}
