/**
 * How nodes without certificates prove that they know the secret of their cluster: each answers a random
 * challenge of the other one. The secret itself is never sent. It must be long and random, since whatever
 * reaches the port can get an answer and try secrets at home.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import type { NodeId } from "../../protocol/ids.ts";
import { utf8 } from "../lib/bytes.ts";
import type { Random } from "../lib/prng.ts";

const CHALLENGE_WORDS = 8;

/** 128 random bits in hexadecimal. */
export function newChallenge(random: Random): string {
  const words = Array.from({ length: CHALLENGE_WORDS }, () => random.below(0x1_0000));
  return words.map((word) => word.toString(16).padStart(4, "0")).join("");
}

/**
 * What `from` answers to a challenge of `to`. The names keep an answer from being used in the other
 * direction, or by a third node.
 */
export function proofOf(secret: string, from: NodeId, to: NodeId, challenge: string): string {
  return createHmac("sha256", secret)
    .update(JSON.stringify(["flotilla peer", from, to, challenge]))
    .digest("hex");
}

/** Whether `proof` was made with one of `secrets`. While a secret is replaced, there are two. */
export function isProof(
  secrets: readonly string[],
  from: NodeId,
  to: NodeId,
  challenge: string,
  proof: string,
): boolean {
  return secrets.some((secret) => {
    const [expected, found] = [utf8(proofOf(secret, from, to, challenge)), utf8(proof)];
    return expected.length === found.length && timingSafeEqual(expected, found);
  });
}
