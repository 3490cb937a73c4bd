import { faultOfConsistency } from "../../protocol/client/consistency.ts";
import type { KeyspaceUsage } from "../../protocol/client/keyspace-usage.ts";
import { NO_LEADERLESS_REDELIVERY, type SizeLimit } from "../../protocol/client/keyspaces.ts";
import type { SplitPreview } from "../../protocol/client/split-preview.ts";
import type { TransactionLists, TransactionResult } from "../../protocol/client/transaction-messages.ts";
import { isDefaultKeyspace } from "../../protocol/databases.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import { LEVEL_10 } from "../../protocol/feature-level.ts";
import { DEFAULT_KEYSPACE, groupId, type NodeId, nodeId, shardId } from "../../protocol/ids.ts";
import type { Consistency } from "../../protocol/messages.ts";
import {
  ANY_DEADLINE,
  ASK_TOPOLOGY,
  type ChangeMember,
  type ChangeReplica,
  type ClusterStatus,
  type DeadlineCondition,
  type Expire,
  type GroupLogStatus,
  type Join,
  type JoinedCluster,
  type KeyExplanation,
  type Keyspace,
  type KeyValue,
  NO_SESSION,
  type NodeStatus,
  type PlacementStatus,
  type Put,
  type Topology,
  type Ttl,
} from "../../protocol/messages.ts";
import type { RespCommand } from "../../protocol/resp/resp.ts";
import type { BytesReply } from "../../protocol/resp/resp-reply.ts";
import { slotOfKeyspace } from "../../protocol/slots.ts";
import { ArgumentError } from "../lib/arguments.ts";
import {
  BOOLEAN,
  CLUSTER_STATUS,
  EXPLANATION,
  GROUP_LOG,
  INTEGER,
  JOINED,
  NODE_STATUS,
  PLACEMENT,
  PONG,
  SIBLINGS,
  type Siblings,
  SPLIT_PREVIEW,
  TEXT,
  TIME,
  TOPOLOGY,
  VALUE,
} from "./answers.ts";
import { type Bytes, type CommandArgument, toBytes } from "./bytes.ts";
import { atCaller, callSite } from "./call-site.ts";
import { checkMethods, rejectionFor } from "./checked-methods.ts";
import { CommandRunner, type Route } from "./commands/command-runner.ts";
import type { CommandConnection, RedisListener } from "./commands/redis-connection.ts";
import { type TextReply, textReplyOf } from "./commands/text-reply.ts";
import { FlotillaError } from "./errors.ts";
import { CLEAR, type ExpiryOptions, expiryOf, type PutOptions } from "./expiry.ts";
import { type KeyRunner, KeyspaceRunner, refuseLevel } from "./keyspace-runner.ts";
import { currentUsage } from "./keyspace-usage.ts";
import {
  changeKeyspace,
  createKeyspace,
  dropKeyspace,
  findKeyspace,
  limitKeyspace,
  listKeyspaces,
  setRedelivery,
} from "./keyspaces.ts";
import { type Lock, type LockOptions, LockRequest, type TryLockOptions } from "./locks/lock.ts";
import { byShard, deleteMany, getMany, putBatch, putMany, throwFirst } from "./many-keys.ts";
import type {
  BatchOptions,
  ClientOptions,
  CommandOptions,
  KeyspaceOptions,
  ReadOptions,
  WriteOptions,
} from "./options.ts";
import type { Answer, Outgoing } from "./pending-request.ts";
import { type RepairOutcome, repairShards } from "./repair.ts";
import { type ClientCounts, type ClientEnv, RequestRunner, type RunnerOptions } from "./request-runner.ts";
import { type ScanOptions, scanShards } from "./scan.ts";
import { SIGNATURES } from "./signatures.ts";
import { type ConditionalOperations, compareAndRun } from "./transactions/compare-and-run.ts";
import {
  type ParsedTransactionOptions,
  runTransaction,
  type TransactionBody,
  type TransactionOptions,
} from "./transactions/transaction.ts";
import { type FeedSources, feedSources } from "./watch/feed-source.ts";
import { Watcher, type WatchOptions } from "./watch/watcher.ts";

/** As in Redis, a client that gives a password without a user name logs in as this user. */
const DEFAULT_USER = "default";
const REQUEST_TIMEOUT_MS = 5000;
const CONNECT_TIMEOUT_MS = 1000;
const QUIET_MS = 300;
/**
 * Longer than the stalls that a cluster tolerates, because a lost connection fails the Redis commands in
 * flight.
 */
const SILENCE_MS = 3500;
const SESSION_WINDOW = 1024;

