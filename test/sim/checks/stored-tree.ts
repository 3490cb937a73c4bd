/**
 * Checks one collection as a replica stores it. It decodes the pages by itself, so that it shares no mistake
 * with the tree.
 */
import { isChunkedType } from "../../../protocol/key-types.ts";
import { decodeHeader, headerBytesOf } from "../../../src/data/collection-header.ts";

/** Bytes as Latin-1 text, which compares as the bytes do. */
type Item = readonly [key: string, value: string];

const OVERFLOW_FLAG = 0x8000;
const REFERENCE_BYTES = 10;
const HASH_BYTES = 4;
const SCORE_BYTES = 8;
const STREAM_ID_BYTES = 16;
const STREAM_LENGTH_AT = 39;
/** The keys of a consumer group begin with 01 and its number. The next byte names the section. */
const GROUP_PREFIX_BYTES = 7;

/** `pages`: those with the collection's id, by number. Throws for the first violation. */
export function checkStoredTree(metadata: Uint8Array, pages: ReadonlyMap<number, Buffer>): void {
  const { type, state, usage } = decodeHeader(metadata);
  if (type === "json") {
    // A document has its text in place of a root page.
    JSON.parse(Buffer.from(metadata.subarray(headerBytesOf(metadata))).toString());
    return;
  }
  const isSorted =
    ["zset", "stream"].includes(type) || isChunkedType(type) || (type !== "list" && state[0] === 1);
  const walk = new TreeWalk(pages, isSorted);
  const root = Buffer.from(metadata.subarray(headerBytesOf(metadata)));
  const items = walk.itemsBelow(root);
  ensure(items.length > 0 || type === "stream", "it is empty");
  ensure(walk.visited.size === pages.size, `it refers to ${walk.visited.size} of its ${pages.size} pages`);
  ensure(
    walk.treePages === usage.treePages && walk.overflowBytes === usage.overflowBytes,
    `it has ${walk.treePages} tree pages and ${walk.overflowBytes} overflow bytes, but its usage is ${JSON.stringify(usage)}`,
  );
  ensure(Math.max(-1, ...pages.keys()) < usage.nextPage, "it has a page that it has not allocated");
  if (isSorted)
    ensure(
      items.every(([key], at) => at === 0 || items[at - 1]![0] < key),
      "its keys are out of order",
    );
  else if (type !== "list")
    ensure(new Set(items.map(([key]) => key)).size === items.length, "it has a key twice");
  if (type === "zset") checkHalves(items);
  if (type === "stream") checkStream(items, Buffer.from(state));
  if (type === "hash" && isSorted) checkDeadlines(items, Buffer.from(state));
}

/**
 * A hash lists each field with a deadline twice more, by field and by deadline, and its state summarizes
 * them.
 */
function checkDeadlines(items: readonly Item[], state: Buffer): void {
  const fields = new Set(items.map(([key]) => key).filter((key) => key < "\x80"));
  const byField = items.filter(([key]) => key[0] === "\x80");
  const byDeadline = items.map(([key]) => key).filter((key) => key[0] === "\x81");
  ensure(
    byField.every(([key]) => fields.has(key.slice(1))) &&
      Bun.deepEquals(byField.map(([key, deadline]) => `\x81${deadline}${key.slice(1)}`).sort(), byDeadline),
    "its deadlines by field differ from its fields by deadline",
  );
  const { length } = byDeadline;
  ensure(state.length > 1 === length > 0, "its state disagrees on whether a field has a deadline");
  if (length === 0) return;
  const deadlines = [byDeadline[0]!, byDeadline.at(-1)!].map((key) => key.slice(1, 8)).join("");
  ensure(
    state.toString("latin1", 1, 15) === deadlines &&
      state.readUIntBE(15, 6) === length &&
      state[21] === Number(fields.size > length),
    "its state does not summarize its deadlines",
  );
}

