/**
 * The tracking state of one connection.
 *
 * A key enters the table before its read is sent, so no later change is missed. A change may then be reported
 * while the read is in flight. Its invalidation follows the reply, because the client would otherwise cache
 * an old value for ever. The keys of a script are known only from its result, so they are compared with the
 * changes since it was sent. A blocked command counts as in flight only during its attempts.
 */
import type { ScriptKeys, WrittenRecord } from "../../../../protocol/client/call-codec.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn } from "../../../redis/command.ts";
import { InvalidationSender } from "./invalidation-sender.ts";
import { OwnWrites, predictedEvent } from "./own-writes.ts";
import type { RecentChanges } from "./recent-changes.ts";
import type { TrackedClient } from "./tracked-client.ts";
import { bytesOfPrefix, type TrackingTable } from "./tracking-table.ts";

export interface TrackingOptions {
  readonly isBroadcast: boolean;
  /** One character for each byte. */
  readonly prefixes: readonly string[];
  readonly selection: "optin" | "optout" | undefined;
  readonly skipsOwnWrites: boolean;
  /** The id of the connection that gets the invalidations; 0: the tracking one. */
  readonly redirect: number;
}

export interface TrackerHost {
  readonly table: TrackingTable<Tracker>;
  readonly recent: RecentChanges;
  /** Whether the node learns of all changes in time. */
  readonly isCurrent: boolean;
  evict(): void;
}

/** The stages of a command, in their order. */
export interface TrackedCommand {
  /**
   * Whether the command should be sent as a call whose result lists the keys of its scripts and its log
   * record.
   */
  readonly wantsKeys: boolean;
  /** An attempt of a blocking command has found nothing. */
  readonly blocked: () => void;
  /** The blocking command is about to be sent again. */
  readonly repeating: () => void;
  /** The result of a call has arrived. `keys` is `undefined` if the leader has not listed them. */
  readonly executed: (keys: ScriptKeys | undefined, record: WrittenRecord | undefined) => void;
  /** The reply is complete, but may have to wait for earlier ones. */
  readonly answered: (hasFailed: boolean) => void;
  /** To be called right after the reply has been written to the output. */
  readonly replied: () => void;
}

/** The reads of a command that has not replied yet. */
interface PendingRead {
  readonly order: number;
  readonly keys: string[];
  /** The keys to invalidate after the reply. */
  readonly stale: Set<string>;
}

export class Tracker {
  options: TrackingOptions;
  /** Set by CLIENT CACHING, until the next command or transaction has run. */
  isCachingToggled = false;
  ownWrites: OwnWrites | undefined;
  readonly prefixes = new Set<string>();
  readonly sender: InvalidationSender;
  readonly #host: TrackerHost;
  readonly #client: TrackedClient;
  /** By key: its last read in flight. */
  readonly #reads = new Map<string, PendingRead>();
  #commands = 0;
  #isClosed = false;
  #prefixBytes = 0;

  constructor(host: TrackerHost, client: TrackedClient, options: TrackingOptions) {
    this.#host = host;
    this.#client = client;
    this.options = options;
    this.sender = new InvalidationSender(client);
  }

  get user(): string | undefined {
    return this.#client.identity.user;
  }

  /** The flags of CLIENT LIST. */
  get clientFlags(): string {
    return `t${this.sender.isBroken ? "R" : ""}${this.options.isBroadcast ? "B" : ""}`;
  }

  /** The memory of the client's keys and prefixes. */
  get bytes(): number {
    return this.#prefixBytes + this.#host.table.bytesOf(this);
  }

