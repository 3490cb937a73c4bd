/**
 * A _feed_ streams commands (for MONITOR) or key events from one node to another by long polling. The reading
 * node sends a request. The other node responds as soon as it has data, and the reader then sends the next
 * request.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import type { ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import { appendCommand, nextCommand } from "../../../../protocol/log/command-list.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import { concatBytes, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { ClusterMap } from "./cluster-map.ts";

export type FeedSubject = "commands" | "keyEvents";

export interface FeedServer {
  readonly clock: Clock;
  readonly handler: RequestHandler;
  readonly cluster: Pick<ClusterMap, "self" | "topology">;
}

/**
 * A node without data sends an empty response after this time, so that the reader can tell an idle node from
 * a lost one.
 */
const WAIT_MS = 1_000;
/** A node drops a feed whose reader has not polled it for this long. */
const FORGET_MS = 5_000;
/** The maximum number of bytes that a feed buffers between two polls. Further data is dropped. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024;

/** Polls the feeds of all other nodes. */
export class FeedPoller {
  readonly #server: FeedServer;
  readonly #subject: FeedSubject;
  readonly #id: Uint8Array;
  readonly #options: Uint8Array;
  readonly #take: (bytes: Uint8Array, node: NodeId) => void;
  readonly #asked = new Set<NodeId>();
  #isStopped = false;

  /** `id` is unique among the feeds of all nodes. `take` receives the data of each response. */
  constructor(
    server: FeedServer,
    subject: FeedSubject,
    id: string,
    options: Arguments,
    take: (bytes: Uint8Array, node: NodeId) => void,
  ) {
    this.#server = server;
    this.#subject = subject;
    this.#id = utf8(id);
    this.#take = take;
    const writer = new ByteWriter(256);
    appendCommand(writer, options);
    this.#options = writer.copy();
  }

  /**
   * Starts polling each node that is up, and looks for further nodes every second. `ready` is called once the
   * first request to each node has been answered or has failed.
   */
  start(ready: () => void): void {
    if (this.#isStopped) return;
    const { clock, cluster } = this.#server;
    let missing = 1;
    const arrived = (): void => {
      missing--;
      if (missing === 0) ready();
    };
    for (const { id, isUp } of cluster.topology()?.nodes ?? []) {
      if (id === cluster.self || !isUp || this.#asked.has(id)) continue;
      missing++;
      this.#asked.add(id);
      this.#ask(id, arrived);
    }
    arrived();
    clock.timer(WAIT_MS, () => this.start(() => {}));
  }

  stop(): void {
    this.#isStopped = true;
  }

  #ask(node: NodeId, answered: () => void): void {
    const { clock, handler } = this.#server;
    const sink: ReplySink = {
      reply: (_requestId, response) => {
        if (response.kind === "value" && !this.#isStopped) {
          if (response.value !== undefined && response.value.length > 0)
            this.#take(new Uint8Array(response.value), node);
          // Poll again at the end of the turn, so that the handler is not reentered while it responds.
          clock.endOfTurn(() => this.#ask(node, () => {}));
        } else {
          this.#asked.delete(node);
        }
        answered();
      },
    };
    const request = { kind: "redisClients", node, subject: this.#subject } as const;
    handler.execute({ ...request, name: this.#id, content: this.#options }, sink, 0, "forward");
  }
}

/**
 * Queues this node's commands or key events for the other nodes that poll for them. A `Filter` selects what
 * one reader wants.
 */
export class OtherFeeds<Filter> {
  readonly #clock: Clock;
  readonly #filterOf: (options: Arguments) => Filter;
  /** The feeds, by the id that their reader has chosen. */
  readonly #feeds = new Map<string, Feed<Filter>>();

  constructor(clock: Clock, filterOf: (options: Arguments) => Filter) {
    this.#clock = clock;
    this.#filterOf = filterOf;
  }

  get areNone(): boolean {
    return this.#feeds.size === 0;
  }

  /** Calls `visit` for each feed, and forgets those that are not read any more. */
  forEach(visit: (feed: Feed<Filter>) => void): void {
    for (const [id, feed] of this.#feeds) {
      if (this.#clock.nowMs() - feed.askedMs > FORGET_MS) this.#feeds.delete(id);
      else visit(feed);
    }
  }

  /**
   * Answers a poll from another node. The first poll creates the feed, and `greet` supplies the data of that
   * first response.
   */
  answer(
    { name, content }: RedisClients,
    sink: ReplySink,
    requestId: number,
    greet?: (filter: Filter) => Uint8Array,
  ): void {
    const id = fromUtf8(name);
    const feed = this.#feeds.get(id);
    if (feed !== undefined) {
      feed.ask(sink, requestId);
      return;
    }
    const options = nextCommand(new CborReader(new Uint8Array(content))) ?? [];
    const filter = this.#filterOf(options);
    this.#feeds.set(id, new Feed(this.#clock, filter));
    // Respond at once, so that the reader knows that the feed exists.
    sink.reply(requestId, { kind: "value", value: greet?.(filter) ?? NOTHING, ageMs: 0 });
  }
}

const NOTHING = new Uint8Array(0);

/** Buffers the data for one reader until its next poll. */
export class Feed<Filter> {
  readonly filter: Filter;
  /** When the reader last polled, on the monotonic clock. */
  askedMs: number;
  readonly #clock: Clock;
  readonly #parts: Uint8Array[] = [];
  #bytes = 0;
  #question: { readonly sink: ReplySink; readonly requestId: number } | undefined;

  constructor(clock: Clock, filter: Filter) {
    this.#clock = clock;
    this.filter = filter;
    this.askedMs = clock.nowMs();
  }

  ask(sink: ReplySink, requestId: number): void {
    this.askedMs = this.#clock.nowMs();
    const question = { sink, requestId };
    this.#question = question;
    if (this.#parts.length > 0) this.#answer();
    else {
      this.#clock.timer(WAIT_MS, () => {
        if (this.#question === question) this.#answer();
      });
    }
  }

  add(bytes: Uint8Array): void {
    if (this.#bytes + bytes.length > WAITING_BYTES_MAX) return;
    this.#parts.push(bytes);
    this.#bytes += bytes.length;
    // Respond at the end of the turn, so that one response carries all the data of this turn.
    if (this.#parts.length === 1 && this.#question !== undefined) this.#clock.endOfTurn(() => this.#answer());
  }

  #answer(): void {
    const question = this.#question;
    if (question === undefined) return;
    this.#question = undefined;
    const value = concatBytes(this.#parts);
    this.#parts.length = 0;
    this.#bytes = 0;
    question.sink.reply(question.requestId, { kind: "value", value, ageMs: 0 });
  }
}
