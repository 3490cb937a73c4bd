/** Logs in to a Redis server, and asks what it holds. */
import { SLOTS } from "../../../../protocol/limits.ts";
import { type Address, formatAddress } from "../../../lib/address.ts";
import { bytesOfName, fromUtf8 } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { type Ask, isUnknownCommand, plainOf, readIndexes } from "../../index-info.ts";
import { type IndexItem, type Item, Refusal, type RefusedItem } from "../../items.ts";
import { type Job, JobError } from "../../job.ts";
import { ErrorReply, type RedisLink, type RedisReply } from "./redis-link.ts";

export interface ServerFacts {
  readonly isCluster: boolean;
  readonly isFlotilla: boolean;
  readonly isValkey: boolean;
  readonly isKeyDb: boolean;
  readonly isRedis7: boolean;
  /** Whether the server has PEXPIRETIME, which Redis 7.0 brought. */
  readonly hasExactDeadlines: boolean;
  /** A replica that has lost its primary. */
  readonly isStale: boolean;
  /** The server has paused writes, and waits for its replicas before it exits. */
  readonly isShuttingDown: boolean;
  /** The server's clock, in milliseconds since the Unix epoch. */
  readonly wallMs: number;
  /** Changes when the server restarts. */
  readonly runId: string;
  /** The numbers of keys by database. They may be estimates, and databases may be missing. */
  readonly keys: ReadonlyMap<number, number>;
  /** Only for a primary that counts each change of its keys. Expiry is no change. */
  readonly changes: ChangeCount | undefined;
  /**
   * `formerId` and `forkOffset`: the id before its last change, as in a failover, and how much of the stream
   * the server had then.
   */
  readonly replication: {
    readonly id: string;
    readonly formerId: string;
    readonly offset: number;
    readonly forkOffset: number;
  };
}

export interface ChangeCount {
  readonly count: number;
  /** Two counts are comparable only in the same period, because a save or a restart resets the count. */
  readonly period: string;
}

export async function logIn(
  link: RedisLink,
  user: string | undefined,
  password: string | undefined,
): Promise<void> {
  await link.opened();
  if (password === undefined && user === undefined) return;
  const reply = await link.call("AUTH", ...(user === undefined ? [] : [user]), password ?? "");
  if (!(reply instanceof ErrorReply)) return;
  // The reply is not shown, because some errors quote the arguments.
  let cause = "the server refused AUTH; it may not require a password, so check the URL and REDISCLI_AUTH";
  if (reply.text.startsWith("WRONGPASS"))
    cause =
      user === undefined
        ? "the password of the default user is wrong; to log in as another user, write a colon after its name"
        : "the user or the password is wrong";
  throw new JobError("UNAUTHENTICATED", `cannot log in to ${link.name}: ${cause}`);
}

export async function factsOf(link: RedisLink): Promise<ServerFacts> {
  const info = textOf(link, accepted(link, "INFO", await link.call("INFO")));
  const mode = /^(?:redis|server)_mode:(\w+)/m.exec(info)?.[1];
  if (mode === "sentinel") {
    throw new JobError(
      "BAD_INPUT",
      `${link.name} is a Sentinel; give the address of the primary that it monitors`,
    );
  }
  if (/^loading:1/m.test(info)) {
    throw new JobError("UNAVAILABLE", `${link.name} is still loading its data; try again later`);
  }
  const databases = [...info.matchAll(/^db(\d+):keys=(\d+)/gm)];
  const isRedis7 = Number(/^redis_version:(\d+)/m.exec(info)?.[1]) >= 7;
  // Kvrocks has the command, although it reports Redis 4.
  const deadline = isRedis7 ? undefined : await link.call("PEXPIRETIME", "");
  return {
    // A Flotilla node that forwards commands serves all keys, whatever it reports.
    isCluster: mode === "cluster" && !/^flotilla_redirect:forward/m.test(info),
    isFlotilla: /^flotilla_version:/m.test(info),
    isValkey: /^valkey_version:/m.test(info),
    isKeyDb: /^mvcc_depth:/m.test(info),
    isRedis7,
    hasExactDeadlines: !(deadline instanceof ErrorReply && /^(ERR|NOPERM) /.test(deadline.text)),
    isStale: /^master_link_status:down/m.test(info),
    isShuttingDown: /^shutdown_in_milliseconds:/m.test(info),
    wallMs: Number(/^server_time_usec:(\d+)/m.exec(info)?.[1] ?? 0) / 1000,
    runId: /^run_id:(\w+)/m.exec(info)?.[1] ?? "",
    keys: new Map(databases.map(([, database, keys]) => [Number(database), Number(keys)])),
    changes: changeCountOf(info),
    replication: {
      id: /^master_replid:(\w+)/m.exec(info)?.[1] ?? "",
      formerId: /^master_replid2:(\w+)/m.exec(info)?.[1] ?? "",
      offset: Number(/^master_repl_offset:(\d+)/m.exec(info)?.[1] ?? 0),
      forkOffset: Number(/^second_repl_offset:(\d+)/m.exec(info)?.[1] ?? 1) - 1,
    },
  };
}

