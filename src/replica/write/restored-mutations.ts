import { KEY_TYPES } from "../../../protocol/key-types.ts";
import { CALL_BYTES_MAX, LARGE_VALUE_BYTES_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { revisionOfId } from "../../../protocol/log/batch-commands.ts";
import {
  isKeyMutation,
  type KeyMutation,
  type Mutation,
  type PageMutation,
} from "../../../protocol/log/mutations.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { headerBytesOf, usageOf } from "../../data/collection-header.ts";
import { EditedEntry, plainEntry } from "../../data/edited-entry.ts";
import { DataError } from "../../data/errors.ts";
import { firstDeadlineOf } from "../../data/field-expiry.ts";
import { decodeReceipt } from "../../data/receipts.ts";
import { NO_EVENT, type Settlement } from "../../data/transaction.ts";
import { lengthOf } from "../../data/value-parts.ts";
import { lengthAfterSplice } from "../../lib/splices.ts";
import type { GroupData } from "../state/group-data.ts";
import { holdsReceipts } from "../state/hidden-keyspaces.ts";
import { loggedBytesOf } from "./compact-mutations.ts";
import type { Overlay } from "./overlay.ts";
import { FULL_EDITED_BYTES } from "./write-sizes.ts";

const FULL_LOGGED_BYTES = 1024 * 1024;
/** What a mutation counts whose cost the leader does not know: it copies pages, or deletes a range. */
const RANGE_BYTES = FULL_EDITED_BYTES / 16;
/** Moving this many bytes within a value costs about as much as rewriting one byte in the engine. */
const MOVED_PER_EDITED_BYTE = 16;
/** A page holds one element at most, and some bytes besides it. */
const PAGE_MARGIN_BYTES = CALL_BYTES_MAX - VALUE_BYTES_MAX;
const PAGE_NUMBER_END = 2 ** 48;

/**
 * Adds the mutations of one request of a restore to the overlay. Replicas stop at a mutation that they cannot
 * apply, so this refuses those. Expired keys count as present, because a later mutation may extend their
 * deadline.
 */
export class RestoredMutations {
  editedBytes = 0;
  readonly #data: GroupData;
  readonly #overlay: Overlay;
  readonly #baseRevision: number;
  readonly #areKeysNew: boolean;
  #loggedBytes = 0;

  constructor(data: GroupData, overlay: Overlay, baseRevision: number, areKeysNew: boolean) {
    this.#data = data;
    this.#overlay = overlay;
    this.#baseRevision = baseRevision;
    this.#areKeysNew = areKeysNew;
  }

  get isFull(): boolean {
    return this.#loggedBytes >= FULL_LOGGED_BYTES || this.editedBytes >= FULL_EDITED_BYTES;
  }

  /** Throws `DataError`. */
  add(mutation: Mutation, revision: number): void {
    if (!hasShard(this.#data.shards, mutation.shard)) refuse(mutation, "belongs to another group");
    let logged = mutation;
    if (holdsReceipts(mutation.keyspace)) logged = this.#onReceipt(mutation);
    else if (isKeyMutation(mutation)) logged = this.#onKey(mutation);
    else if (mutation.kind === "clear") this.editedBytes += RANGE_BYTES;
    else logged = this.#onPages(mutation);
    this.#overlay.add(logged, revision);
    this.#loggedBytes += loggedBytesOf(logged);
  }

  /** No node will settle a restored receipt, so its elements return as soon as the group opens. */
  #onReceipt(mutation: Mutation): KeyMutation {
    if (mutation.kind !== "put") refuse(mutation, "changes a receipt");
    decodeReceipt(mutation.value);
    return { ...mutation, event: "abandoned" satisfies Settlement };
  }

  #onKey(mutation: KeyMutation): KeyMutation {
    const { kind, shard, keyspace, key } = mutation;
    if (mutation.event !== NO_EVENT) refuse(mutation, "has an event");
    if (kind === "notify") return mutation;
    if (kind === "put" || kind === "delete") {
      if (kind === "put") this.#validateValue(mutation);
      const isBlind = this.#areKeysNew || !this.#overlay.mayHaveDependents(shard, keyspace);
      // Unlike the original, this group also indexes the deadlines of values without a stored revision.
      const replaced = isBlind ? undefined : this.#overlay.get(shard, keyspace, key);
      const indexedDeadline = replaced === undefined ? 0 : firstDeadlineOf(replaced);
      return indexedDeadline === mutation.indexedDeadline ? mutation : { ...mutation, indexedDeadline };
    }
    const entry = this.#overlay.get(shard, keyspace, key) ?? refuse(mutation, "edits a missing key");
    const before = lengthOf(entry);
    let length = before;
    if (kind === "splice") {
      length = lengthAfterSplice(length, mutation.offset, mutation.length, mutation.value.length);
      if (length > LARGE_VALUE_BYTES_MAX) refuse(mutation, "results in a value that is too long");
      if (length !== before)
        this.editedBytes += Math.floor((length - mutation.offset) / MOVED_PER_EDITED_BYTE);
    }
    if (!(entry instanceof EditedEntry || entry.lacksValue)) this.editedBytes += before;
    this.editedBytes += Math.max(0, length - before);
    return kind === "splice" ? mutation : { ...mutation, indexedDeadline: firstDeadlineOf(entry) };
  }

  #validateValue(put: Extract<Mutation, { kind: "put" }>): void {
    const { value } = put;
    if (value.length > LARGE_VALUE_BYTES_MAX) refuse(put, "has a value that is too long");
    if (!put.isCollection) return;
    const hasHeader = value[0]! > 0 && value[0]! < KEY_TYPES.length && value.length > headerBytesOf(value);
    if (!hasHeader || this.#isFutureId(usageOf(value).id)) refuse(put, "has an invalid collection");
  }

  /** Whether this group or the coordinator could give the id to a new collection. */
  #isFutureId(id: number): boolean {
    return revisionOfId(id) >= this.#baseRevision;
  }

  #onPages(mutation: PageMutation): PageMutation {
    if (this.#isFutureId(mutation.id) || ("page" in mutation && mutation.page >= PAGE_NUMBER_END))
      refuse(mutation, "names an invalid page");
    switch (mutation.kind) {
      case "putPage":
        return mutation.value.length > LARGE_VALUE_BYTES_MAX + PAGE_MARGIN_BYTES
          ? refuse(mutation, "has a page that is too long")
          : mutation;
      case "editPage":
        return this.#edited(mutation);
      case "copyPages":
        if (!hasShard(this.#data.shards, mutation.fromShard) || this.#isFutureId(mutation.fromId))
          refuse(mutation, "copies pages that this group does not have");
        this.editedBytes += RANGE_BYTES;
        return mutation;
      default:
        return mutation;
    }
  }

  /**
   * The overlay ignores deletions of pages, so it cannot prove that a page exists. Replicas therefore get the
   * whole page.
   */
  #edited(edit: Extract<Mutation, { kind: "editPage" }>): PageMutation {
    const { shard, keyspace, id, page } = edit;
    const before = this.#overlay.findPage(shard, keyspace, id, page) ?? refuse(edit, "edits a missing page");
    let { length } = before;
    for (const splice of edit.splices) {
      length = lengthAfterSplice(length, splice.offset, splice.length, splice.value.length);
      if (length > CALL_BYTES_MAX) refuse(edit, "results in a page that is too long");
    }
    const entry = new EditedEntry(plainEntry(before, 0), this.#data.pageBuffers);
    entry.apply(edit, 0);
    return { kind: "putPage", shard, keyspace, id, page, value: new Uint8Array(entry.value) };
  }
}

function refuse({ kind, shard }: Mutation, fault: string): never {
  throw new DataError("BAD_REQUEST", `a ${kind} in shard ${shard} ${fault}`);
}
