import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { DEFAULT_KEYSPACE } from "../../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, Keyspace } from "../../../../protocol/messages.ts";
import { parseInt64 } from "../../../data/integer.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { errorText, NO_DATABASE, NOT_AN_INTEGER } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";
import { askSystemGroup } from "../functions/system-client.ts";
import { isDatabase } from "./databases.ts";

/** `database`: `undefined` is database 0, the default keyspace. */
export type FoundDatabase = { readonly database: Keyspace | undefined } | { readonly error: string };

/**
 * Finds a database by its number, or a keyspace by its name. A database that does not exist yet is created,
 * unless the node reports a Redis Cluster: tools that copy one would skip that database.
 */
export function findDatabase(
  context: CommandContext,
  name: Uint8Array,
  done: (found: FoundDatabase) => void,
): void {
  if (isDefaultDatabase(name)) done({ database: undefined });
  else new DatabaseSearch(context, name, done);
}

export function isDefaultDatabase(name: Uint8Array): boolean {
  return parseInt64(name) === 0n || fromUtf8(name) === DEFAULT_KEYSPACE;
}

/** Programs recognize the beginning, which is the error of Redis Cluster. */
function notCreated(name: string): string {
  return `ERR SELECT is not allowed in cluster mode: database ${name} does not exist; use database 0, or start the nodes with --preset redis`;
}

/**
 * The node first looks at the keyspaces that it knows. If the name is not among them, it asks the system
 * group, because another node may just have created the keyspace, or creates the database.
 */
class DatabaseSearch {
  readonly #context: CommandContext;
  readonly #name: string;
  readonly #done: (found: FoundDatabase) => void;
  readonly #isNumber: boolean;
  #step: "stale" | "create" | "linearizable" = "stale";

  constructor(context: CommandContext, name: Uint8Array, done: (found: FoundDatabase) => void) {
    this.#context = context;
    this.#name = fromUtf8(name);
    this.#isNumber = parseInt64(name) !== undefined;
    this.#done = done;
    this.#ask();
  }

  get #mayCreate(): boolean {
    return isDatabase(this.#name) && this.#context.server.info.isStandalone === true;
  }

  #received(response: ClientResponse): void {
    if (this.#step === "create") {
      // BAD_REQUEST: a keyspace of this name exists.
      if (response.kind === "integer" || (response.kind === "error" && response.error === "BAD_REQUEST")) {
        this.#continue("linearizable");
      } else this.#done({ error: errorText(response) });
      return;
    }
    if (response.kind !== "keyspaces") {
      this.#done({ error: errorText(response) });
      return;
    }
    const database = response.keyspaces.find((keyspace) => keyspace.name === this.#name);
    if (database !== undefined) this.#done({ database });
    else if (this.#step === "stale") this.#continue(this.#mayCreate ? "create" : "linearizable");
    else if (isDatabase(this.#name) && !this.#mayCreate) this.#done({ error: notCreated(this.#name) });
    else this.#done({ error: this.#isNumber ? NO_DATABASE : NOT_AN_INTEGER });
  }

  #continue(step: "create" | "linearizable"): void {
    this.#step = step;
    // The handler must not be called from within its own response.
    this.#context.server.clock.endOfTurn(() => this.#ask());
  }

  /** Every step is idempotent, so it is repeated while the system group changes its leader. */
  #ask(): void {
    askSystemGroup(
      this.#context.server,
      (sink) => this.#send(sink),
      (response) => this.#received(response),
    );
  }

  #send(sink: ReplySink): void {
    if (this.#step === "create") {
      const create: ClientRequest = {
        kind: "createKeyspace",
        name: this.#name,
        mode: "raft",
        colocated: true,
        // The same for all clients: only one of those that need a new database at once creates it.
        token: 0,
        forwarded: false,
      };
      this.#context.execute(create, sink, 0);
      return;
    }
    const list = { kind: "listKeyspaces", consistency: this.#step, forwarded: false } as const;
    this.#context.server.handler.execute(list, sink, 0, "forward");
  }
}