/** `info` must have the sections Persistence and Replication. A node of Flotilla counts only its own logs. */
export function changeCountOf(info: string): ChangeCount | undefined {
  const count = /^rdb_changes_since_last_save:(\d+)/m.exec(info)?.[1];
  if (count === undefined || !/^role:master/m.test(info) || /^flotilla_/m.test(info)) return undefined;
  const period = info.match(/^(run_id|rdb_last_save_time|rdb_saves|evicted_keys):\w+/gm)?.join();
  return period === undefined ? undefined : { count: Number(count), period };
}

/** `hostname`: the `cluster-announce-hostname` of a node of a Redis Cluster. */
export type NodeAddress = Address & { readonly hostname?: string | undefined };

export interface ClusterLayout {
  /** In the order of their hash slots. */
  readonly primaries: readonly NodeAddress[];
  /** By hash slot: the index of its primary. */
  readonly owners: Uint16Array;
  /** Changes when a hash slot moves to another primary. */
  readonly fingerprint: string;
  /** Like `fingerprint`, but a failover does not change it. */
  readonly division: string;
}

/** `host`: the host of the link, for a node that does not announce one. */
export async function layoutOf(link: RedisLink, host: string): Promise<ClusterLayout> {
  const ranges = listOf(link, accepted(link, "CLUSTER SLOTS", await link.call("CLUSTER", "SLOTS")));
  const primaries = new Map<string, NodeAddress>();
  const sorted = ranges.map((range) => listOf(link, range)).sort(([a], [b]) => Number(a) - Number(b));
  const owners = new Uint16Array(SLOTS);
  const owned = sorted.map(([first, last, primary]) => {
    const [announced, port, , metadata = []] = listOf(link, primary);
    const hostname = fieldOf(link, metadata, "hostname");
    const address = {
      host: (announced !== null && textOf(link, announced)) || host,
      port: Number(port),
      hostname: hostname === undefined ? undefined : textOf(link, hostname),
    };
    primaries.set(formatAddress(address), address);
    const index = [...primaries.keys()].indexOf(formatAddress(address));
    owners.fill(index, Number(first), Number(last) + 1);
    return `${first}-${last} ${index}`;
  });
  if (primaries.size === 0)
    throw new JobError("UNAVAILABLE", `${link.name} is a node of a Redis Cluster without hash slots`);
  const division = owned.join();
  return {
    primaries: [...primaries.values()],
    owners,
    fingerprint: [division, ...primaries.keys()].join(),
    division,
  };
}

export async function librariesOf(link: RedisLink): Promise<Item[]> {
  const reply = await link.call("FUNCTION", "LIST", "WITHCODE");
  if (reply instanceof ErrorReply) {
    // A service without the command has no functions either.
    if (isUnknownCommand(reply.text)) return [];
    return [{ kind: "refused", reason: `function libraries, if there are any: ${shorten(reply.text)}` }];
  }
  return listOf(link, reply).map((library) => {
    const code = fieldOf(link, library, "library_code");
    if (!(code instanceof Uint8Array)) throw link.unexpected();
    return { kind: "library", code };
  });
}

/** The search indexes of the link's database, as items for `keyspace`. */
export async function indexesOf(
  job: Job,
  link: RedisLink,
  keyspace: string | undefined,
  isFlotilla: boolean,
): Promise<(IndexItem | RefusedItem)[]> {
  const items = await readIndexes(askerOfLink(link), keyspace);
  if (!isFlotilla && items.some(({ kind }) => kind === "index"))
    job.warn(`${link.name} does not report the aliases of its search indexes; add any with FT.ALIASADD`);
  return items;
}

export function askerOfLink(link: RedisLink): Ask {
  return async (...words) => {
    const reply = await link.call(...words.map(bytesOfName));
    if (reply instanceof ErrorReply) throw new Refusal(reply.text);
    return plainOf(reply, bytesOfName);
  };
}

/** Throws if the reply is an error. */
export function accepted(link: RedisLink, command: string, reply: RedisReply): RedisReply {
  if (!(reply instanceof ErrorReply)) return reply;
  if (reply.text.startsWith("NOAUTH")) {
    throw new JobError(
      "UNAUTHENTICATED",
      `${link.name} requires a password; put it into REDISCLI_AUTH or into the URL`,
    );
  }
  const advice = /^(MOVED|ASK) /.test(reply.text)
    ? "; run the command again when no hash slots are moving"
    : "";
  throw new JobError("UNAVAILABLE", `${link.name} refused ${command}: ${shorten(reply.text)}${advice}`);
}

/** RESP2 sends a map as a list of names and values. */
export function fieldOf(link: RedisLink, map: RedisReply, name: string): RedisReply | undefined {
  const fields = listOf(link, map);
  return fields.find((_, at) => at % 2 === 1 && textOf(link, fields[at - 1]) === name);
}

export function listOf(link: RedisLink, reply: RedisReply | undefined): readonly RedisReply[] {
  if (!Array.isArray(reply)) throw link.unexpected();
  return reply;
}

export function textOf(link: RedisLink, reply: RedisReply | undefined): string {
  if (typeof reply === "string") return reply;
  if (!(reply instanceof Uint8Array)) throw link.unexpected();
  return fromUtf8(reply);
}
