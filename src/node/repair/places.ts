/** How the tools name the keys of a node: by database, shard and key. */
import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import type { KeyspaceFact, KeyspaceMetadata } from "../../replica/state/keyspaces.ts";
import { isInside, type KeyInterval, showBounds } from "../../storage/tools/lost-ranges.ts";
import { showShortened } from "../../storage/tools/printable.ts";

export interface InKeyspace {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
}

export interface KeyPlace extends InKeyspace {
  readonly key: Uint8Array;
}

/** The engine keys of a keyspace's values in a shard. Each is `gte`, followed by the client's key. */
export type SpanOf = (place: InKeyspace) => readonly [gte: Uint8Array, lt: Uint8Array];

const SHOWN_BYTES_MAX = 256;
const LISTED_MAX = 1000;

/** Identifies a key in a `Map`. */
export function keyName({ shard, keyspace, key }: KeyPlace): string {
  return `${shard}/${keyspace}/${nameOfBytes(key)}`;
}

/** Identifies the pages of a collection in a `Map`. */
export function collectionName({ shard, keyspace }: InKeyspace, id: number): string {
  return `${shard}/${keyspace}/${id}`;
}

export class Places {
  readonly #names: ReadonlyMap<KeyspaceId | undefined, string>;
  readonly #leaderless: ReadonlySet<KeyspaceId | undefined>;
  readonly #shards: number;

  constructor({ live }: KeyspaceMetadata, shards: number) {
    this.#names = new Map([[undefined, "0"], ...live.map(({ id, name }) => [id, name] as const)]);
    this.#leaderless = new Set(live.filter(({ mode }) => mode === "quorum").map(({ id }) => id));
    this.#shards = shards;
  }

  /** One line for each key that clients can see, such as `database 0, key "a": <what>`. */
  ofKeys(places: Iterable<KeyPlace>, what: string): string[] {
    const visible = [...places].filter(({ keyspace }) => this.#names.has(keyspace));
    const lines = visible
      .slice(0, LISTED_MAX)
      .map(({ keyspace, key }) => `database ${this.#names.get(keyspace)}, key ${show(key)}: ${what}`);
    const more = visible.length - lines.length;
    return more > 0 ? [...lines, `${counted(more, "further key")}: ${what}`] : lines;
  }

  /** The parts of an interval of engine keys, such as `database 0, shard 3: the keys after "a" up to "b"`. */
  ofInterval(interval: KeyInterval, mode: KeyspaceFact["mode"], spanOf: SpanOf): string[] {
    const lines: string[] = [];
    for (const [keyspace, name] of this.#names) {
      if (this.#leaderless.has(keyspace) !== (mode === "quorum")) continue;
      const whole: number[] = [];
      for (let shard = 0; shard < this.#shards; shard++) {
        const [gte, lt] = spanOf({ shard: shardId(shard), keyspace });
        if (!isInside(interval, gte) && !isInside({ gte, lt }, interval.gte)) continue;
        const keyOf = (bound: Uint8Array | undefined): Uint8Array | undefined =>
          bound && isInside({ gte, lt }, bound) ? bound.subarray(gte.length) : undefined;
        const bounds = showBounds(
          { gte: keyOf(interval.gte) ?? new Uint8Array(0), lt: keyOf(interval.lt) },
          show,
        );
        if (bounds === "") whole.push(shard);
        else lines.push(`database ${name}, shard ${shard}: the keys ${bounds}`);
      }
      if (whole.length === 1) lines.push(`database ${name}, shard ${whole[0]}: all keys`);
      else if (whole.length > 1)
        lines.push(`database ${name}, shards ${whole[0]} to ${whole.at(-1)}: all keys`);
    }
    return lines;
  }
}

function show(key: Uint8Array): string {
  return showShortened(key, SHOWN_BYTES_MAX);
}
