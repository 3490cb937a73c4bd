/**
 * CLIENT LIST and CLIENT KILL. They cover the clients of all nodes; each node applies the command's filter to
 * its own.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import { appendCommand, nextCommand } from "../../../../protocol/log/command-list.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName, parseCount, shownText } from "../../../redis/arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../../../redis/errors.ts";
import { DEFAULT_USER_NAME } from "../../../security/user.ts";
import type { CommandContext, ConnectedClient, ServerContext } from "../context.ts";

export type ClientListSubject = "listClients" | "killClients";

interface Filter {
  readonly tests: readonly ((client: ConnectedClient) => boolean)[];
  readonly skipsCaller?: boolean;
  /** The users that the filter names. */
  readonly users?: readonly string[];
}

const TYPES = ["NORMAL", "MASTER", "REPLICA", "SLAVE", "PUBSUB"];
const NOTHING = new Uint8Array(0);

export function listClients(context: CommandContext, args: Arguments, position: number): void {
  const options = args.slice(2);
  const filter = listFilter(options);
  if (typeof filter === "string") throw new CommandError(filter);
  let lines = linesOf(matching(context.server, filter));
  const collect = (response: ClientResponse): void => {
    if (response.kind === "value") lines += fromUtf8(response.value ?? NOTHING);
  };
  askOthers(context.server, "listClients", options, collect, () => {
    context.begin(position).verbatim(lines);
    context.end(position);
  });
}

export function killClients(context: CommandContext, args: Arguments, position: number): void {
  const { server } = context;
  const options = args.slice(2);
  const filter = killFilter(options);
  if (typeof filter === "string") throw new CommandError(filter);
  const unknown = filter.users?.find(
    (user) => user !== DEFAULT_USER_NAME && !server.access.users.some(({ name }) => name === user),
  );
  if (unknown !== undefined) throw new CommandError(`ERR No such user '${unknown}'`);
  const found = matching(server, filter).filter((client) => client !== context || !filter.skipsCaller);
  let count = found.length;
  const collect = (response: ClientResponse): void => {
    if (response.kind === "integer") count += Number(response.value);
  };
  askOthers(server, "killClients", options, collect, () => {
    const writer = context.begin(position);
    if (options.length > 1) writer.integer(count);
    else if (count > 0) writer.simple("OK");
    else writer.error("ERR No such client");
    context.end(position);
  });
  for (const client of found) {
    // The caller still gets the reply.
    if (client === context) context.quit();
    else client.kill();
  }
}

/** Does this node's part of a command that another node received. `content`: the options of the command. */
export function answerClientList(
  server: ServerContext,
  subject: ClientListSubject,
  content: Uint8Array,
): ClientResponse {
  const options = nextCommand(new CborReader(content)) ?? [];
  const filter = subject === "listClients" ? listFilter(options) : killFilter(options);
  if (typeof filter === "string") return errorResponse("BAD_REQUEST", filter);
  const found = matching(server, filter);
  if (subject === "listClients") return { kind: "value", value: utf8(linesOf(found)), ageMs: 0 };
  for (const client of found) client.kill();
  return { kind: "integer", value: BigInt(found.length) };
}

function askOthers(
  server: ServerContext,
  subject: ClientListSubject,
  options: Arguments,
  collect: (response: ClientResponse) => void,
  done: () => void,
): void {
  // Cluster clients ask each node themselves.
  if (server.redirect === "moved") {
    done();
    return;
  }
  const writer = new ByteWriter(256);
  appendCommand(writer, options);
  server.rounds.gather({ subject, name: NOTHING, content: writer.copy() }, collect, done);
}

function matching(server: ServerContext, { tests }: Filter): readonly ConnectedClient[] {
  return [...server.connections()].filter((client) => tests.every((test) => test(client)));
}

function linesOf(clients: readonly ConnectedClient[]): string {
  return clients.map((client) => `${client.describe()}\n`).join("");
}

/** The filter, or the error reply. */
function listFilter(options: Arguments): Filter | string {
  if (options.length === 0) return { tests: [] };
  const option = optionName(options[0]!);
  if (option === "TYPE" && options.length === 2) return killFilter(options);
  if (option !== "ID" || options.length === 1) return SYNTAX_ERROR;
  const ids = options.slice(1).map(parseCount);
  if (ids.some((id) => id === undefined || id < 1)) return "ERR Invalid client ID";
  const wanted = new Set(ids);
  return { tests: [({ id }) => wanted.has(id)] };
}

/** The filter, or the error reply. As in Redis, the last value of a repeated option counts. */
function killFilter(options: Arguments): Filter | string {
  if (options.length === 1) {
    const address = fromUtf8(options[0]!);
    return { tests: [({ remote }) => remote === address] };
  }
  if (options.length === 0) return SYNTAX_ERROR;
  const tests = new Map<string, Filter["tests"][number]>();
  const users: string[] = [];
  let skipsCaller = true;
  for (let i = 0; i < options.length; i += 2) {
    const bytes = options[i + 1];
    if (bytes === undefined) return SYNTAX_ERROR;
    const option = optionName(options[i]!);
    const value = fromUtf8(bytes);
    const word = value.toUpperCase();
    if (option === "ID") {
      const wanted = parseCount(bytes);
      if (wanted === undefined || wanted < 1) return "ERR client-id should be greater than 0";
      tests.set(option, ({ id }) => id === wanted);
    } else if (option === "MAXAGE") {
      const seconds = parseCount(bytes);
      if (seconds === undefined) return "ERR maxage is not an integer or out of range";
      if (seconds < 1) return "ERR maxage should be greater than 0";
      tests.set(option, ({ ageSeconds }) => ageSeconds >= seconds);
    } else if (option === "TYPE") {
      if (!TYPES.includes(word)) return `ERR Unknown client type '${shownText(bytes)}'`;
      tests.set(option, ({ isSubscribed }) => word === (isSubscribed ? "PUBSUB" : "NORMAL"));
    } else if (option === "ADDR") {
      tests.set(option, ({ remote }) => remote === value);
    } else if (option === "LADDR") {
      tests.set(option, ({ local }) => local === value);
    } else if (option === "USER") {
      users.push(value);
      tests.set(option, ({ identity }) => (identity.user ?? DEFAULT_USER_NAME) === value);
    } else if (option === "SKIPME" && (word === "YES" || word === "NO")) {
      skipsCaller = word === "YES";
    } else return SYNTAX_ERROR;
  }
  return { tests: [...tests.values()], skipsCaller, users };
}
