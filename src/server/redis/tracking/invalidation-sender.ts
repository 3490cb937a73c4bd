/** Sends the invalidations of a tracking connection to it, or to the connection that REDIRECT names, which may be on another node. */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { appendCommand, nextCommand } from "../../../../protocol/command-list.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { RespWriter } from "../../../../protocol/resp.ts";
import { bytesOfName, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { mayOwn } from "../cluster/client-ids.ts";
import type { Receiver, ReceiverServer, TrackedClient } from "./tracked-client.ts";

const CHANNEL = "__redis__:invalidate";

export class InvalidationSender {
  /** The connection that REDIRECT names has closed. */
  isBroken = false;
  readonly #client: TrackedClient;
  #redirect = 0;
  /** The messages of this turn for another node. */
  #batch: ByteWriter | undefined;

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
    if (receiver !== undefined) pushInvalidation(receiver, keys);
    else if (this.isBroken || mayOwn(server.cluster.self, this.#redirect)) this.#reportBroken();
    else {
      if (this.#batch === undefined) server.later(() => this.#forward());
      this.#batch ??= new ByteWriter(256);
      appendCommand(this.#batch, keys);
    }
  }

  #forward(): void {
    const content = this.#batch!.view();
    this.#batch = undefined;
    sendToConnection(this.#client.server, this.#redirect, content, (result) => {
      if (result === "closed") this.#reportBroken();
      // The receiver may be alive and lack an invalidation. A client empties its cache when it loses a connection.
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

/** Sends invalidations to a connection of another node. Without any, this only checks that the connection exists. */
export function sendToConnection(
  { cluster, handler }: ReceiverServer,
  id: number,
  content: Uint8Array,
  done: (result: "sent" | "closed" | "unknown") => void,
): void {
  const node = cluster.topology()?.nodes.find((node) => mayOwn(node.id, id))?.id;
  if (node === undefined || node === cluster.self) {
    done("closed");
    return;
  }
  const reply = (_requestId: number, response: ClientResponse): void =>
    done(response.kind !== "boolean" ? "unknown" : response.value ? "sent" : "closed");
  const name = utf8(String(id));
  handler.execute(
    { kind: "redisClients", node, subject: "invalidate", name, content },
    { reply },
    0,
    "forward",
  );
}

/** Answers `sendToConnection` of another node. */
export function receiveInvalidations(
  server: ReceiverServer,
  { name, content }: RedisClients,
): ClientResponse {
  const receiver = server.connection(Number(fromUtf8(name)));
  if (receiver === undefined) return { kind: "boolean", value: false };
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
