/**
 * Users and tokens as the system group agrees on them. All nodes must come to the same result from the same
 * command.
 */
import { boolean, list, record, type Schema, text, whole } from "../../protocol/schema.ts";
import { DEFAULT_USER, DEFAULT_USER_NAME, faultOfName, newUser, type User, withRule } from "./user.ts";
import { lineOf } from "./user-text.ts";

/** With it, one node may join. */
export interface JoinToken {
  /** SHA-256 of the token, in hexadecimal. */
  readonly hash: string;
  /** Since the Unix epoch. */
  readonly expiresAtMs: number;
}

export type UserCommand =
  /** Creates or changes a user. Without `rules`, deletes it. */
  | { readonly kind: "changeUser"; readonly user: string; readonly rules?: readonly string[] }
  /** `nowMs`: older tokens are forgotten. */
  | { readonly kind: "addToken"; readonly token: JoinToken; readonly nowMs: number };

const USERS_MAX = 4096;
const TOKENS_MAX = 256;

const texts = list(text);
export const usersSchema: Schema<readonly User[]> = list(
  record<User>({
    name: text,
    isOn: boolean,
    needsPassword: boolean,
    passwords: texts,
    commands: texts,
    keys: texts,
    channels: texts,
    keyspaces: texts,
  }),
);
export const tokensSchema: Schema<readonly JoinToken[]> = list(
  record<JoinToken>({ hash: text, expiresAtMs: whole(0, Number.MAX_SAFE_INTEGER) }),
);

/** Why a change of a user has no effect, or `undefined`. */
export function faultOfUser(
  users: readonly User[],
  name: string,
  rules: readonly string[] | undefined,
): string | undefined {
  if (rules === undefined) {
    return name === DEFAULT_USER_NAME ? "The 'default' user cannot be removed" : undefined;
  }
  const fault = faultOfName(name);
  if (fault !== undefined) return fault;
  if (users.length >= USERS_MAX && !users.some((user) => user.name === name)) {
    return `A cluster can have ${USERS_MAX} users, and all exist already`;
  }
  const changed = changedUser(users, name, rules);
  return typeof changed === "string" ? changed : undefined;
}

/** The users after a change without a fault: the same array if nothing changes. */
export function afterChange(
  users: readonly User[],
  name: string,
  rules: readonly string[] | undefined,
): readonly User[] {
  const others = users.filter((user) => user.name !== name);
  if (rules === undefined) return others.length === users.length ? users : others;
  // A new object tells that the change was applied, even if it made no difference.
  return [...others, { ...(changedUser(users, name, rules) as User) }].sort((a, b) =>
    a.name < b.name ? -1 : 1,
  );
}

export function afterToken(
  tokens: readonly JoinToken[],
  { token, nowMs }: Extract<UserCommand, { kind: "addToken" }>,
): readonly JoinToken[] {
  return [...tokens.filter(({ expiresAtMs }) => expiresAtMs > nowMs).slice(1 - TOKENS_MAX), token];
}

/** The user `name`, which for `default` exists before anything was changed. */
export function userNamed(users: readonly User[], name: string): User | undefined {
  const known = users.find((user) => user.name === name);
  return known ?? (name === DEFAULT_USER_NAME ? DEFAULT_USER : undefined);
}

/** The user `default`, unless it has its initial rules, which allow everything without a login. */
export function restrictedDefault(users: readonly User[]): User | undefined {
  const user = userNamed(users, DEFAULT_USER_NAME)!;
  return lineOf(user) === lineOf(DEFAULT_USER) ? undefined : user;
}

function changedUser(users: readonly User[], name: string, rules: readonly string[]): User | string {
  let user = userNamed(users, name) ?? newUser(name);
  for (const rule of rules) {
    const changed = withRule(user, rule);
    if (typeof changed === "string") return changed;
    user = changed;
  }
  return user;
}
