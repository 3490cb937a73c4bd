/**
 * The settings of CONFIG. Programs and tools read and change them as if the node was a Redis server. Five can
 * be changed, and have their effect. Those in `IGNORED_SETTINGS` keep what was set until the node stops.
 * Those in `FIXED_SETTINGS` can't be changed.
 */

import { SIZE_UNITS } from "../../../lib/size-units.ts";
import type { CommandContext } from "../context.ts";
import { FIXED_SETTINGS } from "./fixed-settings.ts";
import { ALIASES, type Form, IGNORED_SETTINGS, YES_NO } from "./ignored-settings.ts";

interface Setting {
  readonly form: Form;
  readonly value: string;
}

export class RedisSettings {
  /** Commands that take at least as many microseconds are kept for SLOWLOG; negative: none. */
  slowerThanUs = 10_000;
  /** The maximum number of commands that SLOWLOG keeps. */
  slowCommandsMax = 128;
  /** Commands that take at least as many milliseconds are events of LATENCY; 0: none. */
  latencyThresholdMs = 0;
  /** The kinds of keyspace notifications that clients of this node get, as in Redis. */
  keyEvents = "AKE";
  /** Whether CONFIG SET has given `keyEvents` its value. */
  areKeyEventsSet = false;
  /** The maximum number of keys that CLIENT TRACKING remembers; 0: any number. */
  trackedKeysMax = 1_000_000;
  readonly #ignored = new Map<string, Setting>(
    IGNORED_SETTINGS.map(([name, form, value]) => [name, { form, value }]),
  );

  /** Sorted, and with the older names. */
  get names(): readonly string[] {
    return [...this.#changeable().keys(), ...FIXED_SETTINGS.keys(), ...Object.keys(ALIASES)].sort();
  }

  /** Returns the values of some `names`, without those that have none. */
  values(context: CommandContext, names: readonly string[]): readonly (readonly [string, string])[] {
    const changeable = this.#changeable();
    return names.flatMap((name) => {
      const value =
        changeable.get(newName(name))?.value ?? FIXED_SETTINGS.get(newName(name))!.valueIn(context);
      return value === undefined ? [] : [[name, String(value)] as const];
    });
  }

  /**
   * Changes settings, all or none. Returns the error if one of them can't be changed so. `quote` shows the
   * unknown name of a change.
   */
  change(
    context: CommandContext,
    changes: readonly (readonly [name: string, value: string])[],
    quote: (index: number) => string,
  ): string | undefined {
    const changeable = this.#changeable();
    const values = new Map<string, string>();
    for (const [index, [name, wanted]] of changes.entries()) {
      const setting = changeable.get(newName(name)) ?? FIXED_SETTINGS.get(newName(name));
      if (setting === undefined)
        return `ERR Unknown option or number of arguments for CONFIG SET - '${quote(index)}'`;
      const value = storedForm(setting.form, wanted);
      const fault = values.has(newName(name))
        ? "duplicate parameter"
        : typeof value === "object"
          ? value.fault
          : refusalOf(context, newName(name), value);
      if (fault !== undefined) {
        return `ERR CONFIG SET failed (possibly related to argument '${name}') - ${fault}`;
      }
      values.set(newName(name), value as string);
    }
    for (const [name, value] of values) this.#set(name, value);
    return undefined;
  }

  /** `letters` must be a result of `eventsIn`. */
  setKeyEvents(letters: string): void {
    this.keyEvents = letters;
    this.areKeyEventsSet = true;
  }

  #set(name: string, value: string): void {
    const setting = this.#ignored.get(name);
    if (setting !== undefined) this.#ignored.set(name, { ...setting, value });
    else if (name === "slowlog-log-slower-than") this.slowerThanUs = Number(value);
    else if (name === "slowlog-max-len") this.slowCommandsMax = Number(value);
    else if (name === "latency-monitor-threshold") this.latencyThresholdMs = Number(value);
    else if (name === "tracking-table-max-keys") this.trackedKeysMax = Number(value);
    else if (name === "notify-keyspace-events") this.setKeyEvents(value);
  }

  #changeable(): ReadonlyMap<string, Setting> {
    const integer = (value: number): Setting => ({ form: "integer", value: String(value) });
    return new Map([
      ...this.#ignored,
      ["latency-monitor-threshold", integer(this.latencyThresholdMs)],
      // Redis does not show `n` beside `A`, although it applies.
      ["notify-keyspace-events", { form: "events", value: this.keyEvents.replace("An", "A") }],
      ["slowlog-log-slower-than", integer(this.slowerThanUs)],
      ["slowlog-max-len", integer(this.slowCommandsMax)],
      ["tracking-table-max-keys", { form: "count", value: String(this.trackedKeysMax) }],
    ]);
  }
}

function newName(name: string): string {
  return Object.hasOwn(ALIASES, name) ? ALIASES[name]! : name;
}

/** Why a fixed setting cannot have `value`. `undefined`: the value is true, or the setting is not fixed. */
function refusalOf(context: CommandContext, name: string, value: string): string | undefined {
  const setting = FIXED_SETTINGS.get(name);
  if (setting === undefined) return undefined;
  const actual = setting.valueIn(context);
  const isTrue = setting.isMinimum ? Number(value) <= Number(actual) : value === actual?.toString();
  return isTrue ? undefined : setting.refusal;
}

/** How a setting of this form stores `wanted`, or why it does not accept it. */
function storedForm(form: Form, wanted: string): string | { readonly fault: string } {
  if (form === "text") return wanted;
  if (form === "integer" || form === "count") {
    const number = /^-?\d{1,19}$/.test(wanted) ? BigInt(wanted) : undefined;
    if (number === undefined) return { fault: "argument couldn't be parsed into an integer" };
    const isInRange = form === "integer" || number >= 0n;
    return isInRange
      ? String(number)
      : { fault: "argument must be between 0 and 9223372036854775807 inclusive" };
  }
  if (form === "events") return eventsIn(wanted);
  if (form === "memory") return bytesOf(wanted) ?? { fault: "argument must be a memory value" };
  const word = wanted.toLowerCase();
  if (form.includes(word)) return word;
  if (form === YES_NO) return { fault: "argument must be 'yes' or 'no'" };
  return { fault: `argument(s) must be one of the following: ${form.join(", ")}` };
}

/** The letters in the order of Redis. `A` stands for all kinds but `m` and `n`. */
function eventsIn(letters: string): string | { readonly fault: string } {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(letters)) {
    return { fault: "Invalid event class character. Use 'Ag$lshzxeKEtmdn'." };
  }
  const has = (letter: string): boolean => letters.includes(letter);
  const kinds = [..."g$lshzxetd"];
  const found = has("A") || kinds.every(has) ? ["A"] : kinds.filter(has);
  return [...found, ...[..."nKEm"].filter(has)].join("");
}

/** The bytes that a size like `100mb` stands for. */
function bytesOf(size: string): string | undefined {
  const [, number, unit] = /^(\d{1,12})([a-z]*)$/i.exec(size) ?? [];
  const factor = SIZE_UNITS[unit?.toLowerCase() ?? "none"];
  return factor === undefined ? undefined : String(Number(number) * factor);
}