/**
 * A client of one cluster. Thousands of requests may run at the same time, since requests are pipelined.
 * They have no order: await a call before you start one that depends on it.
 * Promises reject only with `FlotillaError`. Do not change bytes that you pass in before the promise settles.
 * Returned bytes belong to the caller.
 */
export class Client {
  static {
    checkMethods(Client.prototype, SIGNATURES);
  }

  readonly #runner: RequestRunner;
  readonly #commands: CommandRunner;
  readonly #feeds: FeedSources;
  readonly #keyspace: Keyspace | undefined;
  readonly #keys: KeyRunner;
  /** The keyspace of this client's keys. */
  readonly keyspaceName: string;
  /** The hash slot of all keys, if the keyspace is colocated. */
  readonly keyspaceSlot: number | undefined;
  /** The settings of a leaderless keyspace. */
  readonly #quorum: Keyspace["quorum"];

  private constructor(
    runner: RequestRunner,
    commands: CommandRunner,
    feeds: FeedSources,
    keyspace?: Keyspace,
  ) {
    this.#feeds = feeds;
    this.#commands = commands;
    this.#keyspace = keyspace;
    this.#runner = runner;
    this.#keys = keyspace === undefined ? runner : new KeyspaceRunner(runner, keyspace);
    this.keyspaceName = keyspace?.name ?? DEFAULT_KEYSPACE;
    this.keyspaceSlot = keyspace?.colocated ? slotOfKeyspace(keyspace.id) : undefined;
    this.#quorum = keyspace?.quorum;
  }

  /**
   * Lets the command-line tool send requests that the library does not offer. Applications cannot call this,
   * because the package exports `Client` only as a type.
   */
  static runnerOf(client: Client): RequestRunner {
    return client.#runner;
  }

  /**
   * Sends `commands` as one pipeline to the leader of the shard of `key`, without retries. A reply of
   * `undefined` means that the command's outcome is unknown. `flotilla import` uses this.
   */
  static async pipeline(
    client: Client,
    key: Uint8Array,
    commands: readonly RespCommand[],
  ): Promise<(BytesReply | undefined)[]> {
    try {
      return await client.#commands.pipeline(commands, client.#keyspace, client.#keys.slotOf(key));
    } catch (error) {
      throw rejectionFor("command", error);
    }
  }

  /**
   * Opens a Redis connection with the client's user and keyspace, for the interactive prompt of the
   * command-line tool. The caller must close it.
   */
  static openRedisConnection(
    client: Client,
    route: Route,
    greeting: readonly RespCommand[],
    listener: RedisListener,
  ): CommandConnection {
    return client.#commands.open(client.#keyspace, route, greeting, listener);
  }

  /**
   * Resolves when a node has sent the topology. Rejects if none does within `requestTimeoutMs`, and at once
   * if every address refuses the connection or fails with TLS.
   */
  static async open(options: ClientOptions, env: ClientEnv): Promise<Client> {
    const site = callSite();
    if (options.addresses.length === 0) {
      throw new FlotillaError("BAD_REQUEST", "cannot connect: the list of addresses is empty", "notDone");
    }
    const settings = withDefaults(options);
    const runner = new RequestRunner(settings, env);
    try {
      await runner.refresh();
    } catch (error) {
      const { code, message } = runner.connectFailure ?? (error as FlotillaError);
      runner.close();
      const where = options.addresses.join(", ");
      // Do not attach the original error as `cause`. The new message includes its text, and printing a cause
      // would show the client's internal stack trace.
      throw atCaller(
        new FlotillaError(code, `cannot connect to a cluster at ${where}: ${message}`, "notDone"),
        site,
      );
    }
    return new Client(runner, new CommandRunner(runner, settings, env), feedSources(runner));
  }

