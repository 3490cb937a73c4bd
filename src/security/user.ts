/**
 * Users, and the rules that change them: those of Redis' ACL SETUSER, and rules about keyspaces. A user is a
 * part of the system group's metadata, so every node must get the same user from the same rules. Passwords
 * come hashed.
 */

export interface User {
  readonly name: string;
  /** `false`: it can't authenticate. */
  readonly isOn: boolean;
  /** `false`: any password will do, and for the user `default` none is needed. */
  readonly needsPassword: boolean;
  /** Hashes of argon2id, any of which may match. */
  readonly passwords: readonly string[];
  /** In the order in which they apply. The first one is `+@all` or `-@all`. */
  readonly commands: readonly string[];
  /** Globs with their kind of access: `~both`, `%R~read`, `%W~write`. */
  readonly keys: readonly string[];
  /** Globs. */
  readonly channels: readonly string[];
  readonly keyspaces: readonly string[];
}

/** Connections that have not authenticated act for this user, unless it is off or needs a password. */
export const DEFAULT_USER_NAME = "default";

/** As Redis has it until it is changed. */
export const DEFAULT_USER: User = {
  name: DEFAULT_USER_NAME,
  isOn: true,
  needsPassword: false,
  passwords: [],
  commands: ["+@all"],
  keys: ["~*"],
  channels: ["*"],
  keyspaces: ["*"],
};

/** What ACL SETUSER begins with for a new name. */
export function newUser(name: string): User {
  return {
    name,
    isOn: false,
    needsPassword: true,
    passwords: [],
    commands: ["-@all"],
    keys: [],
    channels: [],
    keyspaces: ["*"],
  };
}

/** A rule that adds a password, of which only the hash is known. */
export const ADD_PASSWORD = "hash>";
/** A rule that removes the password with this hash. */
export const REMOVE_PASSWORD = "hash<";

const ITEMS_MAX = 1024;
const ITEM_CHARACTERS_MAX = 1024;

/** Why there can be no user with this name, or `undefined`. */
export function faultOfName(name: string): string | undefined {
  if (/[\s\0]/.test(name)) return "Usernames can't contain spaces or null characters";
  return name.length >= 1 && name.length <= 256 ? undefined : "Usernames must have 1 to 256 characters";
}

/**
 * The user after a rule, or why the rule is invalid. The result must be the same in all versions: see
 * `rule-validation.ts`.
 */
export function withRule(user: User, rule: string): User | string {
  if (rule.length > ITEM_CHARACTERS_MAX) return "The rule is too long";
  const changed = afterWord(user, rule) ?? afterSign(user, rule);
  if (typeof changed === "string") return changed;
  const lists = [changed.passwords, changed.commands, changed.keys, changed.channels, changed.keyspaces];
  return lists.some(({ length }) => length > ITEMS_MAX) ? "The user has too many rules" : changed;
}

/** Rules that are a word. */
function afterWord(user: User, rule: string): User | undefined {
  switch (rule.toLowerCase()) {
    case "on":
      return { ...user, isOn: true };
    case "off":
      return { ...user, isOn: false };
    case "nopass":
      return { ...user, needsPassword: false, passwords: [] };
    case "resetpass":
      return { ...user, needsPassword: true, passwords: [] };
    case "allkeys":
      return { ...user, keys: ["~*"] };
    case "resetkeys":
      return { ...user, keys: [] };
    case "allchannels":
      return { ...user, channels: ["*"] };
    case "resetchannels":
      return { ...user, channels: [] };
    case "allkeyspaces":
      return { ...user, keyspaces: ["*"] };
    case "resetkeyspaces":
      return { ...user, keyspaces: [] };
    case "allcommands":
    case "+@all":
      return { ...user, commands: ["+@all"] };
    case "nocommands":
    case "-@all":
      return { ...user, commands: ["-@all"] };
    case "reset":
      return newUser(user.name);
    // Flotilla always checks what it stores.
    case "sanitize-payload":
    case "clearselectors":
      return user;
    default:
      return undefined;
  }
}

/** Rules that begin with a sign, and name something. */
function afterSign(user: User, rule: string): User | string {
  if (rule.startsWith(ADD_PASSWORD)) {
    const hash = rule.slice(ADD_PASSWORD.length);
    return { ...user, needsPassword: true, passwords: withItem(user.passwords, hash) };
  }
  if (rule.startsWith(REMOVE_PASSWORD)) {
    const hash = rule.slice(REMOVE_PASSWORD.length);
    return { ...user, passwords: user.passwords.filter((known) => known !== hash) };
  }
  if (rule.startsWith("keyspace=")) {
    const keyspace = rule.slice("keyspace=".length);
    if (keyspace === "") return "Syntax error";
    // A new user has all keyspaces, and naming one is meant to leave only that.
    const others = user.keyspaces.filter((known) => known !== "*");
    return { ...user, keyspaces: keyspace === "*" ? ["*"] : withItem(others, keyspace) };
  }
  if (rule.startsWith("&")) {
    if (user.channels.includes("*") && rule !== "&*") return AFTER_ALL_CHANNELS;
    return { ...user, channels: rule === "&*" ? ["*"] : withItem(user.channels, rule.slice(1)) };
  }
  const keys = /^(?:%([RW]{1,2}))?~(.*)$/is.exec(rule);
  if (keys !== null) {
    const glob = keys[2]!;
    if (user.keys.includes("~*") && rule !== "~*") return AFTER_ALL_KEYS;
    return { ...user, keys: withKeys(user.keys, accessOf(keys[1] ?? "RW"), glob) };
  }
  const sign = rule[0];
  if ((sign === "+" || sign === "-") && rule.length > 1) {
    const name = rule.slice(1).toLowerCase();
    return { ...user, commands: withCommand(user.commands, sign, name) };
  }
  return "Syntax error";
}

const AFTER_ALL_KEYS =
  "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns";
const AFTER_ALL_CHANNELS =
  "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels";

function withItem(items: readonly string[], item: string): readonly string[] {
  return items.includes(item) ? items : [...items, item];
}

const accessOf = (letters: string): string => [...new Set(letters.toUpperCase())].join("");

/** Reading and writing of the same keys are one item. */
function withKeys(items: readonly string[], access: string, glob: string): readonly string[] {
  const other = access === "R" ? "W" : "R";
  const rest = `~${glob}`;
  if (access.length === 1 && !items.some((item) => item === rest || item === `%${other}${rest}`)) {
    return withItem(items, `%${access}${rest}`);
  }
  if (glob === "*") return [rest];
  const at = items.findIndex((item) => item.replace(/^%[RW]/, "") === rest);
  return at < 0 ? [...items, rest] : items.with(at, rest);
}

/** The last rule about a command counts, so earlier ones about the same command are removed. */
function withCommand(commands: readonly string[], sign: string, name: string): readonly string[] {
  const others = commands.filter(
    (rule, at) => at === 0 || (rule.slice(1) !== name && !rule.slice(1).startsWith(`${name}|`)),
  );
  const isKnown = others.length === 1 && others[0] === `${sign}@all`;
  return isKnown ? others : [...others, `${sign}${name}`];
}
