/**
 * Validates a change of a user before it is proposed. These checks may differ between versions. `withRule`
 * may not: all nodes apply it to the log, also to entries of earlier versions.
 */
import { commandsNamed, type NamedCommand } from "./permissions.ts";
import { isRedisName } from "./redis-names.ts";
import { ADD_PASSWORD, faultOfName, REMOVE_PASSWORD } from "./user.ts";

/** The error for the name of a new user, or `undefined`. */
export function validateNewName(name: string): string | undefined {
  const isText = name.isWellFormed() && !/\p{Cc}/u.test(name);
  return faultOfName(name) ?? (isText ? undefined : "Usernames must be UTF-8 without control characters");
}

/** The error for a rule that neither adds nor removes a password, or `undefined`. */
export function validateRule(rule: string, known: readonly NamedCommand[]): string | undefined {
  if (rule.startsWith("#")) {
    return "Flotilla stores slow hashes, which can't be made from the SHA-256 of a password: give the password itself, with '>'";
  }
  if (rule.startsWith("(")) return "Selectors are not supported";
  if (/^[+-]./s.test(rule) && !isCommandRule(rule.toLowerCase(), known))
    return "Unknown command or category name in ACL";
  if (rule.startsWith(ADD_PASSWORD) || rule.startsWith(REMOVE_PASSWORD) || /[ \t-\r\0]/.test(rule))
    return "Syntax error";
  return rule.isWellFormed() ? undefined : "Patterns must be UTF-8: use ? to match any other byte";
}

/** Whether Redis accepts the rule, and it has no effect in Flotilla. RESTORE always checks its payload. */
export function isIgnoredRule(rule: string): boolean {
  return /^(skip-sanitize-payload)?$/i.test(rule);
}

function isCommandRule(rule: string, known: readonly NamedCommand[]): boolean {
  const exists = (name: string): boolean => commandsNamed(name, known).length > 0 || isRedisName(name);
  if (exists(rule.slice(1))) return true;
  // `+select|1` allows a command with this first argument only.
  const [, command, argument] = /^\+([^@|]+)\|([^|]+)$/.exec(rule) ?? [];
  if (command === undefined || !exists(command)) return false;
  return argument === "help" || !known.some(({ name }) => name.startsWith(`${command}|`));
}
