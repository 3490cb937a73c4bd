/**
 * Predicts whether a restore makes a keyspace evict keys. Each Raft group has its own share of the limit, so
 * the fullest one decides.
 */
import { rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { hasShard, widthOf } from "../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import type { Client } from "../../client/cluster-client.ts";
import { bytes } from "../../health/figures.ts";
import type { KeyItem } from "../../migration/items.ts";
import type { Job } from "../../migration/job.ts";
import { isRejection, retrying } from "../../migration/retries.ts";

export interface Eviction {
  readonly limitBytes: number;
  /**
   * The limit that the missing keys need; `undefined`: they may fit. The user may not see sizes, or the keys
   * to replace decide.
   */
  readonly neededBytes: number | undefined;
}

const MIB = 1024 * 1024;
/** The suggested limit leaves room for other writes, and for collections whose pages fill differently. */
const HEADROOM = 1.1;

type BytesBySlot = Map<number, number>;

export class Growth {
  readonly #missing: BytesBySlot = new Map();
  readonly #all: BytesBySlot = new Map();

  readonly add = ({ key, storedBytes = 0 }: KeyItem, isMissing: boolean): void => {
    const slot = slotOf(key);
    for (const sums of isMissing ? [this.#all, this.#missing] : [this.#all])
      sums.set(slot, (sums.get(slot) ?? 0) + storedBytes);
  };

  /**
   * `live`: the settings of a created keyspace. `replaces`: the restore changes existing keys. `undefined`:
   * no eviction is expected.
   */
  async eviction(
    job: Job,
    client: Client,
    { name, live, replaces }: { name: string; live: Keyspace | undefined; replaces: boolean },
  ): Promise<Eviction | undefined> {
    if (this.#missing.size === 0 && !replaces) return undefined;
    const sizes = await retrying(job, () => Promise.all([client.keyspaceUsage(), client.status()])).catch(
      (error: unknown) => {
        if (!isRejection(error)) throw error;
        return undefined;
      },
    );
    const usage = sizes?.[0].find((other) => other.name === name);
    const limit = usage?.limit ?? live?.limit;
    if (limit === undefined || limit.whenFull === "refuse") return undefined;
    if (usage === undefined) return { limitBytes: limit.bytes, neededBytes: undefined };
    const groups = live?.colocated ? [] : sizes![1].shards.map(rangeOf);
    const shards = Math.max(...groups.map(({ end }) => end));
    const peakWith = (added: BytesBySlot): number => {
      const byGroup = new Map<unknown, number>();
      for (const [slot, size] of added) {
        const group = groups.find((range) => hasShard(range, shardOfSlot(slot, shards)));
        const share = group === undefined ? 1 : widthOf(group) / shards;
        byGroup.set(group, (byGroup.get(group) ?? 0) + size / share);
      }
      return usage.peakBytes + Math.max(0, ...byGroup.values());
    };
    const neededBytes = peakWith(this.#missing);
    if ((replaces ? peakWith(this.#all) : neededBytes) < limit.bytes) return undefined;
    return { limitBytes: limit.bytes, neededBytes: neededBytes < limit.bytes ? undefined : neededBytes };
  }
}

export function evictionText(name: string, { limitBytes, neededBytes }: Eviction): string {
  const limit = `its size limit of ${bytes(limitBytes)}`;
  if (neededBytes === undefined)
    return `keyspace ${name} will evict keys if the restored ones do not fit into ${limit}`;
  const size = Math.ceil((HEADROOM * neededBytes) / MIB);
  return `keyspace ${name} would evict keys, because the missing ones do not fit into ${limit}. Raise the limit first: keyspace change ${name} --max-size ${size}mb`;
}
