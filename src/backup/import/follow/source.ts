/** The server that the import follows, or the primaries of a Redis Cluster. */
import { type Address, formatAddress } from "../../../lib/address.ts";
import { JobError } from "../../job.ts";
import type { RedisLink } from "../redis/redis-link.ts";
import { type ClusterLayout, factsOf, layoutOf, type ServerFacts } from "../redis/redis-server.ts";
import type { Connect } from "../redis/server-source.ts";

export const SLOTS_MOVED = "hash slots of the Redis Cluster have moved, so the copy may lack keys";

export class Source {
  readonly name: string;
  /** Identifies the division of the hash slots, which a failover keeps. Empty for a single server. */
  readonly layout: string;
  readonly #address: Address;
  readonly #connect: Connect;
  /** In the order of their hash slots. */
  #primaries: readonly Address[];

  private constructor(address: Address, connect: Connect, layout: ClusterLayout | undefined) {
    this.name = formatAddress(address);
    this.layout = layout === undefined ? "" : divisionOf(layout);
    this.#address = address;
    this.#connect = connect;
    this.#primaries = layout?.primaries ?? [address];
  }

  static async open(address: Address, connect: Connect): Promise<Source> {
    using link = await connect(address);
    return new Source(
      address,
      connect,
      (await factsOf(link)).isCluster ? await layoutOf(link, address.host) : undefined,
    );
  }

  get isCluster(): boolean {
    return this.layout !== "";
  }

  get primaries(): readonly Address[] {
    return this.#primaries;
  }

  connect(primary: number): Promise<RedisLink> {
    return this.#connect(this.#primaries[primary]!);
  }

  async facts(primary: number): Promise<ServerFacts> {
    using link = await this.connect(primary);
    return await factsOf(link);
  }

  /** Asks the first node that answers, and learns of failovers. Throws `JobError` if none does. */
  async haveSlotsMoved(): Promise<boolean> {
    if (!this.isCluster) return false;
    let failure: unknown;
    for (const address of [...this.#primaries, this.#address]) {
      try {
        using link = await this.#connect(address);
        const layout = await layoutOf(link, address.host);
        if (divisionOf(layout) !== this.layout) return true;
        this.#primaries = layout.primaries;
        return false;
      } catch (error) {
        if (!(error instanceof JobError)) throw error;
        failure = error;
      }
    }
    throw failure;
  }
}

function divisionOf({ division }: ClusterLayout): string {
  return Bun.hash(division).toString(36);
}
