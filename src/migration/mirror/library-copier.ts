import { quoteKey } from "../../../protocol/quote-key.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { differingLibraries } from "../difference.ts";
import { wordsOf } from "../import/follow/units.ts";
import { type Job, JobError } from "../job.ts";
import type { Sides } from "./sides.ts";

type Libraries = ReadonlyMap<string, Uint8Array>;

/** Begins the ids of the omissions of libraries. */
const LIBRARY_ID = "library ";

/** Outlasts the connections of a mirror. */
export interface CopiedLibraries {
  /** What the target had after the last copy; `undefined` before the first one, and during each. */
  ofTarget?: Libraries | undefined;
}

/** Copies the function libraries of a mirror's source, which no feed reports. */
export class LibraryCopier {
  readonly #sides: Sides;
  readonly #omissions: Job["omissions"];
  readonly #copied: CopiedLibraries;
  /** What the source had at the last copy. */
  #known: Libraries | undefined;

  constructor(sides: Sides, omissions: Job["omissions"], copied: CopiedLibraries) {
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
    const ids = left.map((name) => LIBRARY_ID + name);
    for (const id of this.#omissions.heldIds)
      if (id.startsWith(LIBRARY_ID) && !ids.includes(id)) this.#omissions.withdraw(id);
    for (const [at, name] of left.entries()) {
      const reason = `the function library ${quoteKey(bytesOfName(name))}: ${target.name} refused it: ${errors.get(name)}`;
      this.#omissions.hold(ids[at]!, "skipped", {}, reason);
    }
    return known !== undefined;
  }
}
