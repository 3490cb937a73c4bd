/**
 * Commands in a MULTI block that concern the client's node or connection, such as CONFIG GET and CLIENT
 * SETNAME. The leader executes the block without them. If it succeeds, the client's node runs them in order,
 * and inserts their replies.
 */
import { utf8 } from "../../../lib/bytes.ts";
import { authorize, permissionError } from "../../../redis/admission.ts";
import type { Client } from "./client.ts";
import { isLocalInMulti, type QueuedCommand } from "./queued-commands.ts";
import { itemsOfReply } from "./reply-items.ts";
import type { ReplyQueue } from "./reply-queue.ts";

/**
 * Builds the reply to the EXEC of a block with local commands. No other command of the connection is pending
 * meanwhile.
 */
export class MixedBlock {
  readonly #client: Client;
  readonly #replies: ReplyQueue;
  readonly #commands: readonly QueuedCommand[];
  readonly #position: number;
  readonly #run: (command: QueuedCommand) => void;
  /** One for each command so far. */
  readonly #results: Uint8Array[] = [];
  #reservedBytes = 0;
  /** The leader's replies that are not among the results yet, the next one last. */
  #rest: Uint8Array[] = [];

  /** Takes over the reply that EXEC writes at `position`. `run` starts a command, which replies there too. */
  constructor(
    client: Client,
    replies: ReplyQueue,
    commands: readonly QueuedCommand[],
    position: number,
    run: (command: QueuedCommand) => void,
  ) {
    this.#client = client;
    this.#replies = replies;
    this.#commands = commands;
    this.#position = position;
    this.#run = run;
    replies.capture(position, (reply) => this.#executed(reply));
  }

  #executed(reply: Uint8Array): void {
    const items = itemsOfReply(reply);
    if (items !== undefined) {
      this.#rest = items.reverse();
      this.#client.server.later(this.#continue);
      return;
    }
    this.#replies.begin(this.#position).raw(reply);
    this.#replies.end(this.#position);
  }

  readonly #continue = (): void => {
    while (this.#results.length < this.#commands.length) {
      const next = this.#commands[this.#results.length]!;
      if (isLocalInMulti(next.command)) {
        this.#start(next);
        return;
      }
      this.#results.push(this.#rest.pop()!);
    }
    this.#replies.reserve(-this.#reservedBytes);
    const writer = this.#replies.begin(this.#position);
    writer.arrayHeader(this.#results.length);
    for (const result of this.#results) writer.append(result);
    this.#replies.end(this.#position);
  };

  #start(next: QueuedCommand): void {
    const client = this.#client;
    const { access, times } = client.server;
    const startedMs = times.startMs();
    this.#replies.capture(this.#position, (reply) => {
      times.answered(next.command, next.args, client, startedMs, reply[0] === MINUS);
      this.#keep(reply);
    });
    // The user may have lost the permission since the command was queued.
    const user = client.identity.user ?? "";
    const missing = access.isOpen
      ? undefined
      : authorize(access.permissionsOf(user), next.command, next.args);
    if (missing === undefined) this.#run(next);
    else {
      access.note({ ...missing, user, client: client.remote, info: client.describe(), context: "multi" });
      client.error(this.#position, permissionError(missing, user));
    }
  }

  #keep(reply: Uint8Array): void {
    const hasRoom = this.#replies.reserve(reply.length);
    if (hasRoom) this.#reservedBytes += reply.length;
    else this.#replies.reserve(-reply.length);
    this.#results.push(hasRoom ? reply : utf8(`-${this.#client.tooManyBytes}\r\n`));
    this.#client.server.later(this.#continue);
  }
}

const MINUS = 0x2d;
