import type { KeyChange } from "../../protocol/client/feed-messages.ts";
import type { KeyType } from "../../protocol/key-types.ts";
import { slotOf } from "../../protocol/slots.ts";
import { equalBytes, fromUtf8, utf8 } from "../lib/bytes.ts";
import { bytesAsJson } from "../lib/json-bytes.ts";

/**
 * - `put`: the key holds `value`.
 * - `update`: a collection or a part of a string was written. Read the key if you need its content.
 * - `deadline`: only the key's deadline has changed.
 * - `delete`, `expire`: the key is gone.
 * - `flush`: all keys that the event `includes` are gone.
 * - `reset`: forget the keys that the event `includes`. Their list was interrupted, and begins again.
 * - `ready`: the current keys are complete.
 */
export type WatchEventKind = KeyChange["kind"] | "flush" | "reset" | "ready";

/** The hash slots from `first` to `last`, both included. */
export interface SlotRange {
  readonly first: number;
  readonly last: number;
}

const NO_KEY = new Uint8Array(0);

export class WatchEvent {
  readonly kind: WatchEventKind;
  /** Empty for `flush`, `reset` and `ready`. */
  readonly key: Uint8Array;
  /** Only for `put`. */
  readonly value: Uint8Array | undefined;
  /** The revision of the write; 0 for `reset` and `ready`. The revisions of one key only rise. */
  readonly revision: number;
  /** Pass it as `after` to continue with the next event. */
  readonly token: string;
  /** The next event belongs to the same transaction. */
  readonly more: boolean;
  /** Only for `put` and `update`. */
  readonly type: KeyType | undefined;
  /** The name of Redis' keyspace event, such as `set` or `hdel`; empty if there is none. */
  readonly operation: string;
  /**
   * When the key expires, in milliseconds since the Unix epoch. Infinity: never. `undefined`: the event does
   * not tell.
   */
  readonly expiresAtMs: number | undefined;
  /** Only for `flush` and `reset`. */
  readonly slots: SlotRange | undefined;

  constructor(
    change: KeyChange | { kind: "flush" | "reset" | "ready"; revision: number; slots?: SlotRange },
    token: string,
    more: boolean,
  ) {
    const onKey = "key" in change ? change : undefined;
    this.kind = change.kind;
    this.key = onKey?.key ?? NO_KEY;
    this.value = onKey?.value;
    this.revision = change.revision;
    this.token = token;
    this.more = more;
    this.type = onKey?.type;
    this.operation = onKey?.operation ?? "";
    this.expiresAtMs = onKey?.deadline === 0 ? Number.POSITIVE_INFINITY : onKey?.deadline;
    this.slots = "key" in change ? undefined : change.slots;
  }

  /** The key as text. Invalid UTF-8 becomes U+FFFD. */
  get keyText(): string {
    return fromUtf8(this.key);
  }

  get valueText(): string | undefined {
    return this.value && fromUtf8(this.value);
  }

  /** Whether the event concerns `key`. */
  includes(key: string | Uint8Array): boolean {
    const bytes = typeof key === "string" ? utf8(key) : key;
    if (this.slots === undefined) return this.kind !== "ready" && equalBytes(this.key, bytes);
    const slot = slotOf(bytes);
    return slot >= this.slots.first && slot <= this.slots.last;
  }

  /** The form that `flotilla watch --json` and the HTTP API use. */
  toJSON(): Record<string, unknown> {
    const { kind, key, value, type, operation, expiresAtMs, slots, revision, more, token } = this;
    return {
      kind,
      ...(slots === undefined ? kind !== "ready" && { key: bytesAsJson(key) } : { slots }),
      ...(value && { value: bytesAsJson(value) }),
      ...(type && { type }),
      ...(operation !== "" && { operation }),
      ...(expiresAtMs !== undefined && { expiresAtMs: Number.isFinite(expiresAtMs) ? expiresAtMs : null }),
      ...(revision !== 0 && { revision }),
      ...(more && { more }),
      token,
    };
  }
}
