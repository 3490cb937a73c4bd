/**
 * Prepares a client's change of a user for the system group: validates the rules, and replaces passwords with
 * hashes.
 */

import { USER_RULES_MAX } from "../../../protocol/client/access-requests.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ChangeUser, ErrorResponse } from "../../../protocol/messages.ts";
import { escapeControls, shorten } from "../../lib/printable-text.ts";
import type { NamedCommand } from "../../security/permissions.ts";
import { passwordOf, redactRule } from "../../security/rule-text.ts";
import { isIgnoredRule, validateNewName, validateRule } from "../../security/rule-validation.ts";
import { ADD_PASSWORD, newUser, REMOVE_PASSWORD, type User, withRule } from "../../security/user.ts";
import { fingerprintOf } from "../../security/user-text.ts";
import type { PasswordChecks } from "./password-checks.ts";

/** Each password costs at least 100 ms of CPU time. */
const PASSWORD_RULES_MAX = 64;
const TOO_MANY_RULES = errorResponse(
  "BAD_REQUEST",
  `A change of a user can have at most ${USER_RULES_MAX} rules, ${PASSWORD_RULES_MAX} of them with passwords`,
);
const BUSY = errorResponse("OVERLOADED", "too many password checks are waiting; try again");

/** `stored`: the user before the change, if it exists. */
export async function prepareUserChange(
  request: ChangeUser,
  stored: User | undefined,
  { known, passwords }: { readonly known: readonly NamedCommand[]; readonly passwords: PasswordChecks },
): Promise<ChangeUser | ErrorResponse> {
  if (request.rules === undefined) return request;
  const nameError = stored === undefined ? validateNewName(request.user) : undefined;
  if (nameError !== undefined) return errorResponse("BAD_REQUEST", nameError);
  const passwordRules = request.rules.filter((rule) => /^[<>]./s.test(rule));
  if (request.rules.length > USER_RULES_MAX || passwordRules.length > PASSWORD_RULES_MAX)
    return TOO_MANY_RULES;
  let user = stored ?? newUser(request.user);
  const hashes = await findHashes(passwordRules, user, passwords);
  if (hashes === undefined) return BUSY;
  const rules: string[] = [];
  for (const rule of request.rules.filter((given) => !isIgnoredRule(given))) {
    const translated = translate(rule, user, hashes.get(rule.slice(1)) ?? [], known);
    if (typeof translated === "string") return invalidRule(rule, translated);
    for (const part of translated) {
      const changed = withRule(user, part);
      if (typeof changed === "string") return invalidRule(rule, changed);
      user = changed;
      rules.push(part);
    }
  }
  return rules.length > USER_RULES_MAX ? TOO_MANY_RULES : { ...request, rules };
}

/**
 * By password: the user's hashes of it, or else a new hash. Hashes are salted, so a password can have
 * several: two nodes may add it concurrently.
 * `undefined`: too many checks are waiting.
 */
async function findHashes(
  rules: readonly string[],
  user: User,
  passwords: PasswordChecks,
): Promise<ReadonlyMap<string, readonly string[]> | undefined> {
  const found = new Map<string, readonly string[]>();
  for (const rule of rules) {
    if (found.has(rule.slice(1))) continue;
    const password = passwordOf(rule);
    const matches: string[] = [];
    for (const hash of user.passwords) {
      const isMatch = await passwords.check([hash], password);
      if (isMatch === undefined) return undefined;
      if (isMatch) matches.push(hash);
    }
    found.set(rule.slice(1), matches.length > 0 ? matches : [await passwords.hash(password)]);
  }
  return found;
}

/** The rules to log in place of `rule`, or its error. `hashes`: those of the rule's password. */
function translate(
  rule: string,
  user: User,
  hashes: readonly string[],
  known: readonly NamedCommand[],
): readonly string[] | string {
  const remove = (hash: string): string => REMOVE_PASSWORD + hash;
  switch (rule[0]) {
    case ">":
      return rule === ">"
        ? "The password must not be empty"
        : [ADD_PASSWORD + hashes[0], ...hashes.slice(1).map(remove)];
    case "<":
      return hashes.some((hash) => user.passwords.includes(hash))
        ? hashes.map(remove)
        : "The password you are trying to remove from the user does not exist";
    case "!": {
      const hash = user.passwords.find((stored) => fingerprintOf(stored) === rule.slice(1));
      return hash === undefined
        ? "The password hash you are trying to remove from the user does not exist"
        : [remove(hash)];
    }
    default:
      return validateRule(rule, known) ?? [rule];
  }
}

function invalidRule(rule: string, reason: string): ErrorResponse {
  const shown = escapeControls(shorten(redactRule(rule, "...")));
  return errorResponse("BAD_REQUEST", `Error in ACL SETUSER modifier '${shown}': ${reason}`);
}
