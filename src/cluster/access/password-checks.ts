/**
 * Checks passwords. One check takes 100 ms and 64 MiB by design, and thousands of clients reconnect at once.
 * So right passwords are remembered by a digest with a secret of this process, checks of the same password
 * are done once, and few run at the same time.
 */

/** The hash functions, which tests replace. */
export interface PasswordHashing {
  hash(password: Uint8Array): Promise<string>;
  verify(password: Uint8Array, hash: string): Promise<boolean>;
}

export const ARGON2: PasswordHashing = {
  hash: (password) => Bun.password.hash(password, "argon2id"),
  verify: (password, hash) => Bun.password.verify(password, hash),
};

const RUNNING_MAX = 2;
const WAITING_MAX = 512;
const REMEMBERED_MAX = 16_384;

export class PasswordChecks {
  readonly #hashing: PasswordHashing;
  readonly #secret = crypto.getRandomValues(new Uint8Array(32));
  /** Digests of right passwords, the latest last. */
  readonly #right = new Set<string>();
  readonly #pending = new Map<string, Promise<boolean>>();
  readonly #waiting: (() => void)[] = [];
  #running = 0;
  #decoy: Promise<string> | undefined;

  constructor(hashing: PasswordHashing = ARGON2) {
    this.#hashing = hashing;
  }

  /**
   * Whether `password` belongs to one of `hashes`. Without hashes it compares with a made-up one, so that the
   * time does not tell whether there is such a user. `undefined`: too many checks wait.
   */
  async check(hashes: readonly string[], password: Uint8Array): Promise<boolean | undefined> {
    const digest = this.#digestOf(hashes, password);
    if (this.#right.delete(digest)) {
      this.#right.add(digest);
      return true;
    }
    const pending = this.#pending.get(digest);
    if (pending !== undefined) return await pending;
    if (this.#waiting.length >= WAITING_MAX) return undefined;
    const check = this.#verify(hashes, password.slice()).finally(() => this.#pending.delete(digest));
    this.#pending.set(digest, check);
    const isRight = await check;
    if (isRight) this.#remember(digest);
    return isRight;
  }

  /** Hashes a new password, in turn with the checks. */
  async hash(password: Uint8Array): Promise<string> {
    return await this.#enqueue(() => this.#hashing.hash(password));
  }

  async #verify(hashes: readonly string[], password: Uint8Array): Promise<boolean> {
    if (hashes.length === 0) {
      this.#decoy ??= this.hash(crypto.getRandomValues(new Uint8Array(16)));
      const decoy = await this.#decoy;
      await this.#enqueue(() => this.#hashing.verify(password, decoy));
      return false;
    }
    for (const hash of hashes) {
      if (await this.#enqueue(() => this.#hashing.verify(password, hash))) return true;
    }
    return false;
  }

  async #enqueue<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#running >= RUNNING_MAX) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#running++;
    try {
      return await work();
    } finally {
      // The next one takes over the place.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }

  #remember(digest: string): void {
    this.#right.add(digest);
    if (this.#right.size <= REMEMBERED_MAX) return;
    for (const oldest of this.#right) {
      this.#right.delete(oldest);
      return;
    }
  }

  /** Of the hashes too: a changed password must be checked anew. */
  #digestOf(hashes: readonly string[], password: Uint8Array): string {
    const hasher = new Bun.CryptoHasher("sha256", this.#secret);
    return hasher.update(hashes.join("\n")).update("\0").update(password).digest("base64");
  }
}
