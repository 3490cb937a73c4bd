/** The results that the leader of a group sends to the client's node, in the response to a `search`. */
import { ByteWriter } from "../../protocol/cbor.ts";
import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { RespWriter } from "../../protocol/resp/resp.ts";
import { bytesOfName, nameOfBytes } from "../lib/bytes.ts";
import type { PartialGroup } from "./aggregate/groups.ts";
import { bytesOfValue, textOfNumber } from "./aggregate/values.ts";
import { type Document, InvalidDocument } from "./document.ts";
import { highlighted } from "./highlight.ts";
import { bytesOfHit, type Hit } from "./hits.ts";
import type { Task } from "./task.ts";
import { distanceTo } from "./vector/neighbors.ts";
import type { View } from "./view.ts";
import { limited } from "./work-limit.ts";

/** A part ends after the row with which it reaches this size. */
export const PART_BYTES = 256 * 1024;

export type Part =
  /** The leader does not know the index: it was dropped, or the leader has not heard of it yet. */
  | { readonly state: "unknown" }
  /** The leader does not have the search, for example after a failover. The command must start again. */
  | { readonly state: "gone" }
  /** The group ends before the range of the request. */
  | { readonly state: "split"; readonly end: ShardId }
  | Results;

export interface Results {
  /**
   * With `done`, the total is final, and no requested hit follows the rows. Otherwise the node asks again.
   */
  readonly state: "more" | "done";
  /** When the leader began the search, by its own clock. All parts of one search have the same value. */
  readonly startedMs: number;
  readonly total: number;
  readonly rows: readonly ResultRow[];
  /** These two are only for a task with a `plan`. See `Search.failure`, which comes with `done`. */
  readonly partials?: readonly PartialGroup[] | undefined;
  readonly failure?: string | undefined;
  /** Only for FT.INFO. */
  readonly figures?: IndexFigures | undefined;
}

export interface ResultRow extends Hit {
  readonly fieldCount: number;
  /** The name and the value of each field, as bulk strings of the Redis protocol. */
  readonly content: Uint8Array;
}

/** The state of an index on one replica. */
export interface IndexFigures {
  readonly documents: number;
  readonly failures: number;
  readonly lastFailure?: { readonly key: string; readonly message: string };
  readonly bytes: number;
  /** An estimate of the documents that are not indexed yet, or for which the node has no memory. */
  readonly pendingDocuments: number;
  readonly missingBytes: number;
  readonly isBuilding: boolean;
}

type EncodedRow = readonly [
  key: string,
  shard: ShardId,
  revision: number,
  score: number,
  sortValue: number | string | null,
  finalValue: number | string | null,
  fieldCount: number,
  contentEnd: number,
  sortValues?: unknown,
];
type EncodedResults = Omit<Results, "rows" | "partials"> & {
  readonly rows: EncodedRow[];
  readonly content: Uint8Array;
  readonly partials?: unknown;
};

type OutputSettings = Pick<View, "charge"> & { readonly seed: number };

/** Collects the rows of one part. */
export class ResultsWriter {
  readonly #rows: EncodedRow[] = [];
  readonly #partials: unknown[] = [];
  readonly #content = new ByteWriter(1024);
  readonly #fields = new RespWriter(this.#content);
  #rowBytes = 0;

  get count(): number {
    return this.#rows.length;
  }

  get bytes(): number {
    return this.#rowBytes + this.#content.length;
  }

  /**
   * Adds a hit. With a `document`, also adds the task's outputs, and passes the part's size to `wrote` after
   * each.
   */
  add(
    hit: Hit,
    task: Task,
    document: Document | undefined,
    output: OutputSettings,
    wrote: (bytes: number) => void,
  ): void {
    const { key, shard, revision, score, sortValue = null, finalValue = null } = hit;
    let fieldCount = 0;
    for (const [name, value] of document === undefined ? [] : fieldsOf(document, task, output)) {
      this.#fields.bulk(name);
      this.#fields.bulk(value);
      fieldCount++;
      wrote(this.bytes);
    }
    const end = this.#content.length;
    const row = [key, shard, revision, score, sortValue, finalValue, fieldCount, end] as const;
    this.#rows.push(hit.sortValues ? [...row, replaced(hit.sortValues, undefined, false)] : row);
    this.#rowBytes += bytesOfHit(hit);
  }