  /**
   * A client for the keys of another keyspace. It shares connections and sessions with this one, and closing
   * either closes both. Rejects with NO_KEYSPACE if there is no such keyspace. The name is resolved only
   * here: once the keyspace is dropped, requests on its keys fail with NO_KEYSPACE, even if a new keyspace
   * has the same name.
   */
  async keyspace(name: string): Promise<Client> {
    if (isDefaultKeyspace(name)) return new Client(this.#runner, this.#commands, this.#feeds);
    return new Client(this.#runner, this.#commands, this.#feeds, await findKeyspace(this.#runner, name));
  }

  /** Creates a keyspace. Rejects with BAD_REQUEST if the name is taken. */
  createKeyspace(name: string, options: KeyspaceOptions = {}): Promise<Keyspace> {
    const { conflicts, colocated = false, mode = "raft", read, redeliver, sloppy = false, write } = options;
    if (mode === "quorum") {
      if (colocated) return refused("BAD_REQUEST", "cannot create a leaderless keyspace that is colocated");
      if (redeliver) return refused("BAD_REQUEST", NO_LEADERLESS_REDELIVERY);
      const quorum = {
        read: read ?? "quorum",
        write: write ?? "quorum",
        conflicts: conflicts ?? "lww",
        ...(sloppy ? { sloppy } : {}),
      } as const;
      return createKeyspace(this.#runner, name, { mode, quorum });
    }
    if (conflicts === undefined && read === undefined && write === undefined && !sloppy) {
      return createKeyspace(this.#runner, name, {
        mode,
        ...(colocated && { colocated }),
        ...(redeliver !== undefined && { redeliver }),
      });
    }
    return refused(
      "BAD_REQUEST",
      "cannot create a keyspace of the mode raft with read, write, conflicts or sloppy",
    );
  }

  /** The created keyspaces, sorted by id. `default` always exists and is not among them. */
  listKeyspaces(): Promise<readonly Keyspace[]> {
    return listKeyspaces(this.#runner);
  }

  /**
   * Changes the default consistency levels for the reads and writes of a leaderless keyspace. An omitted
   * level stays unchanged. Rejects with BAD_REQUEST for a keyspace of the mode `raft`.
   */
  changeKeyspace(name: string, levels: Pick<KeyspaceOptions, "read" | "write"> = {}): Promise<Keyspace> {
    return changeKeyspace(this.#runner, name, levels);
  }

  /**
   * Sets the size limit of a keyspace of the mode `raft`, or removes it with `null`. If `whenFull` allows
   * eviction and the keyspace is already above the limit, keys are deleted at once. The name may be that of a
   * Redis database, 0 to 15, even before its first use.
   */
  limitKeyspace(
    name: string,
    limit: { readonly bytes: number; readonly whenFull?: SizeLimit["whenFull"] } | null,
  ): Promise<void> {
    return limitKeyspace(this.#runner, name, limit?.bytes ?? 0, limit?.whenFull ?? "refuse");
  }

  /**
   * Turns the option `redeliver` of a keyspace of the mode `raft` on or off; see `KeyspaceOptions`. The name
   * may be that of a Redis database, 0 to 15, even before its first use.
   */
  setRedelivery(name: string, isOn: boolean): Promise<void> {
    return setRedelivery(this.#runner, name, isOn);
  }

  /**
   * The sizes and limits of the keyspaces of the mode `raft`, beginning with `default`.
   */
  keyspaceUsage(): Promise<readonly KeyspaceUsage[]> {
    return currentUsage(
      () => this.status(),
      (ms) => new Promise((resolve) => void this.#runner.timer(ms, resolve)),
    );
  }

  /**
   * Deletes a keyspace with all of its keys. Resolves when that is committed; the nodes free the space later.
   */
  dropKeyspace(name: string): Promise<void> {
    return dropKeyspace(this.#runner, name);
  }

  /** Returns the value of `key`, or `undefined` if the key does not exist. */
  get(key: Bytes, options?: ReadOptions): Promise<Uint8Array | undefined> {
    return this.#get(key, options, VALUE);
  }

  /** The value of `key` as text. Invalid UTF-8 becomes U+FFFD. */
  getText(key: Bytes, options?: ReadOptions): Promise<string | undefined> {
    return this.#get(key, options, TEXT);
  }

  /** All concurrent values of `key`, in a leaderless keyspace with `conflicts: "siblings"`. */
  getSiblings(key: Bytes, options?: ReadOptions): Promise<Siblings> {
    if (this.#quorum?.conflicts === "siblings") return this.#get(key, options, SIBLINGS);
    return refused(
      "BAD_REQUEST",
      `getSiblings: keyspace ${this.keyspaceName} was not created with conflicts: "siblings"; use get`,
    );
  }

  exists(key: Bytes, options?: ReadOptions): Promise<boolean> {
    const bytes = toBytes(key);
    const consistency = this.#consistencyOf(options);
    return this.#toShard({ kind: "exists", key: bytes, consistency }, bytes, BOOLEAN);
  }

  /**
   * Sets `key`. Returns `false`, and writes nothing, if `options.condition` does not hold. Rejects with
   * BAD_REQUEST if the options are invalid.
   */
  put(key: Bytes, value: Bytes, options?: PutOptions & WriteOptions): Promise<boolean> {
    const keyBytes = toBytes(key);
    const valueBytes = toBytes(value);
    const condition = options?.condition ?? "always";
    const change = options === undefined ? CLEAR : expiryOf(options);
    if (typeof change === "string") return refused("BAD_REQUEST", `cannot put: ${change}`);
    const request: Outgoing =
      change.expiry === "clear"
        ? { kind: "put", stamp: NO_SESSION, key: keyBytes, value: valueBytes, condition }
        : {
            kind: "putWith",
            stamp: NO_SESSION,
            key: keyBytes,
            value: valueBytes,
            condition,
            expiry: change.expiry,
            expiryMs: change.expiryMs,
            answersOld: false,
          };
    return this.#write(request, keyBytes, BOOLEAN, options);
  }

  /**
   * Returns the milliseconds until `key` expires, by the clock of its group's leader. Returns `Infinity` if
   * the key never expires, and `undefined` if it does not exist.
   */
  ttl(key: Bytes, options?: ReadOptions): Promise<number | undefined> {
    return this.#ttl(key, "left", options);
  }

  /**
   * Returns the time at which `key` expires, in milliseconds since the Unix epoch. Returns `Infinity` if the
   * key never expires, and `undefined` if it does not exist.
   */
  expiresAt(key: Bytes, options?: ReadOptions): Promise<number | undefined> {
    return this.#ttl(key, "at", options);
  }

  /**
   * Makes `key` expire `ttlMs` milliseconds from now, or at the time `{ expiresAtMs }`. Returns `false` if
   * the key does not exist.
   */
  expire(key: Bytes, ttlMs: number | Omit<ExpiryOptions, "keepTtl">): Promise<boolean> {
    const change = expiryOf(typeof ttlMs === "number" ? { ttlMs } : ttlMs);
    if (typeof change === "string") return refused("BAD_REQUEST", `cannot set a deadline: ${change}`);
    if (change.expiry === "clear" || change.expiry === "keep") {
      return refused("BAD_REQUEST", "cannot set a deadline: none was given (use persist to remove one)");
    }
    return this.#expire(key, change.expiry, change.expiryMs, ANY_DEADLINE);
  }

  /** Removes the deadline of `key`. Returns `false` if the key has no deadline or does not exist. */
  persist(key: Bytes): Promise<boolean> {
    return this.#expire(key, "clear", 0, { ...ANY_DEADLINE, ifSome: true });
  }

  /** Deletes `key`. Returns `false` if the key did not exist. */
  delete(key: Bytes, options?: WriteOptions): Promise<boolean> {
    const bytes = toBytes(key);
    return this.#write({ kind: "delete", stamp: NO_SESSION, key: bytes }, bytes, BOOLEAN, options);
  }

  /**
   * Adds `delta` (default 1) to the decimal integer in `key`, and returns the sum. A missing key counts as 0.
   * Rejects with NOT_AN_INTEGER if the value or the sum is not a 64-bit integer.
   */
  increment(key: Bytes, delta: bigint | number = 1n, options?: WriteOptions): Promise<bigint> {
    const bytes = toBytes(key);
    return this.#write(
      { kind: "increment", stamp: NO_SESSION, key: bytes, delta: BigInt(delta) },
      bytes,
      INTEGER,
      options,
    );
  }

  /**
   * Sets `key` to `value` if its value is `expected`. In both arguments, `undefined` stands for a missing
   * key, so this method can also create and delete keys. Returns `false`, and writes nothing, if the current
   * value differs from `expected`.
   */
  compareAndSet(key: Bytes, expected: Bytes | undefined, value: Bytes | undefined): Promise<boolean> {
    const bytes = toBytes(key);
    const newValue = value === undefined ? undefined : toBytes(value);
    const oldValue = expected === undefined ? undefined : toBytes(expected);
    return this.#toShard(
      { kind: "compareAndSet", stamp: NO_SESSION, key: bytes, expected: oldValue, value: newValue },
      bytes,
      BOOLEAN,
    );
  }

  /**
   * Runs `request.success` if all comparisons hold, and otherwise `request.failure`, in one atomic
   * transaction. Each group counts its own revisions, so the result's revision is 0 if the keys belong to
   * several groups.
   */
  compareAndRun(request: ConditionalOperations): Promise<TransactionResult> {
    // The cast is safe: the wrapper that `checkMethods` installs has already parsed `request`.
    return compareAndRun(this.#keys, request as unknown as TransactionLists, "compareAndRun");
  }

  /**
   * Runs `body` as a serializable transaction, and returns its result. If another write changes a key that
   * `body` has read, `body` runs again, so it must have no side effects. If `body` throws, nothing is
   * written.
   */
  transaction<T>(body: TransactionBody<T>, options?: TransactionOptions): Promise<T> {
    return runTransaction(this.#keys, this.#runner, body, options as ParsedTransactionOptions | undefined);
  }

  /**
   * Waits for the lock `name`, and renews it until it is released.
   *
   * ```ts
   * await using lock = await store.lock("report");
   * ```
   */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    return await new LockRequest(this, this.#runner, name, options).acquire();
  }

  /** Like `lock`, but resolves with `undefined` at once if another client holds the lock or waits for it. */
  async tryLock(name: string, options?: TryLockOptions): Promise<Lock | undefined> {
    return await new LockRequest(this, this.#runner, name, options).tryAcquire();
  }

  /**
   * Sets all `entries` or none. With `atomic: false`, only the entries within one shard are set atomically,
   * and in a leaderless keyspace none are: after an error, some may be written, and the error says how many
   * shards.
   */
  async batch(entries: Iterable<readonly [key: Bytes, value: Bytes]>, options?: BatchOptions): Promise<void> {
    const all = toEntries(entries);
    const isAtomic = options?.atomic ?? this.#quorum === undefined;
    if (isAtomic && this.#quorum !== undefined) {
      return refused(
        "BAD_REQUEST",
        `batch: the leaderless keyspace ${this.keyspaceName} writes each key separately; atomic needs the mode raft`,
      );
    }
    const parts = isAtomic && all.length > 0 ? [all] : byShard(all, this.#keys);
    const results = await Promise.allSettled(parts.map((part) => putBatch(this.#keys, part, isAtomic)));
    throwFirst(results, "shard", "written");
  }

  /**
   * The values of `keys`, in the same order; `undefined` for missing keys and for collections. Each key is
   * read by its own request, all at the same time.
   */
  getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Uint8Array | undefined)[]> {
    return getMany(this.#keys, Array.from(keys, toBytes), this.#consistencyOf(options));
  }

  /**
   * Sets any number of entries. Unlike `batch`, this method splits the entries of a shard if they are too
   * large for one request, so they may not be set atomically. After an error, some shards may be written, and
   * the error says how many.
   */
  putMany(entries: Iterable<readonly [key: Bytes, value: Bytes]>): Promise<void> {
    return putMany(this.#keys, toEntries(entries));
  }

  /** Deletes `keys`, each by its own request, all at the same time. Returns how many existed. */
  deleteMany(keys: Iterable<Bytes>): Promise<number> {
    return deleteMany(this.#keys, Array.from(keys, toBytes));
  }

  /**
   * Iterates over the keys and values of all shards in the byte order of the keys, and fetches them on
   * demand. A key that is not a string has a `type` and an empty value. Without `snapshot`, the results do
   * not reflect a single point in time. To continue later or after an error, pass the last key as `after`.
   */
  scan(options: ScanOptions = {}): AsyncGenerator<KeyValue, void> {
    return scanShards(this.#keys, { ...options, consistency: this.#consistencyOf(options) });
  }

  /**
   * Follows the changes of one `key`, of the keys with a `prefix`, or of all keys. The events of a key come
   * in order, once and without gaps, even across failovers.
   *
   * ```ts
   * for await (const event of store.watch({ prefix: "config/" })) {
   *   console.log(event.kind, event.keyText, event.valueText);
   * }
   * ```
   */
  watch(options?: WatchOptions): Watcher {
    return new Watcher(this.#feeds(this.#keyspace), options);
  }

  /**
   * Runs a Redis command in this client's keyspace, as in `command(["HSET", "user:1", "name", "Ada"])`.
   * Strings of the reply are text, and maps are objects. An error reply rejects, with Redis' text as the
   * message. A blocking command waits for the timeout in its arguments. Commands that change the state of a
   * connection, such as MULTI and SUBSCRIBE, are refused.
   */
  async command<Reply = TextReply>(
    args: readonly CommandArgument[],
    options?: CommandOptions,
  ): Promise<Reply> {
    return textReplyOf(await this.#command(args, options)) as Reply;
  }

  /** Like `command`, but bulk strings are bytes, and a map is a `Map`. */
  commandBytes<Reply = BytesReply>(
    args: readonly CommandArgument[],
    options?: CommandOptions,
  ): Promise<Reply> {
    return this.#command(args, options) as Promise<Reply>;
  }

  /** Pings a node (any, or the one at `address`), and returns the round trip time in milliseconds. */
  ping(address?: string): Promise<number> {
    const startMs = this.#runner.nowMs();
    return this.#runner
      .run({ kind: "ping" }, PONG, address === undefined ? "any" : { address })
      .then(() => this.#runner.nowMs() - startMs);
  }

  /** The nodes, and the leader and the replicas of each shard, as one node knows them. */
  topology(): Promise<Topology> {
    return this.#runner.run(ASK_TOPOLOGY, TOPOLOGY, "any");
  }

  /** How many requests this client has sent, and how many of them were redirected. */
  get counts(): ClientCounts {
    return this.#runner.counts;
  }

  /**
   * The status of the cluster or, with `scope: "node"`, of one node. `address` selects the node to ask; by
   * default, any node answers.
   */
  status(options?: { readonly scope?: "cluster"; readonly address?: string }): Promise<ClusterStatus>;
  status(options: { readonly scope: "node"; readonly address?: string }): Promise<NodeStatus>;
  status(
    options: { readonly scope?: "cluster" | "node"; readonly address?: string } = {},
  ): Promise<ClusterStatus | NodeStatus> {
    const route = options.address === undefined ? "any" : { address: options.address };
    const scope = options.scope ?? "cluster";
    return this.#runner.run<ClusterStatus | NodeStatus>(
      { kind: "status", scope },
      scope === "node" ? NODE_STATUS : CLUSTER_STATUS,
      route,
    );
  }

  /**
   * Creates or changes a user by the rules of Redis' ACL SETUSER, for example `["on", ">password", "~app:*",
   * "+@read"]`. Rejects with BAD_REQUEST if a rule is invalid.
   */
  async setUser(name: string, rules: readonly string[]): Promise<void> {
    await this.#runner.run({ kind: "changeUser", user: name, rules, forwarded: false }, BOOLEAN, "any");
  }

  /** Deletes a user. Returns whether the user existed. */
  deleteUser(name: string): Promise<boolean> {
    return this.#runner.run(
      { kind: "changeUser", user: name, rules: undefined, forwarded: false },
      BOOLEAN,
      "any",
    );
  }

  /** A line for each user, as Redis' ACL LIST returns them. */
  async listUsers(): Promise<readonly string[]> {
    const text = await this.#runner.run({ kind: "listUsers" }, TEXT, "any");
    return (text ?? "").split("\n").filter((line) => line !== "");
  }

  /** A token with which one node may join the cluster within an hour. */
  async createToken(): Promise<string> {
    return (await this.#runner.run({ kind: "createToken", forwarded: false }, TEXT, "any")) ?? "";
  }

  /**
   * Sets whether the cluster requires authentication or TLS.
   *
   * After a requirement is turned off, each node still enforces it until the node is restarted with
   * `--no-require-auth` or `--no-require-tls`. Turning a requirement on rejects with BAD_REQUEST unless all
   * members already enforce it.
   */
  async setRequirement(name: "auth" | "tls", isRequired: boolean): Promise<void> {
    await this.#runner.run({ kind: "changeRequirement", name, isRequired, forwarded: false }, BOOLEAN, "any");
  }

  /** Splits a Raft group so that a new group begins at `shard`. Groups never merge. */
  async splitGroup(shard: number): Promise<void> {
    // Without `isForced`, a node of 0.9.0 would decline to split a group that it has pinned.
    await this.#runner.run(
      { kind: "splitGroup", at: shardId(shard), isForced: true, forwarded: false },
      BOOLEAN,
      "any",
    );
  }

  /**
   * Returns what `splitGroup` would change, and changes nothing: the data on each node, and the commands of
   * the last minute that would span groups. It assumes that the first split turns automatic splits on.
   */
  previewSplit(shard: number): Promise<SplitPreview> {
    return this.#runner.run(
      { kind: "previewSplit", at: shardId(shard), isLocal: false },
      SPLIT_PREVIEW,
      "any",
    );
  }

  /** Turns the automatic splits of Raft groups on or off. `splitGroup` works either way. */
  async setAutoSplit(isOn: boolean): Promise<void> {
    // Below feature level 10, the metadata records "on" only as a change from "off".
    if (isOn && ((await this.topology()).featureLevel ?? 0) < LEVEL_10.level) await this.setAutoSplit(false);
    await this.#runner.run({ kind: "setAutoSplit", isOn, forwarded: false }, BOOLEAN, "any");
  }

  /**
   * Sets the number of voters of every Raft group. Resolves when the change is committed, before the replicas
   * move. Returns warnings, for example that the change causes splits, which cannot be undone. `dryRun`
   * changes nothing, and returns the same warnings.
   */
  async setReplicas(
    replicas: number,
    options: { readonly dryRun?: boolean } = {},
  ): Promise<readonly string[]> {
    const request = {
      kind: "setReplicas",
      replicas,
      dryRun: options.dryRun === true,
      forwarded: false,
    } as const;
    const text = await this.#runner.run(request, TEXT, "any");
    return (text ?? "").split("\n").filter((line) => line !== "");
  }

  /**
   * Moves all replicas of a node to others; the node stays a member. Resolves when that is committed, before
   * the replicas move.
   */
  drainNode(node: string): Promise<boolean> {
    return this.#changeMember("drain", node, "");
  }

  /** Allows a drained node to hold replicas again. */
  undrainNode(node: string): Promise<boolean> {
    return this.#changeMember("undrain", node, "");
  }

  /**
   * Removes a node forever: its replicas move to others, and its id can't be used again. Resolves when that
   * is committed; `status` shows the progress of the replicas.
   */
  removeNode(node: string): Promise<boolean> {
    return this.#changeMember("remove", node, "");
  }

  /** Like `removeNode`, but all replicas of `node` move to `successor`, another member. */
  replaceNode(node: string, successor: string): Promise<boolean> {
    return this.#changeMember("replace", node, nodeId(successor));
  }

  /**
   * Adds a learner of `shard` (default: of every shard) on `node`. The learner serves stale reads, and stays
   * a learner until it is promoted or removed, or the node is drained. Resolves when the group's leader has
   * begun to send data to the learner.
   */
  addReplica(node: string, options: { readonly shard?: number } = {}): Promise<boolean> {
    return this.#changeReplica("add", node, options.shard);
  }

  /**
   * Makes the learner of `shard` (default: of every shard) on `node` a voter, once it has caught up. If the
   * group already has enough voters, the new voter replaces one of them. Resolves when the promotion is
   * complete. The cluster may still move voters later to balance them.
   */
  promoteReplica(node: string, options: { readonly shard?: number } = {}): Promise<boolean> {
    return this.#changeReplica("promote", node, options.shard);
  }

  /**
   * Makes the voter of `shard` (default: of every shard) on `node` a learner. Another node becomes a voter
   * instead.
   */
  demoteReplica(node: string, options: { readonly shard?: number } = {}): Promise<boolean> {
    return this.#changeReplica("demote", node, options.shard);
  }

  /**
   * Removes the replica of `shard` on `node`. If that replica is a voter, another node takes its place.
   * Without `shard`, removes all learners on `node` (`drainNode` also moves the voters).
   */
  removeReplica(node: string, options: { readonly shard?: number } = {}): Promise<boolean> {
    return this.#changeReplica("remove", node, options.shard);
  }

  /**
   * Returns the current and planned moves of replicas. The cluster rebalances automatically; unless `dryRun`
   * is set, this method makes it look for necessary moves at once.
   */
  rebalance(options: { readonly dryRun?: boolean } = {}): Promise<PlacementStatus> {
    return this.#runner.run(
      { kind: "rebalance", dryRun: options.dryRun ?? false, forwarded: false },
      PLACEMENT,
      "any",
    );
  }

  /**
   * Runs an anti-entropy repair of all leaderless keyspaces, in one shard or in all. Nodes also do that
   * periodically. Resolves when a repair that began after the call has reached every replica that it can.
   */
  repair(
    options: {
      readonly shard?: number;
      /** Called after each shard. */
      readonly onProgress?: (done: number, shards: number) => void;
    } = {},
  ): Promise<RepairOutcome> {
    const all = Array.from({ length: this.#runner.shards }, (_, shard) => shard);
    if (options.shard !== undefined && options.shard >= all.length) {
      return refused(
        "BAD_REQUEST",
        `repair: there is no shard ${options.shard}; the last one is ${all.length - 1}`,
      );
    }
    const shards = options.shard === undefined ? all : [options.shard];
    return repairShards(this.#runner, shards, (done) => options.onProgress?.(done, shards.length));
  }

  /** Adds a node to the cluster. A node that is started with `--join` does this itself. */
  join(node: Omit<Join, "kind" | "forwarded">): Promise<JoinedCluster> {
    return this.#runner.run({ ...node, kind: "join", forwarded: false }, JOINED, "any");
  }

  /**
   * Makes the node `to` the leader of `shard`. Without `shard`, the node at `address` hands over all its
   * leaderships to `to`.
   */
  transferLeader(
    to: string,
    options: { readonly shard?: number; readonly address?: string } = {},
  ): Promise<boolean> {
    const shard = options.shard === undefined ? undefined : shardId(options.shard);
    const route = options.address === undefined ? "any" : { address: options.address };
    return this.#runner.run(
      { kind: "transferLeader", to: nodeId(to), shard, forwarded: false },
      BOOLEAN,
      route,
    );
  }

  /** Reports where the leader's storage engine looks for `key`, and what it finds there. */
  explain(key: Bytes, options?: ReadOptions): Promise<KeyExplanation> {
    const bytes = toBytes(key);
    const consistency = this.#consistencyOf(options);
    return this.#toShard({ kind: "explain", key: bytes, consistency }, bytes, EXPLANATION);
  }

  /**
   * The state of a node's replica of `shard` (default: of the system group), and the last entries of its log.
   */
  groupLog(
    options: { readonly shard?: number; readonly address?: string; readonly limit?: number } = {},
  ): Promise<GroupLogStatus> {
    const shard = options.shard === undefined ? undefined : shardId(options.shard);
    const route = options.address === undefined ? "any" : { address: options.address };
    return this.#runner.run({ kind: "groupLog", shard, limit: options.limit ?? 20 }, GROUP_LOG, route);
  }

  /**
   * Recovers `groups` after they have lost their majority. The replica on the node at `address` becomes the
   * only member of each group, and the nodes in `lost` are excluded permanently.
   *
   * `groups` lists every shard to recover as its number plus 1, and the system group as 0.
   *
   * Prefer `cli recover`, which chooses the arguments so that no surviving data is lost.
   */
  recover(address: string, lost: readonly NodeId[], groups: readonly number[]): Promise<boolean> {
    return this.#runner.run({ kind: "recover", lost, groups: groups.map(groupId) }, BOOLEAN, { address });
  }

  /** Closes all connections. Pending and later requests fail. */
  close(): void {
    this.#commands.close();
    this.#runner.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #command(args: readonly CommandArgument[], options: CommandOptions | undefined): Promise<BytesReply> {
    try {
      // The cast is safe: the wrapper that `checkMethods` installs has converted the arguments to bytes.
      return await this.#commands.run(args as readonly Uint8Array[], this.#keyspace, options?.signal);
    } catch (error) {
      throw error instanceof FlotillaError ? atCaller(error, undefined) : rejectionFor("command", error);
    }
  }

  #changeMember(action: ChangeMember["action"], node: string, successor: NodeId | ""): Promise<boolean> {
    return this.#runner.run(
      { kind: "changeMember", action, node: nodeId(node), successor, forwarded: false },
      BOOLEAN,
      "any",
    );
  }

  #changeReplica(action: ChangeReplica["action"], node: string, shard: number | undefined): Promise<boolean> {
    const which = shard === undefined ? undefined : shardId(shard);
    return this.#runner.run(
      { kind: "changeReplica", action, node: nodeId(node), shard: which, forwarded: false },
      BOOLEAN,
      "any",
    );
  }

  #ttl(key: Bytes, form: Ttl["form"], options: ReadOptions | undefined): Promise<number | undefined> {
    const bytes = toBytes(key);
    const consistency = this.#consistencyOf(options);
    return this.#toShard({ kind: "ttl", key: bytes, form, consistency }, bytes, TIME);
  }

  #expire(
    key: Bytes,
    expiry: Expire["expiry"],
    expiryMs: number,
    condition: DeadlineCondition,
  ): Promise<boolean> {
    const bytes = toBytes(key);
    const target = { kind: "expire", stamp: NO_SESSION, key: bytes } as const;
    return this.#toShard({ ...target, expiry, expiryMs, condition, answersOld: false }, bytes, BOOLEAN);
  }

  #get<T>(key: Bytes, options: ReadOptions | undefined, answer: Answer<T>): Promise<T> {
    const bytes = toBytes(key);
    const consistency = this.#consistencyOf(options);
    return this.#toShard({ kind: "get", key: bytes, consistency }, bytes, answer);
  }

  /** Throws `ArgumentError`, which the wrapper of `checkMethods` turns into a rejection. */
  #consistencyOf(options: ReadOptions | undefined): Consistency {
    const fault = faultOfConsistency(this.#keyspace, options?.consistency);
    if (fault !== undefined) throw new ArgumentError(fault);
    return options?.consistency ?? "linearizable";
  }

  #write<T>(
    request: Outgoing,
    key: Uint8Array,
    answer: Answer<T>,
    options: WriteOptions | undefined,
  ): Promise<T> {
    if (options?.consistency !== undefined || options?.context !== undefined) {
      if (this.#keys === this.#runner) return refuseLevel(DEFAULT_KEYSPACE);
      (request as Outgoing<Put>).quorum = { level: options.consistency, context: options.context };
    }
    return this.#toShard(request, key, answer);
  }

  #toShard<T>(request: Outgoing, key: Uint8Array, answer: Answer<T>): Promise<T> {
    return this.#keys.run(request, answer, { slot: this.#keys.slotOf(key) });
  }
}

function withDefaults(options: ClientOptions): RunnerOptions {
  return {
    addresses: options.addresses,
    requestTimeoutMs: options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS,
    connectTimeoutMs: options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS,
    quietMs: options.quietMs ?? QUIET_MS,
    silenceMs: options.silenceMs ?? SILENCE_MS,
    sessions: options.sessions ?? true,
    sessionWindow: options.sessionWindow ?? SESSION_WINDOW,
    login:
      options.password === undefined
        ? undefined
        : { user: options.user ?? DEFAULT_USER, password: toBytes(options.password) },
  };
}

const toEntries = (entries: Iterable<readonly [key: Bytes, value: Bytes]>): KeyValue[] =>
  Array.from(entries, ([key, value]) => ({ key: toBytes(key), value: toBytes(value) }));

const refused = (code: ErrorName, message: string): Promise<never> =>
  Promise.reject(new FlotillaError(code, message, "notDone"));
