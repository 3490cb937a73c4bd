/** Executes the requests of a restore (`RestoreData`) on a group's leader. */
import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { errorResponse, ProtocolError } from "../../../protocol/errors.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import { decodeMutation, encodeMutation } from "../../../protocol/log/mutations.ts";
import type { RestoreData } from "../../../protocol/messages.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { DataError } from "../../data/errors.ts";
import type { EntryEncoder } from "../state/entry-codec.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import {
  type ClusterRestore,
  type GroupRestore,
  RESTORE_REPLACED,
  refusalOfEpoch,
} from "../state/restore-state.ts";
import type { Overlay } from "./overlay.ts";
import { RestoredMutations } from "./restored-mutations.ts";

export interface RestoreOutcome {
  readonly response: WriteResponse;
  /** The group's revision after the request. Its mutations are in the overlay. */
  readonly revision: number;
  /** See `WriteSizes.editedBytes`. */
  readonly editedBytes: number;
}

const HAS_KEYS = errorResponse(
  "BAD_REQUEST",
  "the cluster has keys, and a restore needs an empty cluster; start a new one, or put keys back with flotilla restore --prefix",
);
const PAGES_BYTES = 512 * 1024;
/** Leaves room for the revisions of centuries. */
const BASE_REVISION_MAX = 2 ** 52;

export class RestoreExecutor {
  /** The group's restore after the pending writes. */
  current: GroupRestore | undefined;
  readonly #machine: Pick<KeyValueMachine, "data" | "activeRestore">;
  readonly #overlay: Overlay;
  readonly #cluster: () => ClusterRestore | undefined;

  constructor(
    machine: Pick<KeyValueMachine, "data" | "activeRestore">,
    overlay: Overlay,
    cluster: () => ClusterRestore | undefined,
  ) {
    this.#machine = machine;
    this.#overlay = overlay;
    this.#cluster = cluster;
  }

  /** The error for a request of another restore than the running one. A session must not remember it. */
  refusalOf({ step, epoch }: RestoreData): WriteResponse | undefined {
    if (step === "check") return undefined;
    const isOwn =
      step === "begin"
        ? epoch >= (this.current?.epoch ?? 0)
        : epoch === this.current?.epoch && epoch === this.#machine.activeRestore?.epoch;
    return refusalOfEpoch(this.#cluster(), epoch) ?? (isOwn ? undefined : RESTORE_REPLACED);
  }

  /** `revision`: that of the last executed write. Throws `DataError` for invalid data. */
  execute(request: RestoreData, revision: number, nowMs: number, encoder: EntryEncoder): RestoreOutcome {
    try {
      switch (request.step) {
        case "check":
        case "begin":
          return this.#begin(request, revision, nowMs, encoder);
        case "add":
        case "replay":
          return this.#write(request, revision);
        case "readPages":
          return { response: this.#readPages(request), revision, editedBytes: 0 };
        case "merge":
          throw new DataError("BAD_REQUEST", "only a leaderless keyspace has records");
      }
    } catch (error) {
      throw error instanceof ProtocolError ? new DataError("BAD_REQUEST", error.message) : error;
    }
  }

  #begin(
    { step, epoch, position }: RestoreData,
    revision: number,
    nowMs: number,
    encoder: EntryEncoder,
  ): RestoreOutcome {
    const { current } = this;
    const { data } = this.#machine;
    const isUnfinished = current !== undefined && current.epoch !== this.#cluster()?.finishedEpoch;
    if (!isUnfinished && (this.#overlay.mutations.some(({ kind }) => kind === "put") || data.hasKeys(nowMs)))
      return { response: HAS_KEYS, revision, editedBytes: 0 };
    const response = integer(data.shards.end);
    if (step === "check" || current?.epoch === epoch) return { response, revision, editedBytes: 0 };
    if (position > BASE_REVISION_MAX)
      throw new DataError("BAD_REQUEST", `the revision ${position} is too high`);
    const baseRevision = Math.max(revision + 1, position + 1, revisionAt(nowMs));
    encoder.add({ kind: "effects", revision: baseRevision, completion: undefined, mutations: [] });
    encoder.add({ kind: "restore", step: "begin", epoch });
    this.current = { epoch, baseRevision };
    return { response, revision: baseRevision, editedBytes: 0 };
  }

  #write({ step, position, data }: RestoreData, revision: number): RestoreOutcome {
    const { baseRevision } = this.current!;
    const mutations = new RestoredMutations(this.#machine.data, this.#overlay, baseRevision, step === "add");
    let done = revision - baseRevision;
    const reader = new CborReader(data);
    // A request that has overtaken its predecessor does nothing, and a repeated one skips what the group has.
    for (let at = position; at <= done && reader.remaining > 0 && !mutations.isFull; at++) {
      const mutation = decodeMutation(reader);
      if (at < done) continue;
      mutations.add(mutation, revision + 1);
      done++;
    }
    return { response: integer(done), revision: baseRevision + done, editedBytes: mutations.editedBytes };
  }

  #readPages({ position, data }: RestoreData): WriteResponse {
    const group = this.#machine.data;
    const copy = decodeMutation(new CborReader(data));
    if (copy.kind !== "copyPages" || !hasShard(group.shards, copy.fromShard))
      throw new DataError("BAD_REQUEST", "expected a copy of this group's pages");
    const { shard, keyspace, id } = copy;
    const writer = new ByteWriter();
    for (const [page, value] of group.pages(copy.fromShard, keyspace, copy.fromId, position)) {
      encodeMutation(writer, { kind: "putPage", shard, keyspace, id, page, value });
      if (writer.length >= PAGES_BYTES) break;
    }
    return { kind: "value", value: writer.copy(), ageMs: 0 };
  }
}

/**
 * A revision above all that any group has issued until this log time: no group executes a million writes per
 * second.
 */
export function revisionAt(timeMs: number): number {
  return timeMs * 1000;
}

function integer(value: number): WriteResponse {
  return { kind: "integer", value: BigInt(value) };
}