  addPartial(partial: PartialGroup): void {
    this.#partials.push(replaced(partial, -0, false));
    this.#rowBytes += bytesOfValue(partial);
  }

  finish({ figures, failure, ...head }: Omit<Results, "rows" | "partials">): Uint8Array {
    const encoded = encodePart({
      ...head,
      ...(figures && { figures }),
      ...(failure && { failure }),
      ...(this.#partials.length > 0 && { partials: this.#partials }),
      rows: this.#rows,
      content: this.#content.view(),
    });
    this.#content.reset();
    return encoded;
  }
}

/** A part cannot have -0 or `undefined`, so `false` stands for them. */
function replaced(value: unknown, from: unknown, to: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => replaced(item, from, to));
  return Object.is(value, from) ? to : value;
}

/** The names and values of the task's outputs. They are borrowed from the document. */
export function* fieldsOf(
  document: Document,
  task: Task,
  output: OutputSettings,
): ReturnType<Document["entries"]> {
  const { outputs, outputsAll, highlight, query } = task;
  const marking = highlight && {
    seed: output.seed,
    charge: limited(output.charge, () => new InvalidDocument("HIGHLIGHT needs too much work for a document")),
  };
  const written = new Set<string>();
  for (const { name, source } of outputs) {
    const value =
      "vector" in source ? textOfDistance(distanceTo(document, source)) : document.replyValue(source);
    if (outputsAll && (value !== undefined || !task.showsShadowed)) written.add(name);
    if (value === undefined) continue;
    const isText = "type" in source && source.type === "TEXT";
    if (isText && highlight !== undefined && (highlight.names?.includes(source.name) ?? true)) {
      const parts = highlighted(value, source, query, highlight, marking!);
      yield [bytesOfName(name), Buffer.concat(parts)];
    } else yield [bytesOfName(name), value];
  }
  if (!outputsAll) return;
  if (task.hiddenName !== undefined) written.add(task.hiddenName);
  for (const entry of document.entries())
    if (written.size === 0 || !written.has(nameOfBytes(entry[0]))) yield entry;
}

function textOfDistance(distance: number | undefined): Uint8Array | undefined {
  return distance === undefined ? undefined : bytesOfName(textOfNumber(distance));
}

/** The names and values in the `content` of a row, as byte strings. */
export function* fieldsIn({ content }: ResultRow): Iterable<readonly [name: string, value: string]> {
  let at = 0;
  const next = (): string => {
    const start = content.indexOf(0x0a, at) + 1;
    const end = start + Number(nameOfBytes(content.subarray(at + 1, start - 2)));
    at = end + 2;
    return nameOfBytes(content.subarray(start, end));
  };
  while (at < content.length) yield [next(), next()];
}

/** The caller owns the result. */
export function encodePart(part: Exclude<Part, Results> | EncodedResults): Uint8Array {
  return new Uint8Array(encodeObject(part));
}

/** The rows are views of `bytes`. Only nodes send parts, so their fields are not checked. */
export function decodePart(bytes: Uint8Array): Part {
  const part = decodeObject(bytes) as Exclude<Part, Results> | EncodedResults;
  if (!("rows" in part)) return part;
  const rows = part.rows.map(
    ([key, shard, revision, score, sortValue, finalValue, fieldCount, end, sortValues], index) => {
      const content = part.content.subarray(part.rows[index - 1]?.[7] ?? 0, end);
      return {
        key,
        shard,
        revision,
        score,
        sortValue: sortValue ?? undefined,
        finalValue: finalValue ?? undefined,
        sortValues: replaced(sortValues, false, undefined) as Hit["sortValues"],
        fieldCount,
        content,
      };
    },
  );
  const { state, startedMs, total, figures, failure } = part;
  const partials = replaced(part.partials, false, -0) as Results["partials"];
  return { state, startedMs, total, figures, failure, partials, rows };
}
