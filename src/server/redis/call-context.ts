import type { CallStore } from "../../../protocol/call-runner.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ClientRequest, ClientResponse, Keyspace } from "../../../protocol/messages.ts";
import type { ReplySink } from "../../../protocol/request-handler.ts";
import type { RespWriter } from "../../../protocol/resp.ts";
import type { Arguments } from "../../redis/arguments.ts";
import { type Command, commandIn } from "../../redis/command.ts";
import { type Shape, writeResponse } from "../../redis/reply-shapes.ts";
import { authorizeKeys } from "../../security/request-rules.ts";
import { changeNamesOf } from "./change-names.ts";
import { ListReply } from "./connection/list-reply.ts";
import type { QueuedCommands, WatchedKey } from "./connection/queued-commands.ts";
import type { CommandContext, ListItems, ServerContext } from "./context.ts";
import { errorOf, type Missing, missingOnLeader } from "./denial.ts";
import { type CallHost, CommandError, KeyAccess, type LeaderCommand } from "./key-access.ts";

/**
 * Stands for the connection while the commands of a call run on the leader of their shard. Requests are answered at once, so a command
 * has written its reply when `run` returns.
 */
export class CallContext implements CommandContext {
  readonly server: ServerContext;
  readonly id = 0;
  /** A call can't change its user. */
  readonly identity: CommandContext["identity"];
  name = "";
  libraryName = "";
  libraryVersion = "";
  database: Keyspace | undefined = undefined;
  readsStale = false;
  transaction: QueuedCommands | undefined = undefined;
  watched: WatchedKey[] = [];
  isSubscribed = false;
  readonly tooManyBytes = "ERR the replies of the transaction are too large";
  readonly #store: CallStore;
  readonly #keys: KeyAccess;
  readonly #host: CallHost;
  readonly #writer: RespWriter;
  /** Work that commands put off to the end of the turn. */
  readonly #later: (() => void)[];
  #origin: "multi" | "lua" = "multi";
  /** What the running command has gathered for its reply. */
  #reservedBytes = 0;

  /** `server`: its clock puts work off into `later`. */
  constructor(
    server: ServerContext,
    later: (() => void)[],
    store: CallStore,
    writer: RespWriter,
    host: CallHost,
    user: string | undefined,
  ) {
    this.#host = host;
    this.identity = { user, client: "", logIn: async () => "wrong", hasFailed: false, reset: () => {} };
    this.server = server;
    this.#later = later;
    this.#store = store;
    this.#writer = writer;
    this.#keys = new KeyAccess(store, server.clock.wallMs());
  }

  /** What the user lacks for a command; `undefined`: nothing. */
  missingFor(command: Command, args: Arguments): Missing | undefined {
    const { access } = this.server;
    const { user } = this.identity;
    if (user === undefined || access.isOpen) return undefined;
    return missingOnLeader(access.permissionsOf(user), commandIn(command, args), args);
  }

  /** Runs a command whose arguments were checked. `origin`: it is a part of a transaction or of a script. */
  run(command: Command, args: Arguments, origin: "multi" | "lua"): void {
    const missing = this.missingFor(command, args);
    if (missing !== undefined) {
      const user = this.identity.user!;
      this.server.access.note({ ...missing, user, client: "", context: origin });
      this.#writer.error(errorOf(missing, user));
      return;
    }
    this.#origin = origin;
    this.#reservedBytes = 0;
    this.#store.changeNames = changeNamesOf(command.name);
    if (command.evaluate === undefined) command.run(this, args, 0);
    else this.call(command, args);
    for (let work = this.#later.shift(); work !== undefined; work = this.#later.shift()) work();
  }

  get protocolVersion(): 2 | 3 {
    return this.#writer.protocolVersion;
  }

  request(request: ClientRequest, _slot: number, shape: Shape): void {
    writeResponse(this.#writer, shape, this.#executeAsUser(request));
  }

  execute(request: ClientRequest, sink: ReplySink, requestId: number): void {
    sink.reply(requestId, this.#executeAsUser(request));
  }

  /** The arguments of a command do not name all keys that it uses: it may scan a range. */
  #executeAsUser(request: ClientRequest): ClientResponse {
    const { access } = this.server;
    const { user } = this.identity;
    if (user === undefined || access.isOpen) return this.#store.execute(request);
    const refusal = authorizeKeys(access.permissionsOf(user), request, true);
    if (refusal === undefined) return this.#store.execute(request);
    const { message, ...denial } = refusal;
    access.note({ ...denial, user, client: "", context: this.#origin });
    return errorResponse("DENIED", message);
  }

  call({ evaluate }: LeaderCommand, args: Arguments): void {
    const start = this.#writer.length;
    try {
      evaluate!(this.#keys, args, this.#writer, this.#host);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      this.#writer.truncate(start);
      this.#writer.error(error.message);
    }
  }

  begin(): RespWriter {
    return this.#writer;
  }

  end(): void {}

  list(_slot: number, items: ListItems): void {
    const list = new ListReply(items, 0);
    while (!list.write(this.#writer));
  }

  simple(_slot: number, text: string): void {
    this.#writer.simple(text);
  }

  error(_slot: number, message: string): void {
    this.#writer.error(message);
  }

  reserve(bytes: number): boolean {
    this.#reservedBytes += bytes;
    return this.#reservedBytes <= this.server.limits.gatherBytesMax;
  }

  push(): void {}
  setReplies(): void {}
  quit(): void {}

  describe(): string {
    return "";
  }
}
