/**
 * The one rule for the result of `import`, `export`, `backup`, `restore` and `compare`: a job reports here
 * all that it has left out, changed or could not check. The command then exits with 1, unless the user has
 * accepted that kind of omission.
 *
 * @example
 * job.omissions.add("skipped", { keyspace, key }, "the value is too large");
 */
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { quoteKey } from "../../protocol/quote-key.ts";
import { counted } from "../lib/counted.ts";
import { bytesAsJson } from "../lib/json-bytes.ts";
import { RdbError } from "../redis/rdb/value.ts";
import { type OmissionKind, Refusal, type Subject } from "./items.ts";
import { JobError, type JobOmissions, type Problem } from "./job.ts";
import { isRejection } from "./retries.ts";

/** For each kind, the word that begins its warnings, and its nouns in the summary. */
const KINDS: Readonly<Record<OmissionKind, readonly [string, string, string]>> = {
  skipped: ["skipped", "skipped item", "skipped items"],
  altered: ["altered", "altered item", "altered items"],
  existing: ["kept", "existing item that differs", "existing items that differ"],
  indexes: ["skipped", "skipped search index", "skipped search indexes"],
  keyspaces: ["left out", "keyspace that is left out", "keyspaces that are left out"],
  inconsistent: ["inconsistent", "possible inconsistency", "possible inconsistencies"],
  unchecked: ["cannot check", "check that was not possible", "checks that were not possible"],
};

export const OMISSION_KINDS = Object.keys(KINDS) as readonly OmissionKind[];

const LISTED_MAX = 1000;
const LISTED_KEY_BYTES_MAX = 1024;
const HELD_MAX = 10_000;

/** Prints each omission as a warning at once, and keeps only the counts and the first omissions. */
export class Omissions implements JobOmissions {
  readonly #warn: (text: string) => void;
  readonly #accepted: readonly OmissionKind[];
  readonly #counts = new Map<OmissionKind, number>();
  readonly #listed: Problem[] = [];
  readonly #held = new Map<string, { readonly problem: Problem; readonly name: string }>();

  constructor(warn: (text: string) => void, accepted: readonly OmissionKind[] = []) {
    this.#warn = warn;
    this.#accepted = accepted;
  }

  add(kind: OmissionKind, subject: Subject, reason: string): void {
    const problem = this.#report(kind, subject, reason);
    if (this.#listed.length < LISTED_MAX) this.#listed.push(problem);
  }

  addError(subject: Subject, error: unknown): void {
    if (!(error instanceof Refusal || error instanceof RdbError || isRejection(error))) throw error;
    this.add("skipped", subject, error.message);
  }

  hold(id: string, kind: OmissionKind, subject: Subject, reason: string): void {
    if (this.#held.has(id)) return;
    this.#held.set(id, {
      problem: this.#report(kind, subject, reason),
      name: (!subject.isPart && describe(subject)) || reason,
    });
    if (this.#held.size > HELD_MAX)
      throw new JobError(
        "BAD_INPUT",
        `more than ${HELD_MAX} keys cannot be copied; leave them behind with --exclude or --exclude-type`,
      );
  }

  withdraw(id: string): void {
    const held = this.#held.get(id);
    if (held === undefined) return;
    this.#held.delete(id);
    this.#counts.set(held.problem.kind, this.count(held.problem.kind) - 1);
    this.#warn(`no longer a problem: ${held.name}`);
  }

  get heldIds(): readonly string[] {
    return [...this.#held.keys()];
  }

  count(kind?: OmissionKind): number {
    if (kind !== undefined) return this.#counts.get(kind) ?? 0;
    return this.#counts.values().reduce((sum, count) => sum + count, 0);
  }

  accepts(kind: OmissionKind): boolean {
    return this.#accepted.includes(kind);
  }

  get areAccepted(): boolean {
    return this.#found.every((kind) => this.accepts(kind));
  }

  get summary(): string | undefined {
    const found = this.#found;
    if (found.length === 0) return undefined;
    const counts = found.map((kind) => counted(this.count(kind), KINDS[kind][1], KINDS[kind][2])).join(", ");
    if (this.areAccepted) return `accepted: ${counts}`;
    return `not complete: the warnings name ${counts}; to accept that, pass --accept ${found.join()}`;
  }

  expectAccepted(): void {
    if (!this.areAccepted) throw new JobError("INCOMPLETE", `the copy is ${this.summary}`);
  }

  json(): { readonly skipped: number; readonly problems: readonly Problem[] } {
    const problems = [...this.#listed, ...this.#held.values().map(({ problem }) => problem)];
    return { skipped: this.count(), problems: problems.slice(0, LISTED_MAX) };
  }

  get #found(): OmissionKind[] {
    return OMISSION_KINDS.filter((kind) => this.count(kind) > 0);
  }

  #report(kind: OmissionKind, subject: Subject, reason: string): Problem {
    const { keyspace, key, line } = subject;
    this.#warn(`${`${KINDS[kind][0]} ${describe(subject)}`.trimEnd()}: ${reason}`);
    this.#counts.set(kind, this.count(kind) + 1);
    return { kind, keyspace, key: key && bytesAsJson(key.subarray(0, LISTED_KEY_BYTES_MAX)), line, reason };
  }
}

function describe({ keyspace, key, line, isPart }: Subject): string {
  const hasKeyspace = keyspace !== undefined && (keyspace !== DEFAULT_KEYSPACE || key === undefined);
  return [
    line !== undefined && `line ${line}`,
    hasKeyspace && `${isPart ? "in " : ""}keyspace ${keyspace}`,
    key !== undefined && `key ${quoteKey(key)}`,
  ]
    .filter(Boolean)
    .join(", ");
}