/** A sorted set has each member twice: by its hash with its score as the value, and by its score. */
function checkHalves(items: readonly Item[]): void {
  const half = items.length / 2;
  const expected = items.slice(0, half).map(([key, score]) => `\x80${score}${key.slice(HASH_BYTES)}`);
  const ordered = items.slice(half).map(([key]) => key);
  ensure(
    Bun.deepEquals(expected.sort(), ordered) &&
      items.slice(0, half).every(([, { length }]) => length === SCORE_BYTES),
    "its members by hash differ from its members by score",
  );
}

/** A stream counts its entries, and lists each pending entry twice: by its id, and by its consumer. */
function checkStream(items: readonly Item[], state: Buffer): void {
  const keys = items.map(([key]) => key);
  const entries = keys.filter((key) => key[0] === "\xff").length;
  ensure(
    entries === state.readUIntBE(STREAM_LENGTH_AT, 6),
    `its length is not that of its ${entries} entries`,
  );
  const pendingIn = (section: string) =>
    keys
      .filter((key) => key[0] === "\x01" && key[GROUP_PREFIX_BYTES] === section)
      .map((key) => key.slice(0, GROUP_PREFIX_BYTES) + key.slice(-STREAM_ID_BYTES));
  ensure(
    Bun.deepEquals(pendingIn("\x01"), pendingIn("\x02").sort()),
    "its pending entries by id differ from those by consumer",
  );
}

class TreeWalk {
  readonly visited = new Set<number>();
  treePages = 0;
  overflowBytes = 0;
  readonly #pages: ReadonlyMap<number, Buffer>;
  readonly #isSorted: boolean;

  constructor(pages: ReadonlyMap<number, Buffer>, isSorted: boolean) {
    this.#pages = pages;
    this.#isSorted = isSorted;
  }

  itemsBelow(page: Buffer): readonly Item[] {
    const items = this.#itemsOf(page);
    if (page[0] === 0) return items;
    return items.flatMap(([bound, value], at) => {
      const reference = Buffer.from(value, "latin1");
      const [count, number] = [reference.readUIntBE(0, 6), reference.readUIntBE(6, 6)];
      const child = this.#visit(number);
      this.treePages++;
      ensure(child[0] === page[0]! - 1, `page ${number} has the wrong height`);
      const below = this.itemsBelow(child);
      ensure(
        count > 0 && below.length === count,
        `page ${number} has ${below.length} items, but counts as ${count}`,
      );
      const end = items[at + 1]?.[0];
      const isInBounds = bound <= below[0]![0] && (end === undefined || below.at(-1)![0] < end);
      ensure(!this.#isSorted || isInBounds, `page ${number} has keys outside of its bounds`);
      return below;
    });
  }

  #itemsOf(page: Buffer): readonly Item[] {
    let at = 1;
    const readField = (): string => {
      const header = page.readUInt16BE(at);
      const start = at + 2;
      at = start + (header & ~OVERFLOW_FLAG);
      ensure(at <= page.length, "a field exceeds its page");
      const field = page.subarray(start, at);
      return (header & OVERFLOW_FLAG ? this.#overflowOf(field) : field).toString("latin1");
    };
    const items: Item[] = [];
    while (at < page.length) items.push([readField(), readField()]);
    return items;
  }

  #overflowOf(field: Buffer): Buffer {
    const prefix = field.subarray(0, -REFERENCE_BYTES);
    const number = field.readUIntBE(prefix.length, 6);
    const page = this.#visit(number);
    this.overflowBytes += page.length;
    ensure(
      page.length === field.readUInt32BE(prefix.length + 6) && prefix.equals(page.subarray(0, prefix.length)),
      `overflow page ${number} does not match its reference`,
    );
    return page;
  }

  #visit(number: number): Buffer {
    const page = this.#pages.get(number);
    ensure(page !== undefined, `page ${number} is missing`);
    ensure(!this.visited.has(number), `page ${number} is used twice`);
    this.visited.add(number);
    return page;
  }
}

function ensure(holds: boolean, problem: string): asserts holds {
  if (!holds) throw new Error(problem);
}
