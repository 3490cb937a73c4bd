/**
 * The tracking state of one connection.
 *
 * A key enters the table before its read is sent, so no later change is missed. A change may then be reported while the read is in flight.
 * Its invalidation follows the reply, because the client would otherwise cache an old value for ever. The keys of a script are known only
 * from its result, so they are compared with the changes since it was sent.
 */
import type { ScriptKeys } from "../../../../protocol/call-codec.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn } from "../../../redis/command.ts";
import { InvalidationSender } from "./invalidation-sender.ts";
import { alwaysSets, OwnWrites } from "./own-writes.ts";
import type { RecentChanges } from "./recent-changes.ts";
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
  readonly recent: RecentChanges;
  /** Whether the node learns of all changes in time. */
  readonly isCurrent: boolean;
  evict(): void;
}

export interface TrackedCommand {
  /** For a command that runs scripts: to be called before the reply is written. `undefined`: the leader has not listed the keys. */
  readonly scriptsUsed: ((keys: ScriptKeys | undefined) => void) | undefined;
  /** To be called right after the reply has been written to the output. */
  readonly replied: (hasFailed: boolean) => void;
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
    if (caches) this.#track(read, keysOf("isRead"));
    const runsScript = steps.some((step) => step.command.isScript);
    if (!runsScript && read.keys.length + written.size === 0) return undefined;
    const isSkipped = this.ownWrites !== undefined && this.#getsEvents && alwaysSets(command, args);
    if (isSkipped) for (const key of written) this.ownWrites!.expect(key);
    const { recent } = this.#host;
    const mark = runsScript ? recent.begin() : 0;
    let areKeysUnknown = false;
    const scriptsUsed = (keys: ScriptKeys | undefined): void => {
      areKeysUnknown = keys === undefined;
      for (const key of keys?.written ?? []) written.add(nameOfBytes(key));
      const names = caches ? (keys?.read.map(nameOfBytes) ?? []) : [];
      for (const key of names) if (recent.hasChanged(key, mark)) read.stale.add(key);
      this.#track(
        read,
        names.filter((key) => !read.stale.has(key)),
      );
    };
    const replied = (hasFailed: boolean): void => {
      if (runsScript) recent.end();
      for (const key of read.keys) if (this.#reads.get(key) === read) this.#reads.delete(key);
      this.#send([...read.stale]);
      if (areKeysUnknown) this.invalidateAll();
      // The client may look into its cache as soon as it has the reply, and the event of its write can take longer.
      if (isSkipped ? hasFailed : this.options.redirect === 0)
        this.invalidate([...written].filter((key) => isSkipped || this.#mayHaveCached(key)));
    };
    return { scriptsUsed: runsScript ? scriptsUsed : undefined, replied };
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
    if (!this.#isClosed) this.sender.send(undefined);
  }

  /** Leaderless keyspaces have no events. */
  get #getsEvents(): boolean {
    return this.#host.isCurrent && this.#client.database?.mode !== "quorum";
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

  /** As in Redis, the broadcast mode has one message for each prefix, and the default mode one for each key. */
  #send(keys: readonly string[]): void {
    if (this.#isClosed || keys.length === 0) return;
    const messages = Map.groupBy(keys, (key) => (this.options.isBroadcast ? this.#prefixOf(key) : key));
    for (const message of messages.values()) this.sender.send(message);
  }
}
