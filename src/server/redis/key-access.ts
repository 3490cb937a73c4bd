import type { CallStore } from "../../../protocol/call-runner.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../../protocol/messages.ts";
import type { RespWriter } from "../../../protocol/resp.ts";
import type { Arguments } from "../../redis/arguments.ts";
import { errorText } from "../../redis/errors.ts";
import type { Channels } from "./outbox.ts";

/** Ends a command that runs beside its keys. The message is the error that the client gets. */
export class CommandError extends Error {
  override readonly name = "CommandError";
}

/** Reads and changes keys of one shard, and writes the reply. Throws `CommandError` instead of writing an error. */
export type Evaluate = (keys: KeyAccess, args: Arguments, reply: RespWriter, host: CallHost) => void;

/** What the commands of a call can do besides reading and changing keys. */
export interface CallHost {
  /** Publishes a message when the call is committed. Returns how many clients of this node will get it. */
  publish(topic: Channels, channel: Uint8Array, content: Uint8Array): number;
  /** Runs a Lua script and writes its result. `isRead`: the script may not write. */
  runScript(
    text: Uint8Array,
    keys: readonly Uint8Array[],
    argv: readonly Uint8Array[],
    isRead: boolean,
    reply: RespWriter,
  ): void;
  /** Why a script is not valid; `undefined`: it is. */
  checkScript(text: Uint8Array): string | undefined;
}

/** A command that the leader of its keys runs. */
export interface LeaderCommand {
  readonly firstKey: number;
  readonly isRead: boolean;
  readonly evaluate: Evaluate | undefined;
}

type Answer<Kind extends ClientResponse["kind"]> = Extract<ClientResponse, { readonly kind: Kind }>;

/** The keys of a shard, for a command that runs on the shard's leader. Methods throw `CommandError` for a key of another shard. */
export class KeyAccess {
  readonly store: CallStore;
  /** Since the Unix epoch. */
  readonly wallMs: number;

  constructor(store: CallStore, wallMs: number) {
    this.store = store;
    this.wallMs = wallMs;
  }

  /** Borrowed until the next call. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.#ask("value", { kind: "get", key, consistency: "linearizable" }).value;
  }

  exists(key: Uint8Array): boolean {
    return this.#ask("boolean", { kind: "exists", key, consistency: "linearizable" }).value;
  }

  /** Sets a key, which then never expires. */
  set(key: Uint8Array, value: Uint8Array): void {
    this.#ask("boolean", { kind: "put", stamp: NO_SESSION, key, value, condition: "always" });
  }

  /** Changes the value of a key, and keeps its expiry. */
  update(key: Uint8Array, value: Uint8Array): void {
    checkLength(value.length);
    this.#putWith(key, value, "keep", 0);
  }

  /** Sets a key that expires at `atMs`; -1: never. A time in the past deletes it. */
  setUntil(key: Uint8Array, value: Uint8Array, atMs: number): void {
    if (atMs < 0) this.set(key, value);
    else this.#putWith(key, value, "at", atMs);
  }

  delete(key: Uint8Array): boolean {
    return this.#ask("boolean", { kind: "delete", stamp: NO_SESSION, key }).value;
  }

  /** When a key expires, since the Unix epoch; -1: never, -2: there is no such key. */
  expiryOf(key: Uint8Array): number {
    return Number(this.#ask("integer", { kind: "ttl", key, form: "at", consistency: "linearizable" }).value);
  }

  #putWith(key: Uint8Array, value: Uint8Array, expiry: "keep" | "at", expiryMs: number): void {
    const put = { kind: "putWith", stamp: NO_SESSION, key, value, condition: "always" } as const;
    this.#ask("boolean", { ...put, expiry, expiryMs, answersOld: false });
  }

  #ask<Kind extends ClientResponse["kind"]>(kind: Kind, request: ClientRequest): Answer<Kind> {
    const response = this.store.execute(request);
    if (response.kind !== kind) throw new CommandError(errorText(response));
    return response as Answer<Kind>;
  }
}

/** Throws `CommandError` if a value would be too long. */
export function checkLength(bytes: number): void {
  if (bytes > VALUE_BYTES_MAX) {
    throw new CommandError("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
  }
}
