/**
 * The tracking state of one connection.
 *
 * A key enters the table before its read is sent, so no later change is missed. A change may then be reported while the read is in flight.
 * Its invalidation follows the reply, because the client would otherwise cache an old value for ever.
 */
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn } from "../../../redis/command.ts";
import { InvalidationSender } from "./invalidation-sender.ts";
import { alwaysSets, OwnWrites } from "./own-writes.ts";
import type { TrackedClient } from "./tracked-client.ts";
import type { TrackingTable } from "./tracking-table.ts";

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
  /** Whether the node learns of all changes in time. */
  readonly isCurrent: boolean;
  evict(): void;
}

/** The reads of a command that has not replied yet. */
interface PendingRead {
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
  #isClosed = false;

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

  configure(options: TrackingOptions): void {
    this.options = options;
    this.ownWrites = options.skipsOwnWrites ? (this.ownWrites ?? new OwnWrites()) : undefined;
    this.sender.redirectTo(options.redirect);
    for (const prefix of options.prefixes) {
      this.prefixes.add(prefix);
      this.#host.table.addPrefix(prefix, this);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#host.table.removeKeysOf(this);
    for (const prefix of this.prefixes) this.#host.table.removePrefix(prefix, this);
  }

  /** To be called before a command is sent. The result must be called right after its reply has been written to the output. */
  starting(command: Command, args: Arguments): ((hasFailed: boolean) => void) | undefined {
    if (command.name === "multi" || command.name.startsWith("client|")) return undefined;
    const { selection } = this.options;
    const caches = selection === undefined || this.isCachingToggled === (selection === "optin");
    this.isCachingToggled = false;
    const block = command.name === "exec" ? this.#client.transaction?.commands : undefined;
    const read: PendingRead = { keys: [], stale: new Set() };
    const written: string[] = [];
    for (const step of block ?? [{ command, args }]) {
      const { isRead, isWrite, isScript } = step.command;
      if (!isRead && !isWrite) continue;
      for (const bytes of keysIn(step.command, step.args)) {
        const key = nameOfBytes(bytes);
        if (isWrite && this.#mayHaveCached(key)) written.push(key);
        if (caches && (isRead || isScript)) read.keys.push(key);
      }
    }
    if (read.keys.length + written.length === 0) return undefined;
    this.#track(read);
    // A command inside MULTI can fail without an error reply of EXEC.
    const isSkipped = this.ownWrites !== undefined && this.#getsEvents && alwaysSets(command, args);
    if (isSkipped) for (const key of new Set(written)) this.ownWrites!.expect(key);
    return (hasFailed) => {
      for (const key of read.keys) if (this.#reads.get(key) === read) this.#reads.delete(key);
      this.#send([...read.stale]);
      // The client may look into its cache as soon as it has the reply, and the event of its write can take longer.
      if (isSkipped ? hasFailed : this.options.redirect === 0)
        this.invalidate(written.filter((key) => isSkipped || this.#mayHaveCached(key)));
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
    this.ownWrites?.clear();
    for (const [key, read] of this.#reads) read.stale.add(key);
    this.sender.send(undefined);
  }

  /** Leaderless keyspaces have no events. */
  get #getsEvents(): boolean {
    return this.#host.isCurrent && this.#client.database?.mode !== "quorum";
  }

  #track(read: PendingRead): void {
    const getsEvents = this.#getsEvents;
    for (const key of read.keys) {
      this.#reads.set(key, read);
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

  /** As in Redis, the broadcast mode has one message for each prefix, and the default mode one for each key. */
  #send(keys: readonly string[]): void {
    if (this.#isClosed || keys.length === 0) return;
    const messages = Map.groupBy(keys, (key) => (this.options.isBroadcast ? this.#prefixOf(key) : key));
    for (const message of messages.values()) this.sender.send(message);
  }
}
