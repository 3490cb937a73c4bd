/**
 * One setting of a node. Its flag, its environment variable, its key in a settings file, its help and its
 * entry in `docs/reference/settings.md` all follow from this row.
 */
export interface Setting<Value> extends Syntax<Value> {
  /** What the setting does, for `--help` and the reference. Begins in lower case, and has no final period. */
  readonly help: string;
  /** Further sentences in Markdown, for the reference only. */
  readonly details?: string;
  /** The value where none is set. */
  readonly default?: NoInfer<Value>;
  /**
   * Describes a default that depends on the machine or on other settings. The help shows it in place of
   * `default`.
   */
  readonly defaultText?: string;
  /** What a user gives up by setting, raising or lowering it: sentences in Markdown. */
  readonly cost: string;
  /** Whether a rolling restart can change the setting, followed by the conditions in Markdown. */
  readonly rollingRestart: `${"Yes" | "No" | "Only without leases"}.${string}`;
  /** The node stores the value in its data directory, and uses it at later starts. */
  readonly isRemembered?: boolean;
  /** The flag can be repeated; its values are joined by commas. */
  readonly isRepeatable?: boolean;
  /** The help of `--no-<flag>`, for a switch that the node remembers or that is on by default. */
  readonly negationHelp?: string;
}

/** The values that a setting accepts. */
export interface Syntax<Value> {
  /** What `--help` shows for the value: the `port` of `--port <port>`. A switch has none. */
  readonly placeholder: string | undefined;
  /** The valid values in words, such as `a number from 1 to 16`. */
  readonly range: string;
  /** Reads the value. Throws `SettingError`. */
  readonly parse: (text: string) => Value;
}

/** Checks the type of a row, and keeps in the type whether the row has a default. */
export function setting<Value>(
  row: Setting<Value> & { readonly default: NoInfer<Value> },
): Setting<Value> & { readonly default: Value };
export function setting<Value>(row: Setting<Value>): Setting<Value>;
export function setting<Value>(row: Setting<Value>): Setting<Value> {
  return row;
}

/** The usual answers for `rollingRestart`. */
export const MAY_DIFFER = "Yes. Nodes may have different values.";
export const SAME_ON_ALL_NODES =
  "Yes. When the rolling restart is complete, all nodes should have the same value.";

/** The usual answer for `cost`. */
export const NO_COST = "None.";

/**
 * A value that a setting can't have. `message` continues the name of the setting: `must be a number, found
 * "x"`.
 */
export class SettingError extends Error {
  override readonly name = "SettingError";
}

/**
 * The flag of a setting, without its dashes: `tickMs` is `tick-ms`. It is also the key in a configuration
 * file.
 */
export function flagOf(key: string): string {
  return key.replace(/[A-Z]/g, (capital) => `-${capital.toLowerCase()}`);
}

/** A number without sign, fraction or exponent; `undefined` for any other text. */
export function wholeNumber(text: string): number | undefined {
  return /^\d{1,10}$/.test(text) ? Number(text) : undefined;
}

/** A syntax whose error message names its range. `read` returns `undefined` for an invalid text. */
export function syntax<Value>(
  placeholder: string,
  range: string,
  read: (text: string) => Value | undefined,
): Syntax<Value> {
  const parse = (text: string): Value => {
    const value = read(text);
    if (value !== undefined) return value;
    throw new SettingError(`must be ${range}, found "${text}"`);
  };
  return { placeholder, range, parse };
}

export function numberFrom(min: number, max: number, placeholder = "number"): Syntax<number> {
  return syntax(placeholder, `a number from ${min} to ${max}`, (text) => {
    const value = wholeNumber(text);
    return value !== undefined && value >= min && value <= max ? value : undefined;
  });
}

/** One of some words, in any letter case. */
export function oneOf<const Value extends string>(
  values: readonly Value[],
  placeholder = "mode",
): Syntax<Value> {
  const range = values.length === 2 ? values.join(" or ") : `one of ${values.join(", ")}`;
  return syntax(placeholder, range, (text) => values.find((known) => known === text.toLowerCase()));
}

export function pathOf(kind: "file" | "directory"): Syntax<string> {
  const parse = (text: string): string => {
    if (text !== "") return text;
    throw new SettingError(`must name a ${kind}`);
  };
  return { placeholder: kind, range: `the path of a ${kind}`, parse };
}

/** A flag without a value, which turns something on. */
export const SWITCH: Syntax<boolean> & { readonly default: boolean } = {
  placeholder: undefined,
  range: "true or false",
  default: false,
  parse: (text) => text === "true",
};
