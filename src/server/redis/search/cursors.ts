/**
 * The cursors of FT.AGGREGATE. A cursor holds the remaining rows in the node's account. A pool of connections
 * may continue it on another node, which then asks all others for the next page.
 */
import { decodeObject, encodeObject } from "../../../../protocol/cbor-object.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { Random } from "../../../lib/prng.ts";
import type { MemoryAccount } from "../../../memory/memory-account.ts";
import { USE } from "../../../memory/uses.ts";
import { CommandError, OUT_OF_MEMORY } from "../../../redis/errors.ts";
import { bytesOfRow, type Row, type Value } from "../../../search/aggregate/values.ts";
import { type RoundDependencies, Rounds, valueIn } from "../sharing/rounds.ts";

/** These limits apply to each user, so that one user cannot lock out the others. */
export const CURSORS_MAX = 1024;
/** A user whose cursors hold this share of the memory account can open no further one. */
const ACCOUNT_SHARE = 1 / 4;
/** A page ends after the row with which it reaches this size. */
const PAGE_BYTES = 4 * 1024 * 1024;
/** Redis OM for .NET keeps an id in a signed integer of 32 bits. */
const ID_MAX = 2 ** 31 - 1;

/** The id of an index, a space, and the name of a user. */
export type CursorOwner = string;

export interface CursorPage {
  readonly total: number;
  readonly rows: readonly Row[];
  /** The id of the cursor, or 0 after the last page. */
  readonly next: number;
}

/** The numbers of open cursors on one node. */
export interface CursorCounts {
  readonly all: number;
  readonly ofIndex: number;
}

interface Cursor {
  readonly owner: CursorOwner;
  readonly total: number;
  /** The next row is the last. */
  readonly rows: Row[];
  readonly idleMs: number;
  count: number;
  readMs: number;
}

type EncodedPage = Omit<CursorPage, "rows"> & { readonly rows: [string, Value][][] };

export class SearchCursors {
  readonly #clock: Clock;
  readonly #cluster: RoundDependencies["cluster"];
  readonly #random: Random;
  readonly #account: MemoryAccount;
  readonly #rounds: Rounds;
  readonly #cursors = new Map<number, Cursor>();
  readonly #heldByUser = new Map<string, { cursors: number; bytes: number }>();

  constructor(deps: RoundDependencies, random: Random, account: MemoryAccount) {
    this.#clock = deps.clock;
    this.#cluster = deps.cluster;
    this.#random = random;
    this.#account = account;
    this.#rounds = new Rounds(deps);
  }

  /** Takes over `rows`, and returns the first page. Throws `CommandError`. */
  open(
    owner: CursorOwner,
    { total, rows }: Pick<Cursor, "total" | "rows">,
    settings: Pick<Cursor, "count" | "idleMs">,
  ): CursorPage {
    const held = this.#heldByUser.get(userOf(owner));
    if (held?.cursors === CURSORS_MAX) throw new CommandError("Too many cursors allocated for index");
    if (held !== undefined && held.bytes >= ACCOUNT_SHARE * this.#account.maxBytes)
      throw new CommandError(
        "OOM the cursors of this user hold too much of this node's memory (--memory-mib); read or delete them first",
      );
    const bytes = rows.reduce((sum, row) => sum + bytesOfRow(row), 0);
    if (!this.#account.mayKeep(USE.pausedReads, 0, bytes)) throw new CommandError(OUT_OF_MEMORY);
    const id = this.#newId();
    this.#cursors.set(id, { owner, total, rows: rows.reverse(), readMs: 0, ...settings });
    this.#hold(owner, 1, bytes);
    return this.#take(id, owner, undefined)!;
  }

  /** A `count` of 0 deletes the cursor. Resolves to `undefined` if no node has it for this owner. */
  async read(id: number, owner: CursorOwner, count: number | undefined): Promise<CursorPage | undefined> {
    if (this.#cursors.get(id)?.owner === owner) return this.#take(id, owner, count);
    let found: EncodedPage | undefined;
    const collect = (response: ClientResponse): boolean => {
      const bytes = valueIn(response);
      if (bytes !== undefined) found = decodeObject(bytes) as EncodedPage;
      return bytes !== undefined;
    };
    const content = utf8(`${id} ${count ?? ""}`);
    const rounds = this.#rounds;
    await new Promise<void>((resolve) =>
      rounds.run(
        rounds.otherNodes(),
        { subject: "searchCursor", name: utf8(owner), content },
        collect,
        resolve,
      ),
    );
    return found && { ...found, rows: found.rows.map((entries) => new Map(entries)) };
  }

  /** Answers the `read` of another node. */
  answer({ name, content }: RedisClients): ClientResponse {
    const [id, count] = fromUtf8(content).split(" ");
    const page = this.#take(Number(id), fromUtf8(name), count ? Number(count) : undefined);
    const value = page && encodeObject({ ...page, rows: page.rows.map((row) => [...row]) });
    return { kind: "value", value, ageMs: 0 };
  }

  count(index: string): CursorCounts {
    let ofIndex = 0;
    for (const { owner } of this.#cursors.values()) if (owner.startsWith(`${index} `)) ofIndex++;
    return { all: this.#cursors.size, ofIndex };
  }

  /**
   * If two nodes had the same id for one owner, a read could return the rows of the wrong aggregation. So the
   * nodes draw from disjoint sets: the node's rank among all names is the remainder of `id - 1`.
   */
  #newId(): number {
    const others = this.#rounds.otherNodes();
    const rank = others.filter((node) => node < this.#cluster.self).length;
    const nodes = others.length + 1;
    for (;;) {
      const id = 1 + rank + nodes * this.#random.below(Math.floor(ID_MAX / nodes));
      if (!this.#cursors.has(id)) return id;
    }
  }

  #take(id: number, owner: CursorOwner, count: number | undefined): CursorPage | undefined {
    const cursor = this.#cursors.get(id);
    if (cursor?.owner !== owner) return undefined;
    cursor.readMs = this.#clock.nowMs();
    cursor.count = count ?? cursor.count;
    const rows: Row[] = [];
    let bytes = 0;
    while (cursor.rows.length > 0 && (count === 0 || (rows.length < cursor.count && bytes < PAGE_BYTES))) {
      const row = cursor.rows.pop()!;
      bytes += bytesOfRow(row);
      if (count !== 0) rows.push(row);
    }
    const isOver = cursor.rows.length === 0;
    if (isOver) this.#cursors.delete(id);
    this.#hold(owner, isOver ? -1 : 0, -bytes);
    return { total: cursor.total, rows, next: isOver ? 0 : id };
  }

  /** Negative numbers release cursors and memory. */
  #hold(owner: CursorOwner, cursors: number, bytes: number): void {
    this.#account.add(USE.pausedReads, bytes);
    const user = userOf(owner);
    const held = this.#heldByUser.get(user) ?? { cursors: 0, bytes: 0 };
    held.cursors += cursors;
    held.bytes += bytes;
    if (held.cursors === 0) this.#heldByUser.delete(user);
    else this.#heldByUser.set(user, held);
  }

  sweep(): void {
    for (const [id, { owner, readMs, idleMs }] of this.#cursors)
      if (this.#clock.nowMs() > readMs + idleMs) this.#take(id, owner, 0);
  }
}

function userOf(owner: CursorOwner): string {
  return owner.slice(owner.indexOf(" ") + 1);
}
