/** MONITOR: shows the commands of clients while they are executed, on all nodes. */

import { ByteWriter } from "../../../../protocol/cbor.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import { FIXED_LIMITS } from "../../../../protocol/step-limits.ts";
import { CpuLimitExceeded, type Work, type WorkMeter } from "../../../data/work-meter.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { escapeByte } from "../../../lib/escape-byte.ts";
import { globMatches } from "../../../lib/glob.ts";
import type { Access } from "../../../net/access.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { keysIn } from "../../../redis/command.ts";
import { withoutSecrets } from "../../../redis/without-secrets.ts";
import type { TimeBudget } from "../../../time/time-budget.ts";
import type { RedirectMode } from "../cluster/cluster-map.ts";
import { FeedPoller, type FeedServer, OtherFeeds } from "../cluster/node-feeds.ts";
import type { Subscriber } from "../pubsub/subscriptions.ts";

export interface MonitoredClient {
  readonly remote: string;
  readonly database: { readonly name: string } | undefined;
}

/**
 * The glob patterns that a command must match for a monitor to show it. An absent pattern matches everything.
 */
interface Filter {
  /** The name of the command. */
  readonly COMMAND?: Uint8Array;
  /** Any one of the command's keys. */
  readonly MATCH?: Uint8Array;
  /** The address of the client. */
  readonly CLIENT?: Uint8Array;
}

/** Parses the arguments of MONITOR. Returns `undefined` if they are invalid. */
export function filterOf(options: Arguments): Filter | undefined {
  const filter: Record<string, Uint8Array> = {};
  for (let i = 0; i < options.length; i += 2) {
    const name = optionName(options[i]!);
    const pattern = options[i + 1];
    if (pattern === undefined || !["COMMAND", "MATCH", "CLIENT"].includes(name)) return undefined;
    filter[name] = name === "COMMAND" ? utf8(fromUtf8(pattern).toLowerCase()) : pattern;
  }
  return filter;
}

/** A client of this node that has sent MONITOR. `others` polls the other nodes for their commands. */
interface Monitor {
  readonly filter: Filter;
  readonly others: FeedPoller;
  /** No line may precede the reply to MONITOR. */
  isAnswered: boolean;
}

interface MonitoredServer extends FeedServer {
  readonly redirect: RedirectMode;
  readonly access: Access;
  readonly work: WorkMeter;
  readonly time: Pick<TimeBudget, "pauses">;
}

export class Monitors {
  readonly #server: MonitoredServer;
  readonly #own = new Map<Subscriber, Monitor>();
  readonly #ofOthers: OtherFeeds<Filter>;
  #lastId = 0;

