/**
 * One setting of a node. The flag, the key in a configuration file, the help and the check follow from it.
 */
export interface Setting<Value> {
  /** What `--help` shows for the value: the `port` of `--port <port>`. */
  readonly placeholder: string;
  readonly help: string;
  /** The value where none is set. A default that depends on other settings is explained in `help` instead. */
  readonly default?: Value;
  /** The flag can be repeated; its values are joined by commas. */
  readonly isRepeatable?: boolean;
  /** The flag has no value: it turns something on. */
  readonly isSwitch?: boolean;
  /** The help of `--no-<flag>`, for a switch that the node remembers. */
  readonly negationHelp?: string;
  /** Reads the value. Throws `SettingError`. */
  readonly parse: (text: string) => Value;
}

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

export function numberFrom(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = wholeNumber(text);
    if (value !== undefined && value >= min && value <= max) return value;
    throw new SettingError(`must be a number from ${min} to ${max}, found "${text}"`);
  };
}

/** One of some words, in any letter case. */
export function oneOf<const Value extends string>(values: readonly Value[]): (text: string) => Value {
  return (text) => {
    const value = values.find((known) => known === text.toLowerCase());
    if (value !== undefined) return value;
    const expected = values.length === 2 ? values.join(" or ") : `one of ${values.join(", ")}`;
    throw new SettingError(`must be ${expected}, found "${text}"`);
  };
}
