/**
 * Adapts the unapplied entries of a log to tables that have lost keys. An entry holds edits, such as "replace
 * these bytes of that page", and a node stops if their target is missing. So an edit of a lost key becomes a
 * deletion, and the key stays lost until an entry writes a whole new value.
 */
import { BATCH_REVISIONS } from "../../../protocol/log/batch-commands.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import {
  isKeyMutation,
  type KeyMutation,
  type Mutation,
  type PageMutation,
} from "../../../protocol/log/mutations.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { usageOf } from "../../data/collection-header.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { holdsReceipts } from "../../replica/state/hidden-keyspaces.ts";
import type { DataSurvey } from "./data-survey.ts";
import { commandsOf, encodeCommands, timeOf } from "./entry-commands.ts";
import { collectionName, type InKeyspace, type KeyPlace, keyName } from "./places.ts";

export class EntryFilter {
  /** By name: the keys that the repair deletes, and that no later entry replaces. */
  readonly lost: Map<string, KeyPlace>;
  /** The names of the open receipts. The caller adds those of each group's meta. */
  readonly receipts = new Set<string>();
  readonly #data: DataSurvey;
  readonly #keys: Set<string>;
  /** The collections that have all their pages in the tables, or are copies of such a collection. */
  readonly #collections: Set<string>;
  readonly #lostCollections: Set<string>;
  readonly #newPages = new Set<string>();
  #revision = 0;
  /** An old command may have written any key. */
  #hasUnknownKeys = false;

  constructor(data: DataSurvey) {
    const { uneditable, intactKeys, intactCollections, lostCollections } = data;
    this.#data = data;
    this.#lostCollections = lostCollections;
    this.lost = new Map(uneditable.map((place) => [keyName(place), place]));
    this.#keys = intactKeys;
    this.#collections = intactCollections;
  }

  /**
   * Returns a group's entries as the node can apply them. `revision` is that of the group's rows. A restore
   * gives new collections their old ids, so during a restore the caller passes 0.
   */
  adapt(entries: readonly Entry[], revision: number): Entry[] {
    this.#revision = revision;
    return entries.map((entry) => {
      const commands = commandsOf(entry);
      const adapted = commands.map((command) => this.#adaptCommand(command));
      const isSame = adapted.every((command, at) => command === commands[at]);
      return isSame ? entry : { ...entry, data: encodeCommands(adapted, timeOf(entry)) };
    });
  }

  /** Like `adapt`, for a mutation that a group will log after its entries. `undefined` drops it. */
  adaptCommitted(mutation: Mutation, revision: number): Mutation | undefined {
    this.#revision = revision;
    return this.#adaptMutation(mutation);
  }

  #adaptCommand(command: LogCommand): LogCommand {
    if (command.kind === "restore") this.#revision = 0;
    if (command.kind === "oldCommands") this.#hasUnknownKeys = true;
    if (command.kind !== "effects") return command;
    const mutations = command.mutations.flatMap((mutation) => this.#adaptMutation(mutation) ?? []);
    const isSame = command.mutations.every((mutation, at) => mutation === mutations[at]);
    return isSame ? command : { ...command, mutations };
  }

  #adaptMutation(mutation: Mutation): Mutation | undefined {
    if (mutation.kind === "clear") return mutation;
    if (!isKeyMutation(mutation)) return this.#admitsPage(mutation) ? mutation : undefined;
    if (!holdsReceipts(mutation.keyspace)) return this.#adaptKey(mutation);
    const name = nameOfBytes(mutation.key);
    if (mutation.kind === "put") this.receipts.add(name);
    return this.receipts.has(name) ? mutation : undefined;
  }

  #adaptKey(mutation: KeyMutation): KeyMutation {
    if (mutation.kind === "notify") return mutation;
    const name = keyName(mutation);
    const exists = this.#keys.has(name) || (this.#hasUnknownKeys && !this.lost.has(name));
    const listed = "indexedDeadline" in mutation ? mutation.indexedDeadline : 0;
    // The expiry index has no row for a lost key.
    const indexedDeadline = exists ? listed : 0;
    const isEdit = mutation.kind === "splice" || mutation.kind === "setDeadline";
    const id = mutation.kind === "put" && mutation.isCollection ? usageOf(mutation.value).id : 0;
    if (isEdit ? !exists : id !== 0 && !this.#isIntact(mutation, id)) {
      const { shard, keyspace, key, event } = mutation;
      this.#keys.delete(name);
      this.lost.set(name, mutation);
      return { kind: "delete", shard, keyspace, key, event, indexedDeadline };
    }
    if (isEdit) return mutation;
    this.#keys.add(name);
    this.lost.delete(name);
    return indexedDeadline === listed ? mutation : { ...mutation, indexedDeadline };
  }

  #admitsPage(mutation: PageMutation): boolean {
    const name = collectionName(mutation, mutation.id);
    // An older version of a lost collection may remain under the name that it had before a RENAME.
    if (mutation.kind === "deletePage" || mutation.kind === "deletePages")
      return !this.#lostCollections.has(name);
    let isAdmitted = this.#isIntact(mutation, mutation.id);
    if (mutation.kind === "copyPages") {
      isAdmitted = this.#isIntact({ ...mutation, shard: mutation.fromShard }, mutation.fromId);
      if (isAdmitted) this.#collections.add(name);
    } else if (mutation.kind === "putPage") this.#newPages.add(`${name}/${mutation.page}`);
    else isAdmitted &&= this.#collections.has(name) || this.#newPages.has(`${name}/${mutation.page}`);
    if (!isAdmitted) this.#lostCollections.add(name);
    return isAdmitted;
  }

  /**
   * An id is the revision at which the collection got its first page, so the log has all of a later one. The
   * coordinator's ids are above all revisions, and do not show whether the tables had the collection.
   */
  #isIntact(place: InKeyspace, id: number): boolean {
    const name = collectionName(place, id);
    const isNew = id < BATCH_REVISIONS ? id > this.#revision : !this.#data.mayLackPages(place, id);
    return !this.#lostCollections.has(name) && (isNew || this.#collections.has(name));
  }
}