  constructor(server: MonitoredServer) {
    this.#server = server;
    this.#ofOthers = new OtherFeeds(
      server.time.pauses.excludedFrom(server.clock),
      (options) => filterOf(options) ?? {},
    );
  }

  get areWatching(): boolean {
    return this.#own.size > 0 || !this.#ofOthers.areNone;
  }

  has(subscriber: Subscriber): boolean {
    return this.#own.has(subscriber);
  }

  /**
   * Makes `subscriber` a monitor. Calls `ready` once all reachable nodes have been asked for their commands.
   */
  add(subscriber: Subscriber, options: Arguments, filter: Filter, ready: () => void): void {
    this.remove(subscriber);
    const id = `${this.#server.cluster.self}/${++this.#lastId}`;
    const others = new FeedPoller(this.#server, "commands", id, options, (lines) =>
      this.#push(subscriber, lines),
    );
    const monitor = { filter, others, isAnswered: false };
    this.#own.set(subscriber, monitor);
    const answer = (): void => {
      monitor.isAnswered = true;
      ready();
    };
    // A Redis Cluster client sends MONITOR to each node itself, so it gets only this node's commands.
    if (this.#server.redirect === "moved") answer();
    else others.start(answer);
  }

  remove(subscriber: Subscriber): void {
    this.#own.get(subscriber)?.others.stop();
    this.#own.delete(subscriber);
  }

  /**
   * Shows a client's command to the monitors whose filters match. Call this only if `areWatching`. If
   * matching the filters exceeds the CPU limit of a command, the remaining monitors are skipped.
   */
  show(command: Command, args: Arguments, client: MonitoredClient): void {
    try {
      this.#server.work.measure(() => this.#show(command, args, client));
    } catch (error) {
      if (!(error instanceof CpuLimitExceeded)) throw error;
    }
  }

  #show(command: Command, args: Arguments, client: MonitoredClient): void {
    let line: Uint8Array | undefined;
    const lineFor = (filter: Filter): Uint8Array | undefined => {
      if (!isShown(filter, command, args, client, this.#server.work)) return undefined;
      line ??= lineOf(this.#server.clock.wallMs(), command, args, client);
      return line;
    };
    for (const [subscriber, { filter }] of this.#own) {
      const shown = lineFor(filter);
      if (shown !== undefined) this.#push(subscriber, shown);
    }
    this.#ofOthers.forEach((feed) => {
      const shown = lineFor(feed.filter);
      if (shown !== undefined) feed.add(shown);
    });
  }

  /** Sends lines to a monitor, unless its user has lost the permission since it sent MONITOR. */
  #push(subscriber: Subscriber, lines: Uint8Array): void {
    if (!this.#own.get(subscriber)?.isAnswered) return;
    const { access } = this.#server;
    const { user } = subscriber.identity;
    const permissions = user === undefined ? undefined : access.permissionsOf(user);
    if (access.isOpen || (permissions?.hasAllKeyspaces && permissions.mayRun("monitor")))
      subscriber.push(lines);
  }

  /** Answers another node, which polls this node's commands for a client that has sent MONITOR there. */
  answer(request: RedisClients, sink: ReplySink, requestId: number): void {
    this.#ofOthers.answer(request, sink, requestId);
  }
}

function isShown(
  filter: Filter,
  command: Command,
  args: Arguments,
  client: MonitoredClient,
  work: Work,
): boolean {
  if (filter.COMMAND !== undefined && !globMatches(filter.COMMAND, utf8(command.name), work)) return false;
  if (filter.CLIENT !== undefined && !globMatches(filter.CLIENT, utf8(client.remote), work)) return false;
  const { MATCH } = filter;
  return MATCH === undefined || keysIn(command, args).some((key) => globMatches(MATCH, key, work));
}

/** Only the beginning of a large command is shown, because its line would disconnect the monitor. */
const SHOWN_BYTES = 1024;
const ESCAPES = Array.from({ length: 256 }, (_, byte) => escapeByte(byte));

/** `+1700000000.123456 [0 127.0.0.1:50000] "set" "a" "1"`, as Redis writes it. */
function lineOf(wallMs: number, command: Command, args: Arguments, client: MonitoredClient): Uint8Array {
  const micros = String(Math.floor((wallMs % 1000) * 1000)).padStart(6, "0");
  const line = new ByteWriter(256);
  line.append(
    utf8(`+${Math.floor(wallMs / 1000)}.${micros} [${client.database?.name ?? 0} ${client.remote}]`),
  );
  const words = withoutSecrets(command, args);
  const bytes = words.reduce((sum, { length }) => sum + length, 0);
  const isLarge =
    bytes > FIXED_LIMITS.commandBytesMax || words.some(({ length }) => length > VALUE_BYTES_MAX);
  let left = isLarge ? SHOWN_BYTES : Number.POSITIVE_INFINITY;
  for (const word of words) {
    line.ascii(' "');
    for (let i = 0; i < word.length && left > 0; i++, left--) line.ascii(ESCAPES[word[i]!]!);
    line.ascii('"');
    if (left === 0) break;
  }
  if (isLarge) line.ascii(` "... (${bytes - SHOWN_BYTES} more bytes)"`);
  line.ascii("\r\n");
  return line.copy();
}
