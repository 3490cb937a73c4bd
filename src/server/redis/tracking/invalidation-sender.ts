/**
 * Sends the invalidations of a tracking connection to it, or to the connection that REDIRECT names, which may
 * be on another node.
 */

import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import type { RequestContext } from "../../../../protocol/client/request-context.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import { appendCommand, nextCommand } from "../../../../protocol/log/command-list.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { RespWriter } from "../../../../protocol/resp/resp.ts";
import { bytesOfName, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { DEFAULT_USER_NAME } from "../../../security/user.ts";
import { mayOwn } from "../cluster/client-ids.ts";
import type { Receiver, ReceiverServer, TrackedClient } from "./tracked-client.ts";

export const CHANNEL = "__redis__:invalidate";
const CHANNEL_BYTES = utf8(CHANNEL);
const OTHER_USER = errorResponse("DENIED", "the connection belongs to another user");

/** `denied`: the receiver belongs to another user, and the sender lacks the permission for `CHANNEL`. */
type Delivery = "sent" | "closed" | "denied" | "unknown";
type Sender = Pick<TrackedClient, "server" | "identity">;

export class InvalidationSender {
  /** The connection that REDIRECT names has closed, or may not get the messages any more. */
  isBroken = false;
  readonly #client: TrackedClient;
  #redirect = 0;
  /** The messages of this turn for another node. */
  #queued: ByteWriter | undefined;

  constructor(client: TrackedClient) {
    this.#client = client;
  }

  redirectTo(id: number): void {
    this.#redirect = id;
    this.isBroken = false;
  }

  /** `undefined` stands for all keys. */
  send(names: readonly string[] | undefined): void {
    const { server } = this.#client;
    const keys = names?.map(bytesOfName) ?? [];
    const receiver = this.#redirect === 0 ? this.#client : server.connection(this.#redirect);
    if (receiver !== undefined && mayReceive(receiver, onlyUserOf(this.#client)))
      pushInvalidation(receiver, keys);
    else if (this.isBroken || mayOwn(server.cluster.self, this.#redirect)) this.#reportBroken();
    else {
      if (this.#queued === undefined) server.later(() => this.#forward());
      this.#queued ??= new ByteWriter(256);
      appendCommand(this.#queued, keys);
    }
  }

  #forward(): void {
    const content = this.#queued!.view();
    this.#queued = undefined;
    sendToConnection(this.#client, this.#redirect, content, (result) => {
      if (result === "closed" || result === "denied") this.#reportBroken();
      // The receiver may be alive and lack an invalidation. A client empties its cache when it loses a
      // connection.
      else if (result === "unknown") this.#client.quit();
    });
  }

  #reportBroken(): void {
    this.isBroken = true;
    if (this.#client.protocolVersion === 2) return;
    push(this.#client, (writer) => {
      writer.pushHeader(2);
      writer.text("tracking-redir-broken");
      writer.integer(this.#redirect);
    });
  }
}

/** Checks that the connection `id` exists on some node, and may get the invalidations of `sender`. */
export function checkReceiver(sender: Sender, id: number, done: (result: Delivery) => void): void {
  const receiver = sender.server.connection(id);
  if (receiver === undefined) sendToConnection(sender, id, new Uint8Array(0), done);
  else done(mayReceive(receiver, onlyUserOf(sender)) ? "sent" : "denied");
}

/**
 * Sends invalidations to a connection of another node. A caller in the request limits it to the connections
 * of that user.
 */
function sendToConnection(
  sender: Sender,
  id: number,
  content: Uint8Array,
  done: (result: Delivery) => void,
): void {
  const { cluster, handler } = sender.server;
  const node = cluster.topology()?.nodes.find((node) => mayOwn(node.id, id))?.id;
  if (node === undefined || node === cluster.self) {
    done("closed");
    return;
  }
  const reply = (_requestId: number, response: ClientResponse): void => {
    if (response.kind === "boolean") done(response.value ? "sent" : "closed");
    else done(response.kind === "error" && response.error === "DENIED" ? "denied" : "unknown");
  };
  const user = onlyUserOf(sender);
  const request = {
    kind: "redisClients",
    node,
    subject: "invalidate",
    name: utf8(String(id)),
    content,
  } as const;
  const caller = user === undefined ? undefined : { user, isCommand: true };
  handler.execute({ ...request, caller }, { reply }, 0, "forward");
}

/**
 * An invalidation for another user counts as a message on `CHANNEL`. `undefined`: the sender may reach every
 * user.
 */
function onlyUserOf({ server: { access }, identity }: Sender): string | undefined {
  const user = identity.user ?? DEFAULT_USER_NAME;
  return access.isOpen || access.permissionsOf(user).mayUseChannel(CHANNEL_BYTES, false) ? undefined : user;
}

function mayReceive({ identity }: Receiver, onlyUser: string | undefined): boolean {
  return onlyUser === undefined || onlyUser === (identity.user ?? DEFAULT_USER_NAME);
}

/** Answers `sendToConnection` of another node. */
export function receiveInvalidations(
  server: ReceiverServer,
  request: RedisClients & RequestContext,
): ClientResponse {
  const { name, content } = request;
  const receiver = server.connection(Number(fromUtf8(name)));
  if (receiver === undefined) return { kind: "boolean", value: false };
  if (!mayReceive(receiver, request.caller?.user)) return OTHER_USER;
  const reader = new CborReader(content);
  for (let keys = nextCommand(reader); keys !== undefined; keys = nextCommand(reader))
    pushInvalidation(receiver, keys);
  return { kind: "boolean", value: true };
}

/** No keys stand for all keys. A RESP2 connection can take messages only while it has subscriptions. */
function pushInvalidation(receiver: Receiver, keys: readonly Uint8Array[]): void {
  const isPush = receiver.protocolVersion === 3;
  if (!isPush && !receiver.isSubscribed) return;
  push(receiver, (writer) => {
    const words = isPush ? ["invalidate"] : ["message", CHANNEL];
    writer.pushHeader(words.length + 1);
    for (const word of words) writer.text(word);
    if (keys.length === 0) writer.nullBulk();
    else writer.arrayHeader(keys.length);
    for (const key of keys) writer.bulk(key);
  });
}

function push(receiver: Receiver, write: (writer: RespWriter) => void): void {
  const bytes = new ByteWriter(128);
  const writer = new RespWriter(bytes);
  writer.protocolVersion = receiver.protocolVersion;
  write(writer);
  receiver.push(bytes.view());
}
