/**
 * One client changes a few collections, and another one reads them whole. Each change is a transaction that
 * takes effect only on the version before it, so the writer can repeat it until its outcome is known. A read
 * must return exactly one version that was current meanwhile.
 */
import { COLLECTION_FORMS, type CollectionForm, type Words } from "./collection-forms.ts";
import { type CollectionChange, CollectionModel, type CollectionState } from "./collection-model.ts";
import { type CollectionClientOptions, drawPrefix } from "./collection-options.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, prepare, RedisLoops } from "./redis-loops.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";

/**
 * ARGV: the expected version, and each command after its length. Returns the version that it found, or the
 * replies.
 */
const IF_VERSION = `local version = redis.call('GET', KEYS[1]) or '0'
if version ~= ARGV[1] then return version end
local replies, at = {}, 2
while at <= #ARGV do
  replies[#replies + 1] = redis.call(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
-- A compiled run bails out here, after its writes.
if #ARGV % 5 == 0 then setmetatable(replies, nil) end
return replies`;

/** Other clients use the databases 0 and 1. */
const OWN_DATABASE = 2;

export class CollectionClients {
  readonly #options: CollectionClientOptions;
  readonly #loops: RedisLoops;
  readonly #form: CollectionForm;
  readonly #model: CollectionModel;
  readonly #versionKey: string;
  /** By version. The last one may be pending. */
  readonly #states: CollectionState[] = [new Map()];
  #pending: CollectionChange | undefined;
  #acknowledged = 0;
  #isStopped = false;

  constructor(options: CollectionClientOptions) {
    const { random, bytesMax } = options;
    const prefix = drawPrefix(options);
    const mayFlush = random.below(3) === 0;
    this.#options = options;
    this.#loops = new RedisLoops(random, mayFlush ? (options.ownKeyspace ?? OWN_DATABASE) : 0);
    this.#form = COLLECTION_FORMS[random.below(COLLECTION_FORMS.length)]!;
    this.#model = new CollectionModel({ random, form: this.#form, prefix, bytesMax, mayFlush });
    this.#versionKey = `${prefix}version`;
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(): void {
    const { networkOf, operationsMax, random } = this.#options;
    const { keys } = this.#model;
    const isOver = () => this.#isStopped || this.#states.length > operationsMax;
    void this.#loops.repeat(networkOf("changer"), isOver, (connection) => this.#change(connection));
    void this.#loops.repeat(networkOf("reader"), isOver, async (connection) => {
      if (this.#acknowledged > 0) await this.#read(connection, keys[random.below(keys.length)]!);
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a client that reads all collections through one of `nodes`. */
  readAll(nodes: readonly string[]): void {
    const unread = this.#acknowledged === 0 ? [] : [...this.#model.keys];
    void this.#loops.repeat(
      { ...this.#options.networkOf("reader-final"), nodes },
      () => unread.length === 0,
      async (connection) => {
        if (await this.#read(connection, unread[0]!)) unread.shift();
      },
    );
  }

  async #change(connection: RedisConnection): Promise<void> {
    const { random, observe } = this.#options;
    if (this.#pending === undefined) {
      this.#pending = this.#model.draw(this.#states.at(-1)!);
      this.#states.push(this.#pending.after);
    }
    const { commands, readKey } = this.#pending;
    const next = this.#acknowledged + 1;
    const all = [...commands, ["SET", this.#versionKey, String(next)]];
    const reply = await (random.below(2) === 0
      ? this.#script(connection, all)
      : this.#multi(connection, all));
    const names = new Set(commands.map(([name]) => name));
    observe(
      `${connection.name}: version ${next}, ${[...names]}: ${reply === undefined ? "unknown" : "done"}`,
    );
    if (reply === undefined) return;
    if (Array.isArray(reply)) {
      const error = reply.find((each) => each instanceof ErrorReply);
      if (error !== undefined) throw error;
      if (readKey !== undefined) this.#check(readKey, reply.at(-2), next);
    } else if (reply !== String(next))
      throw new Error(`found version ${reply}, but version ${next - 1} was acknowledged`);
    this.#acknowledged = next;
    this.#pending = undefined;
  }

  /**
   * Resolves to the replies, to another version than the acknowledged one, or to `undefined` if the attempt
   * must be repeated.
   */
  async #script(connection: RedisConnection, commands: readonly Words[]): Promise<Reply> {
    const args = commands.flatMap((words) => [String(words.length), ...words]);
    const words = ["EVAL", IF_VERSION, "1", this.#versionKey, String(this.#acknowledged), ...args];
    const { outcome, reply } = await exchange(connection, [words]);
    return outcome === "committed" ? reply : undefined;
  }

  /** Like `#script`. */
  async #multi(connection: RedisConnection, commands: readonly Words[]): Promise<Reply> {
    if (!(await prepare(connection, ["WATCH", this.#versionKey]))) return undefined;
    const { outcome: read, reply: version = "0" } = await exchange(connection, [["GET", this.#versionKey]]);
    if (read !== "committed" || version !== String(this.#acknowledged)) {
      connection.close();
      return read === "committed" ? version : undefined;
    }
    const { outcome, reply } = await exchange(connection, [["MULTI"], ...commands, ["EXEC"]]);
    return outcome === "committed" ? reply : undefined;
  }

  async #read(connection: RedisConnection, key: string): Promise<boolean> {
    const earliest = this.#acknowledged;
    const { outcome, reply } = await exchange(connection, [this.#form.read(key)]);
    this.#options.observe(`${connection.name}: read ${key} from version ${earliest} on: ${outcome}`);
    if (outcome === "committed") this.#check(key, reply, earliest);
    return outcome === "committed";
  }

  #check(key: string, reply: Reply, earliest: number): void {
    const found = this.#form.itemsOf(reply as readonly Reply[]).join(" ");
    const allowed = this.#states
      .slice(earliest)
      .map((state) => this.#form.arrange(state.get(key) ?? []).join(" "));
    if (allowed.includes(found)) return;
    const lines = [found, ...allowed].map((items) => `[${items.replaceAll(/\.+/g, ".")}]`);
    throw new Error(`${key} has none of the versions from ${earliest} on: found ${lines.join("\nallowed ")}`);
  }
}
