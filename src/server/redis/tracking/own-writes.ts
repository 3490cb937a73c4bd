/**
 * NOLOOP: recognizes the changes that a connection has caused. The log does not name connections, so this counts instead. An unconditional
 * SET that succeeds causes exactly one `set` event, and permits the connection to skip one. If it skips that of another client, it gets
 * the invalidation for its own write. Other commands may change nothing, so they permit nothing.
 */
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import type { NamedEvent } from "../pubsub/segments.ts";

const OVERWRITES = new Set(["set", "setex", "psetex", "getset", "mset"]);

export function alwaysSets({ name }: Command, args: Arguments): boolean {
  if (name !== "set") return OVERWRITES.has(name);
  return !args.slice(3).some((option) => /^[NX]X$/.test(optionName(option)));
}

export class OwnWrites {
  /** By key: how many `set` events are still to come. */
  readonly #expected = new Map<string, number>();
  /** The last event that was skipped. The `expire` of SET EX follows it. */
  #last: { readonly key: string; readonly revision: number } | undefined;

  expect(key: string): void {
    this.#expected.set(key, (this.#expected.get(key) ?? 0) + 1);
  }

  /** Whether the connection may skip the event. */
  includes(key: string, { name, revision }: NamedEvent): boolean {
    if (name === "expire") return this.#last?.key === key && this.#last.revision === revision;
    const count = this.#expected.get(key);
    this.#last = undefined;
    if (name !== "set" || count === undefined) return false;
    if (count === 1) this.#expected.delete(key);
    else this.#expected.set(key, count - 1);
    this.#last = { key, revision };
    return true;
  }

  /** To be called when the expected events of a key may not come. */
  forget(key: string): void {
    this.#expected.delete(key);
  }

  clear(): void {
    this.#expected.clear();
  }
}
