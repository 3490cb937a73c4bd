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
import { Refusal } from "./items.ts";
import { JobError } from "./job.ts";
import { isRejection } from "./retries.ts";

/** For each kind, the word that begins its warnings, and its nouns in the summary. */
const KINDS = {
  /** A key, a record, a library or a part of one is missing from the copy. */
  skipped: ["skipped", "skipped item", "skipped items"],
  /** Something has arrived, but differs or may differ from the source. */
  altered: ["altered", "altered item", "altered items"],
  /** The target has kept its own version of a key or a library, which differs from the source's. */
  existing: ["kept", "existing item that differs", "existing items that differ"],
  /** A search index or an alias is missing from the copy. */
  indexes: ["skipped", "skipped search index", "skipped search indexes"],
  /** The target cannot hold a keyspace. */
  keyspaces: ["left out", "keyspace that is left out", "keyspaces that are left out"],
  /** The copy may not show one moment of the source, or not the wanted moment. */
  inconsistent: ["inconsistent", "possible inconsistency", "possible inconsistencies"],
  /** The job could not find out whether something is complete. */
  unchecked: ["cannot check", "check that was not possible", "checks that were not possible"],
} as const;

export type OmissionKind = keyof typeof KINDS;
export const OMISSION_KINDS = Object.keys(KINDS) as readonly OmissionKind[];

/** What an omission concerns. If it is empty, the reason names the subject. */
export interface Subject {
  readonly keyspace?: string | undefined;
  readonly key?: Uint8Array | undefined;
  /** The position in a text file. */
  readonly line?: number | undefined;
  /** The reason names the part of the keyspace that is affected, such as an index. */
  readonly isPart?: boolean | undefined;
}

interface Problem {
  readonly kind: OmissionKind;
  readonly keyspace: string | undefined;
  readonly key: unknown;
  readonly line: number | undefined;
  readonly reason: string;
}

const LISTED_MAX = 1000;
const LISTED_KEY_BYTES_MAX = 1024;
const HELD_MAX = 10_000;

/** Prints each omission as a warning at once, and keeps only the counts and the first omissions. */
export class Omissions {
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

  /** Adds the subject as `skipped`. Throws `error` again unless it concerns only this subject. */
  addError(subject: Subject, error: unknown): void {
    if (!(error instanceof Refusal || error instanceof RdbError || isRejection(error))) throw error;
    this.add("skipped", subject, error.message);
  }

  /** Adds an omission that `withdraw` can take back, unless one with this `id` is held already. */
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

  /** Does nothing if no omission with this `id` is held. */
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

  /** Without a kind, counts all omissions, also the accepted ones. */
  count(kind?: OmissionKind): number {
    if (kind !== undefined) return this.#counts.get(kind) ?? 0;
    return this.#counts.values().reduce((sum, count) => sum + count, 0);
  }

  accepts(kind: OmissionKind): boolean {
    return this.#accepted.includes(kind);
  }

  /** Whether the user has accepted all omissions so far. */
  get areAccepted(): boolean {
    return this.#found.every((kind) => this.accepts(kind));
  }

  /** A line for the end of the output; `undefined`: there are no omissions. */
  get summary(): string | undefined {
    const found = this.#found;
    if (found.length === 0) return undefined;
    const counts = found.map((kind) => counted(this.count(kind), KINDS[kind][1], KINDS[kind][2])).join(", ");
    if (this.areAccepted) return `accepted: ${counts}`;
    return `not complete: the warnings name ${counts}; to accept that, pass --accept ${found.join()}`;
  }

  /** Throws unless `areAccepted`. A job calls this before a step that declares its copy complete. */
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
