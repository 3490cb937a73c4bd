import type { PendingCommand } from "./pending-command.ts";

/** The keys that pending commands write, by hash. A lookup takes constant time per key, and a collision only makes a command wait. */
export class WrittenKeys {
  readonly #counts = new Map<number, number>();

  add(pending: PendingCommand): void {
    for (const hash of hashesOf(pending)) this.#counts.set(hash, (this.#counts.get(hash) ?? 0) + 1);
  }

  remove(pending: PendingCommand): void {
    for (const hash of hashesOf(pending)) {
      const count = this.#counts.get(hash)!;
      if (count === 1) this.#counts.delete(hash);
      else this.#counts.set(hash, count - 1);
    }
  }

  hasKeyOf(pending: PendingCommand): boolean {
    return hashesOf(pending).some((hash) => this.#counts.has(hash));
  }
}

function hashesOf(pending: PendingCommand): readonly number[] {
  const { key, keys } = pending;
  pending.hashes ??= (keys ?? (key === undefined ? [] : [key])).map((one) => Bun.hash.crc32(one) | 0);
  return pending.hashes;
}
