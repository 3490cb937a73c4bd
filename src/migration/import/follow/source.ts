/** The Redis server of an import, an export or a comparison, or the primaries of a Redis Cluster. */
import { slotOf } from "../../../../protocol/slots.ts";
import type { Clock } from "../../../env/env.ts";
import { type Address, formatAddress } from "../../../lib/address.ts";
import { describeIndex } from "../../index-info.ts";
import type { IndexItem, RefusedItem } from "../../items.ts";
import { type Job, JobError } from "../../job.ts";
import type { Connect } from "../redis/connector.ts";
import { type Databases, databasesOf, noteDenial } from "../redis/databases.ts";
import { ErrorReply, type RedisLink } from "../redis/redis-link.ts";
import {
  accepted,
  type ClusterLayout,
  factsOf,
  indexesOf,
  layoutOf,
  listOf,
  type NodeAddress,
  type ServerFacts,
  textOf,
} from "../redis/redis-server.ts";
import { type FilterDefaults, filterDefaultsOf } from "./filter-defaults.ts";
import { hasSeriesDefaults } from "./series-defaults.ts";

export const SLOTS_MOVED = "hash slots of the Redis Cluster have moved, so the copy may lack keys";
export const SLOTS_EVERY_MS = 1000;

/** After this time, another node is asked for the hash slots. */
const SLOTS_MS_MAX = 5000;

interface Primary {
  readonly address: NodeAddress;
  /** Aborted at a failover. That ends the links to a primary that is silent, and has not closed them. */
  readonly tenure: AbortController;
}

export class Source {
  readonly name: string;
  /** Identifies the division of the hash slots, which a failover keeps. Empty for a single server. */
  readonly layout: string;
  /** As of the start of the run. */
  readonly filterDefaults: FilterDefaults;
  /** Whether the source is known to create time series with the same settings as the target. */
  hasSeriesDefaults = false;
  readonly #clock: Clock;
  readonly #address: Address;
  readonly #connect: Connect;
  /** In the order of their hash slots. */
  readonly #primaries: Primary[];
  readonly #owners: ClusterLayout["owners"] | undefined;

  private constructor(
    clock: Clock,
    address: Address,
    connect: Connect,
    layout: ClusterLayout | undefined,
    filterDefaults: FilterDefaults,
  ) {
    this.filterDefaults = filterDefaults;
    this.name = formatAddress(address);
    this.layout = layout === undefined ? "" : divisionOf(layout);
    this.#clock = clock;
    this.#address = address;
    this.#connect = connect;
    this.#primaries = (layout?.primaries ?? [address]).map(primaryAt);
    this.#owners = layout?.owners;
  }

  static async open(clock: Clock, address: Address, connect: Connect): Promise<Source> {
    using link = await connect(address);
    const layout = (await factsOf(link)).isCluster ? await layoutOf(link, address.host) : undefined;
    const source = new Source(clock, address, connect, layout, await filterDefaultsOf(link));
    source.hasSeriesDefaults = await hasSeriesDefaults(link);
    return source;
  }

  get isCluster(): boolean {
    return this.layout !== "";
  }

  get primaries(): readonly NodeAddress[] {
    return this.#primaries.map(({ address }) => address);
  }

  /** The index of the primary that has the key. */
  primaryOf(key: Uint8Array): number {
    return this.#owners?.[slotOf(key)] ?? 0;
  }

  /** Once `signal` is aborted, the link throws its reason. */
  connect(primary: number, signal?: AbortSignal): Promise<RedisLink> {
    const { address, tenure } = this.#primaries[primary]!;
    return this.#connect(
      address,
      signal === undefined ? tenure.signal : AbortSignal.any([tenure.signal, signal]),
    );
  }

  async facts(primary: number): Promise<ServerFacts> {
    using link = await this.connect(primary);
    return await factsOf(link);
  }

  /** All primaries have the same ones. */
  async databases(signal: AbortSignal): Promise<Databases> {
    using link = await this.connect(0, signal);
    return await databasesOf(link, await factsOf(link), this.#connect);
  }

  /**
   * All primaries have the same search indexes. Redis has them only in database 0. Those in the other
   * databases of Valkey are refused.
   */
  async indexes(job: Job): Promise<(IndexItem | RefusedItem)[]> {
    using link = await this.connect(0);
    const items = await indexesOf(job, link, undefined, false);
    const facts = await factsOf(link);
    if (!facts.isValkey || (await link.call("FT._LIST")) instanceof ErrorReply) return items;
    const databases = await databasesOf(link, facts, this.#connect);
    noteDenial(job, databases);
    for (const number of databases.numbers.slice(1)) {
      if ((await link.call("SELECT", `${number}`)) !== "OK") continue;
      for (const name of listOf(link, accepted(link, "FT._LIST", await link.call("FT._LIST")))) {
        const reason = `${describeIndex(textOf(link, name))} of database ${number}: run FT.CREATE again`;
        items.push({ kind: "refused", omission: "indexes", reason });
      }
    }
    return items;
  }

  async currentFilterDefaults(primary: number): Promise<FilterDefaults> {
    using link = await this.connect(primary);
    return await filterDefaultsOf(link);
  }

  /** Asks the first node that answers, and learns of failovers. Throws `JobError` if none does. */
  async haveSlotsMoved(): Promise<boolean> {
    if (!this.isCluster) return false;
    let failure: unknown;
    for (const address of [...this.primaries, this.#address]) {
      try {
        const layout = await this.#askForLayout(address);
        if (divisionOf(layout) !== this.layout) return true;
        this.#replacePrimaries(layout.primaries);
        return false;
      } catch (error) {
        if (!(error instanceof JobError)) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  async #askForLayout(address: NodeAddress): Promise<ClusterLayout> {
    const late = new AbortController();
    const timer = this.#clock.timer(SLOTS_MS_MAX, () =>
      late.abort(
        new JobError(
          "TIMEOUT",
          `${formatAddress(address)} did not answer within ${SLOTS_MS_MAX / 1000} seconds`,
        ),
      ),
    );
    try {
      using link = await this.#connect(address, late.signal);
      return await layoutOf(link, address.host);
    } finally {
      timer.cancel();
    }
  }

  #replacePrimaries(addresses: readonly NodeAddress[]): void {
    for (const [index, address] of addresses.entries()) {
      const former = this.#primaries[index]!;
      const name = formatAddress(former.address);
      if (name === formatAddress(address)) continue;
      this.#primaries[index] = primaryAt(address);
      former.tenure.abort(new JobError("UNAVAILABLE", `${name} is no longer a primary`));
    }
  }
}

function primaryAt(address: NodeAddress): Primary {
  return { address, tenure: new AbortController() };
}

function divisionOf({ division }: ClusterLayout): string {
  return Bun.hash(division).toString(36);
}
