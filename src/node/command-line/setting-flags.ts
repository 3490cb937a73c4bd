/** The table of settings as flags of a command, environment variables and keys of a configuration file. */
import { Command } from "commander";
import {
  NODE_SETTINGS,
  type SettingKey,
  type SettingTexts,
  type SettingValue,
} from "../../settings/node-settings.ts";
import {
  faultOfRedisReads,
  type GivenSettings,
  PLAIN_KEYS,
  withDefaults,
} from "../../settings/plain-settings.ts";
import { flagOf, type Setting, SettingError } from "../../settings/setting.ts";
import {
  completeTimings,
  faultOfTimings,
  TIMING_SETTINGS,
  type TimingOptions,
} from "../../settings/timings.ts";
import { Stop } from "./command-line.ts";
import { readSettingsFile } from "./settings-file.ts";
import { readSettingsVariables, type Variables, variableOf } from "./settings-variables.ts";

/** Adds a flag for each of these settings. */
export function addSettingFlags(command: Command, keys: readonly SettingKey[] = allSettings()): Command {
  for (const key of keys) {
    const row: Setting<unknown> = NODE_SETTINGS[key];
    const { help, isRepeatable, negationHelp, placeholder } = row;
    if (placeholder === undefined) {
      command.option(`--${flagOf(key)}`, help);
      if (negationHelp !== undefined) command.option(`--no-${flagOf(key)}`, negationHelp);
      continue;
    }
    const flag = `--${flagOf(key)} <${placeholder}>`;
    const byDefault = row.defaultText ?? row.default;
    const text = byDefault === undefined ? help : `${help} (default: ${byDefault})`;
    if (isRepeatable === true) {
      command.option(flag, text, (value: string, earlier?: string) =>
        earlier === undefined ? value : `${earlier},${value}`,
      );
    } else command.option(flag, text);
  }
  return command;
}

export function allSettings(): readonly SettingKey[] {
  return Object.keys(NODE_SETTINGS) as SettingKey[];
}

/** The settings of a node. A flag overrides a variable, and a variable overrides the configuration file. */
export class Settings {
  readonly #flags: SettingTexts;
  readonly #variables: SettingTexts;
  readonly #path: string | undefined;
  readonly #file: SettingTexts;

  /** Throws `Stop` if the file at `path` can't be read, or a key or a variable is unknown. */
  constructor(flags: SettingTexts, path?: string, variables: Variables = {}) {
    this.#flags = flags;
    const command = addSettingFlags(new Command()).option("--config <file>");
    const options = readSettingsVariables<SettingTexts & { config?: string }>(variables, command);
    this.#variables = options;
    this.#path = path ?? options.config;
    this.#file =
      this.#path === undefined
        ? {}
        : readSettingsFile<SettingTexts>(this.#path, addSettingFlags(new Command()));
  }

  /** `undefined`: not set. Throws `Stop` for an invalid value. */
  get<Key extends SettingKey>(key: Key): SettingValue<Key> | undefined {
    const text = this.textOf(key);
    if (text === undefined) return undefined;
    try {
      // The value of a switch is a boolean.
      return NODE_SETTINGS[key].parse(String(text)) as SettingValue<Key>;
    } catch (error) {
      if (error instanceof SettingError) throw new Stop(`${this.nameOf(key)} ${error.message}`);
      throw error;
    }
  }

  /** The text that is set, without parsing it. */
  textOf(key: SettingKey): string | undefined {
    return this.#flags[key] ?? this.#variables[key] ?? this.#file[key];
  }

  /** The value that is set, or the default of the table. */
  getOrDefault<Key extends SettingKey>(key: Key): SettingValue<Key> {
    return this.get(key) ?? (NODE_SETTINGS[key].default as SettingValue<Key>);
  }

  /** What messages call the setting: `--port`, `FLOTILLA_NODE_PORT` or `port in node.toml`. */
  nameOf(key: SettingKey): string {
    const flag = flagOf(key);
    if (this.#flags[key] !== undefined) return `--${flag}`;
    if (this.#variables[key] !== undefined) return variableOf(flag);
    return this.#file[key] === undefined ? `--${flag}` : `${flag} in ${this.#path}`;
  }

  /** Replaces the flags in a message by the variables that set them. */
  withVariableNames(message: string): string {
    return message.replace(/--([a-z-]+)/g, (text, flag: string) => {
      const key = allSettings().find((each) => flagOf(each) === flag);
      return key === undefined || this.#variables[key] === undefined ? text : this.nameOf(key);
    });
  }

  /** The plain settings that are set. Throws `Stop` if one is invalid, or if two contradict each other. */
  plain(): GivenSettings {
    const given: GivenSettings = Object.fromEntries(PLAIN_KEYS.map((key) => [key, this.get(key)]));
    const { groups, shards, redirect, reportStandalone } = withDefaults(given);
    if (typeof groups === "number" && groups > shards) {
      throw new Stop(
        `${this.nameOf("groups")} must not exceed the number of shards (${shards}), found ${groups}`,
      );
    }
    if (reportStandalone && redirect === "moved") {
      throw new Stop(
        "--report-standalone and --redirect moved exclude each other: only cluster clients follow MOVED",
      );
    }
    return given;
  }

  /**
   * The timings that are set. A CPU limit that is set to its default is not the same as none. Throws `Stop`
   * if the timings contradict each other.
   */
  timings(): Partial<TimingOptions> {
    const keys = Object.keys(TIMING_SETTINGS) as (keyof TimingOptions)[];
    const given = Object.fromEntries(
      keys.filter((key) => this.textOf(key) !== undefined).map((key) => [key, this.get(key)]),
    );
    const timings = completeTimings(given);
    const fault = faultOfTimings(timings) ?? faultOfRedisReads(this.plain(), timings.leaseDriftPercent);
    if (fault !== undefined) throw new Stop(fault);
    return given;
  }
}
