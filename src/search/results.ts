/** The results that the leader of a group sends to the client's node, in the response to a `search`. */
import { ByteWriter } from "../../protocol/cbor.ts";
import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { RespWriter } from "../../protocol/resp/resp.ts";
import { bytesOfName, nameOfBytes } from "../lib/bytes.ts";
import type { Document } from "./document.ts";
import type { Hit } from "./hits.ts";
import type { Task } from "./task.ts";

/** A part ends after the row with which it reaches this size. */
export const PART_BYTES = 256 * 1024;
const ROW_BYTES = 48;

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
  readonly total: number;
  readonly rows: readonly ResultRow[];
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
  fieldCount: number,
  contentEnd: number,
];
type EncodedResults = Omit<Results, "rows"> & { readonly rows: EncodedRow[]; readonly content: Uint8Array };

/** Collects the rows of one part. */
export class ResultsWriter {
  readonly #rows: EncodedRow[] = [];
  readonly #content = new ByteWriter(1024);
  readonly #fields = new RespWriter(this.#content);
  #rowBytes = 0;

  get count(): number {
    return this.#rows.length;
  }

  get bytes(): number {
    return this.#rowBytes + this.#content.length;
  }

  /** Adds a hit. With a `document`, also adds the task's outputs, and calls `wrote` after each. */
  add(hit: Hit, task: Task, document: Document | undefined, wrote: () => void): void {
    const { key, shard, revision, score, sortValue = null } = hit;
    let fieldCount = 0;
    for (const [name, value] of document === undefined ? [] : fieldsOf(document, task)) {
      this.#fields.bulk(name);
      this.#fields.bulk(value);
      fieldCount++;
      wrote();
    }
    this.#rows.push([key, shard, revision, score, sortValue, fieldCount, this.#content.length]);
    this.#rowBytes += ROW_BYTES + key.length + (typeof sortValue === "string" ? sortValue.length : 0);
  }

  finish({ figures, ...head }: Omit<Results, "rows">): Uint8Array {
    const content = this.#content.view();
    const encoded = encodePart({ ...head, ...(figures && { figures }), rows: this.#rows, content });
    this.#content.reset();
    return encoded;
  }
}

function* fieldsOf(document: Document, { outputs, outputsAll }: Task): ReturnType<Document["entries"]> {
  for (const { name, source } of outputs) {
    const value = document.replyValue(source);
    if (value !== undefined) yield [bytesOfName(name), value];
  }
  if (!outputsAll) return;
  const written = new Set(outputs.map(({ name }) => name));
  for (const entry of document.entries())
    if (written.size === 0 || !written.has(nameOfBytes(entry[0]))) yield entry;
}

/** The caller owns the result. */
export function encodePart(part: Exclude<Part, Results> | EncodedResults): Uint8Array {
  return new Uint8Array(encodeObject(part));
}

/** The rows are views of `bytes`. Only nodes send parts, so their fields are not checked. */
export function decodePart(bytes: Uint8Array): Part {
  const part = decodeObject(bytes) as Exclude<Part, Results> | EncodedResults;
  if (!("rows" in part)) return part;
  const rows = part.rows.map(([key, shard, revision, score, sortValue, fieldCount, end], index) => {
    const content = part.content.subarray(part.rows[index - 1]?.[6] ?? 0, end);
    return { key, shard, revision, score, sortValue: sortValue ?? undefined, fieldCount, content };
  });
  return { state: part.state, total: part.total, figures: part.figures, rows };
}
