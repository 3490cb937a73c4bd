/** Reads and changes settings by the names and in the forms of Redis. */

import { utf8 } from "../../../lib/bytes.ts";
import { SIZE_UNITS } from "../../../lib/size-units.ts";
import type { CommandContext } from "../context.ts";
import { FIXED_SETTINGS } from "./fixed-settings.ts";
import { ALIASES, type Form, YES_NO } from "./ignored-settings.ts";
import { CHANGEABLE_NAMES } from "./settings.ts";

type NamedValues = readonly (readonly [name: string, value: string])[];

/** The names of all settings, sorted, and with the older names. Each also has its bytes. */
export const SETTING_NAMES: ReadonlyMap<string, Uint8Array> = new Map(
  [...CHANGEABLE_NAMES, ...FIXED_SETTINGS.keys(), ...Object.keys(ALIASES)]
    .sort()
    .map((name) => [name, utf8(name)]),
);

/** Omits the settings that have no value. */
export function settingValues(context: CommandContext, names: readonly string[]): NamedValues {
  const { settings } = context.server;
  return names.flatMap((name) => {
    const value = settings.get(newName(name))?.value ?? FIXED_SETTINGS.get(newName(name))!.valueIn(context);
    return value === undefined ? [] : [[name, String(value)] as const];
  });
}

/**
 * Changes settings, all or none. Returns the error if one of them can't be changed so. `quote` shows the
 * unknown name of a change.
 */
export function changeSettings(
  context: CommandContext,
  changes: NamedValues,
  quote: (index: number) => string,
): string | undefined {
  const { settings } = context.server;
  const values = new Map<string, string>();
  for (const [index, [given, wanted]] of changes.entries()) {
    const name = newName(given);
    const setting = settings.get(name) ?? FIXED_SETTINGS.get(name);
    if (setting === undefined)
      return `ERR Unknown option or number of arguments for CONFIG SET - '${quote(index)}'`;
    const value = storedForm(setting.form, wanted);
    const fault = values.has(name)
      ? "duplicate parameter"
      : typeof value === "object"
        ? value.fault
        : refusalOf(context, name, value);
    if (fault !== undefined)
      return `ERR CONFIG SET failed (possibly related to argument '${given}') - ${fault}`;
    values.set(name, value as string);
  }
  for (const [name, value] of values) settings.set(name, value);
  return undefined;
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