  configure(options: TrackingOptions): void {
    this.options = options;
    if (options.skipsOwnWrites) this.ownWrites ??= new OwnWrites((keys) => this.#invalidateCached(keys));
    else this.ownWrites = undefined;
    this.sender.redirectTo(options.redirect);
    for (const prefix of options.prefixes) {
      if (!this.prefixes.has(prefix)) this.#prefixBytes += bytesOfPrefix(prefix);
      this.prefixes.add(prefix);
      this.#host.table.addPrefix(prefix, this);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#host.table.removeKeysOf(this);
    for (const prefix of this.prefixes) this.#host.table.removePrefix(prefix, this);
  }

  /** To be called before a command is sent. */
  starting(command: Command, args: Arguments): TrackedCommand | undefined {
    if (command.name === "multi" || command.name.startsWith("client|")) return undefined;
    const { selection } = this.options;
    const caches = selection === undefined || this.isCachingToggled === (selection === "optin");
    this.isCachingToggled = false;
    const steps = (command.name === "exec" && this.#client.transaction?.commands) || [{ command, args }];
    const keysOf = (use: "isRead" | "isWrite"): string[] =>
      steps
        .filter((step) => step.command[use] && !step.command.isScript)
        .flatMap((step) => keysIn(step.command, step.args).map(nameOfBytes));
    const read: PendingRead = { order: ++this.#commands, keys: [], stale: new Set() };
    const written = new Set(keysOf("isWrite").filter((key) => this.#mayHaveCached(key)));
    const readKeys = caches ? keysOf("isRead") : [];
    this.#track(read, readKeys);
    const runsScript = steps.some((step) => step.command.isScript);
    const ownWrites =
      this.#getsEvents && steps.some((step) => step.command.isWrite) ? this.ownWrites : undefined;
    if (!runsScript && ownWrites === undefined && read.keys.length + written.size === 0) return undefined;
    const name = ownWrites && predictedEvent(command, args);
    const database = this.#client.database?.name ?? "0";
    let endWrite = ownWrites?.begin(name && { name, database, keys: [...written] });
    const { recent } = this.#host;
    const mark = runsScript ? recent.begin() : 0;
    let areKeysUnknown = false;
    return {
      wantsKeys: runsScript || ownWrites !== undefined,
      blocked: () => {
        endWrite?.();
        this.#release(read);
      },
      repeating: () => {
        endWrite = ownWrites?.begin();
        this.#track(read, readKeys);
      },
      executed: (keys, record) => {
        // Without a record, the prediction holds: the write has changed nothing.
        if (record !== undefined) endWrite?.(record);
        if (!runsScript) return;
        areKeysUnknown = keys === undefined;
        for (const key of keys?.written ?? []) written.add(nameOfBytes(key));
        const names = caches ? (keys?.read.map(nameOfBytes) ?? []) : [];
        for (const key of names) if (recent.hasChanged(key, mark)) read.stale.add(key);
        this.#track(
          read,
          names.filter((key) => !read.stale.has(key)),
        );
      },
      answered: (hasFailed) => endWrite?.(hasFailed ? undefined : "predicted"),
      replied: () => {
        if (runsScript) recent.end();
        this.#release(read);
        if (areKeysUnknown) this.invalidateAll();
        // The client may look into its cache as soon as it has the reply, and the event of its write can take
        // longer.
        if (ownWrites === undefined && this.options.redirect === 0) this.#invalidateCached(written);
      },
    };
  }

  invalidate(keys: Iterable<string>): void {
    const due: string[] = [];
    for (const key of keys) {
      this.#host.table.remove(key, this);
      this.ownWrites?.forget(key);
      const read = this.#reads.get(key);
      if (read === undefined) due.push(key);
      else read.stale.add(key);
    }
    this.#send(due);
  }

  invalidateAll(): void {
    this.#host.table.removeKeysOf(this);
    this.ownWrites?.forget(undefined);
    for (const [key, read] of this.#reads) read.stale.add(key);
    if (!this.#isClosed) this.sender.send(undefined);
  }

  /** Leaderless keyspaces have no events. */
  get #getsEvents(): boolean {
    return this.#host.isCurrent && this.#client.database?.mode !== "quorum";
  }

  #invalidateCached(keys: Iterable<string>): void {
    this.invalidate([...keys].filter((key) => this.#mayHaveCached(key)));
  }

  /** Sends the invalidations that have waited for a read. */
  #release(read: PendingRead): void {
    for (const key of read.keys.splice(0)) if (this.#reads.get(key) === read) this.#reads.delete(key);
    this.#send([...read.stale]);
    read.stale.clear();
  }

  #track(read: PendingRead, keys: readonly string[]): void {
    if (this.#isClosed) return;
    const getsEvents = this.#getsEvents;
    for (const key of keys) {
      read.keys.push(key);
      // The result of a script may arrive while a later read is in flight.
      const other = this.#reads.get(key);
      if (other === undefined || other.order < read.order) this.#reads.set(key, read);
      if (!getsEvents) read.stale.add(key);
      else if (!this.options.isBroadcast) this.#host.table.add(key, this);
    }
    this.#host.evict();
  }

  #mayHaveCached(key: string): boolean {
    return this.options.isBroadcast ? this.#prefixOf(key) !== undefined : this.#host.table.has(key, this);
  }

  #prefixOf(key: string): string | undefined {
    for (const prefix of this.prefixes) if (key.startsWith(prefix)) return prefix;
    return undefined;
  }

  /**
   * As in Redis, the broadcast mode has one message for each prefix, and the default mode one for each key.
   */
  #send(keys: readonly string[]): void {
    if (this.#isClosed || keys.length === 0) return;
    const messages = Map.groupBy(keys, (key) => (this.options.isBroadcast ? this.#prefixOf(key) : key));
    for (const message of messages.values()) this.sender.send(message);
  }
}
