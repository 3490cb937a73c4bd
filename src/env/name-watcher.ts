import { isIP } from "node:net";

/** How long `Bun.connect` caches the addresses of a name. It has no option to bypass or clear that cache. */
const BUN_CACHE_MS = 30_000;
const LOOKUP_EVERY_MS = 250;

interface WatchedName {
  /** Sorted. */
  addresses: readonly string[];
  changedAtMs: number;
  /** Infinite while a lookup is in flight. */
  nextLookupAtMs: number;
  attempts: number;
}

/**
 * Notices when a name gets new addresses, as a restarted container's does, so that connections bypass Bun's
 * outdated cache. Lookups run beside the connection attempts, so a slow resolver delays none of them.
 */
export class NameWatcher {
  readonly #names = new Map<string, WatchedName>();
  readonly #resolve: (host: string) => Promise<readonly string[]>;
  readonly #nowMs: () => number;

  /** `resolve` bypasses the cache, and returns an unknown name unchanged. */
  constructor(
    resolve: (host: string) => Promise<readonly string[]>,
    nowMs = (): number => performance.now(),
  ) {
    this.#resolve = resolve;
    this.#nowMs = nowMs;
  }

  /** The target of one connection attempt: `host`, or one of its addresses if they changed recently. */
  targetOf(host: string): string {
    if (isIP(host) !== 0) return host;
    const nowMs = this.#nowMs();
    const name = this.#names.get(host) ?? {
      addresses: [],
      changedAtMs: -Infinity,
      nextLookupAtMs: nowMs,
      attempts: 0,
    };
    this.#names.set(host, name);
    if (nowMs >= name.nextLookupAtMs) void this.#lookUp(host, name);
    return nowMs - name.changedAtMs > BUN_CACHE_MS
      ? host
      : name.addresses[name.attempts++ % name.addresses.length]!;
  }

  async #lookUp(host: string, name: WatchedName): Promise<void> {
    name.nextLookupAtMs = Infinity;
    const addresses = (await this.#resolve(host)).toSorted();
    name.nextLookupAtMs = this.#nowMs() + LOOKUP_EVERY_MS;
    if (addresses.includes(host) || addresses.join() === name.addresses.join()) return;
    if (name.addresses.length > 0) name.changedAtMs = this.#nowMs();
    name.addresses = addresses;
  }
}
