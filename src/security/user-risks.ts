/**
 * Combinations of rules that allow more than they seem to. Released programs may rely on them, so nodes warn
 * instead of refusing. SECURITY.md lists them.
 */
import type { AccessRisk } from "../../protocol/client/status-messages.ts";
import type { Permissions } from "./permissions.ts";
import type { User } from "./user.ts";

export interface UserRisk extends AccessRisk {
  applies(permissions: Permissions, user: User): boolean;
}

const FIRST_KEY = new Uint8Array(0);
const LIBRARY_CHANGES = ["function|load", "function|restore", "function|delete", "function|flush"];

export const USER_RISKS: readonly UserRisk[] = [
  {
    cause:
      "a user that is limited to some keys may change functions, which run with the permissions of their callers",
    remedy: "Unless the user is trusted with all keys, add the rules: -function '+function|list'",
    applies: (permissions) =>
      permissions.hasAllKeyspaces &&
      LIBRARY_CHANGES.some((name) => permissions.mayRun(name)) &&
      !(["read", "write"] as const).every((use) => permissions.mayUseRange(FIRST_KEY, undefined, use)),
  },
  {
    cause:
      "a user that has scan without get can still read values through the scans and watches of HTTP and the client library",
    remedy: "To hide the values, give the user only %W~ key patterns. To allow them, add the rule: +get",
    applies: (permissions, { keys }) =>
      permissions.mayRun("scan") &&
      !permissions.mayRun("get") &&
      keys.some((rule) => !rule.startsWith("%W~")),
  },
];
