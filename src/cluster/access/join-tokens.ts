/**
 * The join tokens with which a node may authenticate.
 *
 * The system group deletes a token when it admits a node. If that node misses the reply, it has to connect
 * and ask again, or it would be a member that cannot start. So a deleted token still authenticates for a few
 * minutes. It admits no other node, because an admission checks the system group's list.
 */
import { createHmac } from "node:crypto";
import type { Clock } from "../../env/env.ts";
import { sha256 } from "../../lib/sha256.ts";
import type { JoinToken } from "../../security/user-facts.ts";

const USED_TOKEN_MS = 5 * 60_000;

/** What a joining node shows in place of a token, to prove that it knows the secret without sending it. */
export function joinPasswordOf(secret: string): string {
  return createHmac("sha256", secret).update("flotilla join").digest("hex");
}

export class JoinTokens {
  readonly #clock: Pick<Clock, "wallMs">;
  /** The time at which each token expires, by its hash. */
  #expiries = new Map<string, number>();

  constructor(clock: Pick<Clock, "wallMs">) {
    this.#clock = clock;
  }

  /** Adopts the system group's list of unused tokens. */
  learn(unused: readonly JoinToken[]): void {
    const nowMs = this.#clock.wallMs();
    const expiries = new Map<string, number>();
    for (const [hash, expiresAtMs] of this.#expiries)
      if (expiresAtMs > nowMs) expiries.set(hash, Math.min(expiresAtMs, nowMs + USED_TOKEN_MS));
    for (const { hash, expiresAtMs } of unused) expiries.set(hash, expiresAtMs);
    this.#expiries = expiries;
  }

  accepts(token: Uint8Array): boolean {
    return (this.#expiries.get(sha256(token)) ?? 0) > this.#clock.wallMs();
  }
}
