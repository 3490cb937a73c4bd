/** Users as Redis' ACL LIST and ACL GETUSER describe them. */

import { escapeCharacter } from "../lib/printable-text.ts";
import { sha256 } from "../lib/sha256.ts";
import type { User } from "./user.ts";

/**
 * Stands for a password: the hash of its hash. It has the form that Redis' tools expect, and nothing can be
 * guessed from it.
 */
export function fingerprintOf(hash: string): string {
  return sha256(hash);
}

export function flagsOf({ isOn, needsPassword }: User): readonly string[] {
  return [isOn ? "on" : "off", ...(needsPassword ? [] : ["nopass"])];
}

/** The rules about keyspaces stand with those about keys; a user with all keyspaces has none. */
export function keyRulesOf({ keys, keyspaces }: User): readonly string[] {
  if (keyspaces.includes("*")) return keys;
  const rules = keyspaces.map((keyspace) => `keyspace=${keyspace}`);
  return [...keys, ...(rules.length === 0 ? ["resetkeyspaces"] : rules)];
}

/** The line of ACL LIST. Its rules make the same user, but for the passwords. */
export function lineOf(user: User): string {
  const channels = user.channels.map((channel) => `&${channel}`);
  return (
    [
      "user",
      user.name,
      ...flagsOf(user),
      ...user.passwords.map((hash) => `#${fingerprintOf(hash)}`),
      ...keyRulesOf(user),
      ...(user.channels.includes("*") ? [] : ["resetchannels"]),
      ...channels,
      ...user.commands,
    ]
      // Version 0.2.0 stored patterns with white space, which would look like further rules or users.
      .map((word) => word.replace(/[ \t-\r]/g, escapeCharacter))
      .join(" ")
  );
}
