/**
 * What a user may do, made ready for being asked for each command. The checks allocate nothing.
 */
import { compareBytes, equalBytes, fromUtf8, prefixEnd, startsWith, utf8 } from "../lib/bytes.ts";
import { globMatches, globPrefix } from "../lib/glob.ts";
import type { User } from "./user.ts";

/**
 * A command as rules name it: `get`, `config|set`. Subcommands stand beside the command that contains them.
 */
export interface NamedCommand {
  readonly name: string;
  readonly categories: readonly string[];
  /** Rules about this other command apply too. */
  readonly aliasOf?: string | undefined;
}

/** What a command does to a key. `some`: a user with any access to the key may do it. */
export type KeyUse = "read" | "write" | "both" | "some";

interface Pattern {
  readonly glob: Uint8Array;
  readonly canRead: boolean;
  readonly canWrite: boolean;
  /** The pattern matches exactly the keys that begin with this. */
  readonly prefix: Uint8Array | undefined;
}

/**
 * By name: whether a command is always allowed, or the first arguments that it is allowed with, in lower
 * case.
 */
type AllowedCommands = ReadonlyMap<string, "always" | readonly string[]>;

const STAR = 0x2a;

export class Permissions {
  /** Everything is allowed. */
  readonly isUnlimited: boolean;
  readonly hasAllKeyspaces: boolean;
  readonly hasAllKeys: boolean;
  readonly #commands: AllowedCommands;
  readonly #keys: readonly Pattern[];
  readonly #channels: readonly Uint8Array[];
  readonly #hasAllChannels: boolean;
  readonly #keyspaces: readonly Uint8Array[];
  /** The name that `mayUseKeyspace` allowed last. A change of the user replaces this whole object. */
  #lastKeyspace: string | undefined;

  /** `known`: all commands. Rules about others, which a newer version has, have no effect. */
  constructor(user: User, known: readonly NamedCommand[]) {
    this.#commands = commandsOf(user.commands, known);
    this.#keys = user.keys.map(patternOf);
    const forAll = this.#keys.filter(({ prefix }) => prefix?.length === 0);
    this.hasAllKeys = forAll.some(({ canRead }) => canRead) && forAll.some(({ canWrite }) => canWrite);
    this.#channels = user.channels.map(utf8);
    this.#hasAllChannels = user.channels.includes("*");
    this.#keyspaces = user.keyspaces.map(utf8);
    this.hasAllKeyspaces = user.keyspaces.includes("*");
    this.isUnlimited =
      this.hasAllKeys &&
      this.#hasAllChannels &&
      this.hasAllKeyspaces &&
      known.every(({ name }) => this.mayRun(name));
  }

  mayRun(command: string, firstArgument?: Uint8Array): boolean {
    const allowed = this.#commands.get(command);
    if (allowed === "always") return true;
    return firstArgument !== undefined && allowed?.includes(fromUtf8(firstArgument).toLowerCase()) === true;
  }

  mayUseKey(key: Uint8Array, use: KeyUse): boolean {
    if (this.hasAllKeys) return true;
    let canRead = false;
    let canWrite = false;
    for (const pattern of this.#keys) {
      const { prefix } = pattern;
      if (prefix === undefined ? !globMatches(pattern.glob, key) : !startsWith(key, prefix)) continue;
      // Unlike in Redis, one pattern may allow reading and another one writing.
      canRead ||= pattern.canRead;
      canWrite ||= pattern.canWrite;
      if (isEnough(canRead, canWrite, use)) return true;
    }
    return false;
  }

  /** Whether the user may use every key from `start` on and before `end` (`undefined`: to the last one). */
  mayUseRange(start: Uint8Array, end: Uint8Array | undefined, use: KeyUse): boolean {
    if (this.hasAllKeys) return true;
    return this.#keys.some(
      ({ prefix, canRead, canWrite }) =>
        prefix !== undefined && isEnough(canRead, canWrite, use) && isWithin(prefix, start, end),
    );
  }

  /** A pattern to subscribe to must be among those of the user, letter for letter. */
  mayUseChannel(channel: Uint8Array, isPattern: boolean): boolean {
    if (this.#hasAllChannels) return true;
    return this.#channels.some((allowed) =>
      isPattern ? equalBytes(allowed, channel) : globMatches(allowed, channel),
    );
  }

  mayUseKeyspace(name: string): boolean {
    if (this.hasAllKeyspaces || name === this.#lastKeyspace) return true;
    const isAllowed = this.#keyspaces.some((allowed) => globMatches(allowed, utf8(name)));
    if (isAllowed) this.#lastKeyspace = name;
    return isAllowed;
  }
}

/**
 * The names that a rule stands for: those of a category, or of a command with its subcommands and aliases.
 */
export function commandsNamed(name: string, known: readonly NamedCommand[]): readonly string[] {
  const found = name.startsWith("@")
    ? known.filter(({ categories }) => name === "@all" || categories.includes(name.slice(1)))
    : known.filter(
        (command) => command.name === name || command.aliasOf === name || command.name.startsWith(`${name}|`),
      );
  return found.map((command) => command.name);
}

function commandsOf(rules: readonly string[], known: readonly NamedCommand[]): AllowedCommands {
  const allowed = new Map<string, "always" | readonly string[]>();
  for (const rule of rules) {
    const names = commandsNamed(rule.slice(1), known);
    for (const name of names) {
      if (rule.startsWith("+")) allowed.set(name, "always");
      else allowed.delete(name);
    }
    const [, command, argument] = /^\+(.+)\|(.+)$/.exec(rule) ?? [];
    if (names.length > 0 || command === undefined) continue;
    for (const { name, aliasOf } of known) {
      if (name !== command && aliasOf !== command) continue;
      const before = allowed.get(name) ?? [];
      if (before !== "always") allowed.set(name, [...before, argument!]);
    }
  }
  return allowed;
}

function patternOf(rule: string): Pattern {
  const at = rule.indexOf("~");
  const access = rule.slice(0, at);
  const glob = utf8(rule.slice(at + 1));
  const prefix = globPrefix(glob);
  const isPrefix = glob.length === prefix.length + 1 && glob.at(-1) === STAR;
  return {
    glob,
    canRead: access === "" || access.includes("R"),
    canWrite: access === "" || access.includes("W"),
    prefix: isPrefix ? prefix : undefined,
  };
}

function isEnough(canRead: boolean, canWrite: boolean, use: KeyUse): boolean {
  switch (use) {
    case "read":
      return canRead;
    case "write":
      return canWrite;
    case "both":
      return canRead && canWrite;
    case "some":
      return canRead || canWrite;
  }
}

/** Whether all keys from `start` on and before `end` begin with `prefix`. */
function isWithin(prefix: Uint8Array, start: Uint8Array, end: Uint8Array | undefined): boolean {
  if (!startsWith(start, prefix)) return false;
  if (end === undefined) return prefix.length === 0;
  const after = prefixEnd(prefix);
  return after === undefined || compareBytes(end, after) <= 0;
}
