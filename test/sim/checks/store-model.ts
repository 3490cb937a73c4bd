/**
 * The keys of a store, built from committed writes or read from a replica's engine, so that the two can be
 * compared.
 */

import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import {
  isKeyMutation,
  type Mutation,
  type PageMutation,
  type Splice,
} from "../../../protocol/log/mutations.ts";
import { usageOf } from "../../../src/data/collection-header.ts";
import { fieldExpiryOf } from "../../../src/data/field-expiry.ts";
import { nameOfBytes } from "../../../src/lib/bytes.ts";
import type { Components } from "../../../src/node/components.ts";
import { decodeMeta } from "../../../src/replica/group-meta.ts";
import { iterateWhole } from "../../../src/replica/state/chunks/whole-rows.ts";
import {
  DATA_PREFIX_BYTES,
  EngineKeys,
  pagePartsOf,
  partsOf,
  SECTIONS,
} from "../../../src/replica/state/engine-keys.ts";

interface Place {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
}

export interface ModelKey extends Place {
  readonly key: string;
  /** One character for each byte. */
  readonly value: string;
  readonly deadline: number;
  readonly revision: number;
  readonly isCollection: boolean;
}

const KEYS = new EngineKeys();

export class StoreModel {
  /** By shard, keyspace and key. */
  readonly #keys = new Map<string, ModelKey>();
  /** By shard, keyspace and id, and then by number. */
  readonly #pages = new Map<string, Map<number, string>>();

  get keys(): readonly ModelKey[] {
    return [...this.#keys.values()];
  }

  /** Adds what a node stores of a shard that it has, expired keys included. */
  load({ host, engine }: Components, shard: ShardId): void {
    const [gte, lt] = KEYS.span(shard, decodeMeta(host.replicaOf(shard)!.metaForSeal()).bank);
    using entry = iterateWhole(engine, { gte, lt, now: 0 });
    while (entry.next()) {
      const section = entry.key[DATA_PREFIX_BYTES]!;
      const value = nameOfBytes(entry.value);
      if (section === SECTIONS.pages) {
        const { keyspace, id, page } = pagePartsOf(entry.key);
        this.#pagesOf({ shard, keyspace }, id).set(page, value);
      } else if (section < SECTIONS.pages) {
        const { keyspace, key } = partsOf(entry.key);
        const { expiresAt: deadline, revision, isCollection } = entry;
        this.#set({ shard, keyspace, key: nameOfBytes(key), value, deadline, revision, isCollection });
      }
    }
  }

  apply(mutation: Mutation, revision: number): void {
    if (mutation.kind === "clear") {
      for (const map of [this.#keys, this.#pages])
        for (const name of map.keys()) if (name.startsWith(nameOf(mutation, ""))) map.delete(name);
      return;
    }
    if (!isKeyMutation(mutation)) {
      this.#applyToPages(mutation);
      return;
    }
    const { shard, keyspace } = mutation;
    const key = nameOfBytes(mutation.key);
    const old = this.#keys.get(nameOf(mutation, key))!;
    if (mutation.kind === "put") {
      const { deadline, isCollection } = mutation;
      this.#set({
        shard,
        keyspace,
        key,
        value: nameOfBytes(mutation.value),
        deadline,
        revision,
        isCollection,
      });
    } else if (mutation.kind === "splice")
      this.#set({ ...old, revision, value: spliced(old.value, mutation) });
    else if (mutation.kind === "setDeadline") this.#set({ ...old, revision, deadline: mutation.deadline });
    else if (mutation.kind === "delete") this.#keys.delete(nameOf(mutation, key));
  }

  /** The names of the hashes that have a field with a deadline of at most `timeMs`. */
  hashesWithDueFields(timeMs: number): readonly string[] {
    const isDue = ({ isCollection, value }: ModelKey): boolean =>
      (fieldExpiryOf({ isCollection, value: Buffer.from(value, "latin1") })?.first ?? Infinity) <= timeMs;
    return [...this.#keys].filter(([, key]) => isDue(key)).map(([name]) => name);
  }

  /** By name: everything about the selected keys but their revisions, with the pages of collections. */
  contents(selects: (key: ModelKey) => boolean): Map<string, string> {
    const contents = new Map<string, string>();
    for (const [name, key] of this.#keys) {
      if (!selects(key)) continue;
      const pages = [...this.#pagesOf(key, collectionIdOf(key))].sort(([a], [b]) => a - b);
      contents.set(name, JSON.stringify([key.deadline, key.isCollection, key.value, pages]));
    }
    return contents;
  }

  #applyToPages(mutation: PageMutation): void {
    const pages = this.#pagesOf(mutation, mutation.id);
    if (mutation.kind === "putPage") pages.set(mutation.page, nameOfBytes(mutation.value));
    else if (mutation.kind === "editPage")
      pages.set(mutation.page, mutation.splices.reduce(spliced, pages.get(mutation.page)!));
    else if (mutation.kind === "deletePage") pages.delete(mutation.page);
    else if (mutation.kind === "deletePages") pages.clear();
    else {
      const source = this.#pagesOf({ ...mutation, shard: mutation.fromShard }, mutation.fromId);
      for (const [page, value] of source) pages.set(page, value);
    }
  }

  #set(key: ModelKey): void {
    this.#keys.set(nameOf(key, key.key), key);
  }

  #pagesOf(place: Place, id: number): Map<number, string> {
    const name = nameOf(place, String(id));
    if (!this.#pages.has(name)) this.#pages.set(name, new Map());
    return this.#pages.get(name)!;
  }
}

/** 0: the key has no pages. */
export function collectionIdOf({ isCollection, value }: ModelKey): number {
  return isCollection ? usageOf(Buffer.from(value, "latin1")).id : 0;
}

/** Describes the first entry in which two maps differ. */
export function differenceOf(
  found: ReadonlyMap<string, string>,
  expected: ReadonlyMap<string, string>,
): string | undefined {
  const name = [...expected.keys(), ...found.keys()].find((each) => found.get(each) !== expected.get(each));
  if (name === undefined) return undefined;
  const [is, was] = [found, expected].map((map) => map.get(name)?.slice(0, 100) ?? "missing");
  return `${name} is ${is}, expected ${was}`;
}

function nameOf({ shard, keyspace }: Place, rest: string): string {
  return `shard ${shard}, keyspace ${keyspace ?? 0}: ${rest}`;
}

function spliced(text: string, { offset, length, value }: Splice): string {
  return text.slice(0, offset).padEnd(offset, "\0") + nameOfBytes(value) + text.slice(offset + length);
}
