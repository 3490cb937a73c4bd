/**
 * The settings of CONFIG. Programs and tools read and change them as if the node was a Redis server. Those in
 * `IGNORED_SETTINGS` keep what was set until the node stops. Those that depend on how the node was started
 * can't be changed.
 */

import type { StepLimits } from "../../../../protocol/step-limits.ts";
import type { Log } from "../../../env/env.ts";
import { SIZE_UNITS } from "../../../lib/size-units.ts";
import type { ServerLimits } from "../../../net/limits.ts";
import type { NodeInfo } from "../../node-info.ts";
import type { RedirectMode } from "../cluster/cluster-map.ts";
import { DATABASES } from "../databases/databases.ts";
import { ALIASES, type Form, IGNORED_SETTINGS, YES_NO } from "./ignored-settings.ts";

interface Setting {
  readonly form: Form;
  value: string;
  readonly isFixed?: true;
  /** The log has said that the setting has no effect. */
  hasWarned?: true;
}

export interface SettingsDependencies {
  readonly stepLimits: () => StepLimits;
  readonly info: Pick<NodeInfo, "zone">;
  readonly limits: ServerLimits;
  readonly log: Pick<Log, "warn">;
  readonly port: number;
  readonly redirect: RedirectMode;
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
  readonly #server: SettingsDependencies;
  readonly #free = new Map<string, Setting>(
    IGNORED_SETTINGS.map(([name, form, value]) => [name, { form, value }]),
  );

  constructor(server: SettingsDependencies) {
    this.#server = server;
    for (const [alias, name] of Object.entries(ALIASES)) this.#free.set(alias, this.#free.get(name)!);
  }

  get hasMaxmemory(): boolean {
    return this.#free.get("maxmemory")!.value !== "0";
  }

  /** Names and values, sorted by name. */
  all(): readonly (readonly [name: string, value: string])[] {
    return [...this.#settings()]
      .map(([name, { value }]) => [name, value] as const)
      .sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /**
   * Changes settings, all or none. Returns the error if one of them can't be changed so. `quote` shows the
   * unknown name of a change.
   */
  change(
    changes: readonly (readonly [name: string, value: string])[],
    quote: (index: number) => string,
  ): string | undefined {
    const settings = this.#settings();
    const values = new Map<string, string>();
    for (const [index, [name, wanted]] of changes.entries()) {
      const setting = settings.get(name);
      if (setting === undefined)
        return `ERR Unknown option or number of arguments for CONFIG SET - '${quote(index)}'`;
      const value = storedForm(setting, wanted);
      const fault = values.has(name)
        ? "duplicate parameter"
        : typeof value === "object"
          ? value.fault
          : undefined;
      if (fault !== undefined) {
        return `ERR CONFIG SET failed (possibly related to argument '${name}') - ${fault}`;
      }
      values.set(name, value as string);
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
    const setting = this.#free.get(name);
    if (setting !== undefined) this.#setIgnored(name, setting, value);
    else if (name === "slowlog-log-slower-than") this.slowerThanUs = Number(value);
    else if (name === "slowlog-max-len") this.slowCommandsMax = Number(value);
    else if (name === "latency-monitor-threshold") this.latencyThresholdMs = Number(value);
    else if (name === "tracking-table-max-keys") this.trackedKeysMax = Number(value);
    else if (name === "notify-keyspace-events") this.setKeyEvents(value);
  }

  /**
   * A program that changes such a setting may rely on its effect, but an error would break the many that do
   * not.
   */
  #setIgnored(name: string, setting: Setting, value: string): void {
    if (value !== setting.value && !setting.hasWarned) {
      setting.hasWarned = true;
      const reason = name.startsWith("maxmemory")
        ? "to limit a cache, run flotilla keyspace change <database> --max-size <size> --when-full evict"
        : "it is accepted only for compatibility with Redis";
      this.#server.log.warn(`CONFIG SET ${name} has no effect: ${reason}`);
    }
    setting.value = value;
  }

  #settings(): ReadonlyMap<string, Setting> {
    const { stepLimits, info, limits, port, redirect } = this.#server;
    const fixed = (value: string | number): Setting => ({
      form: "text",
      value: String(value),
      isFixed: true,
    });
    const integer = (value: number): Setting => ({ form: "integer", value: String(value) });
    return new Map([
      ...this.#free,
      ["availability-zone", fixed(info.zone ?? "")],
      ["cluster-enabled", fixed(redirect === "moved" ? "yes" : "no")],
      ["databases", fixed(DATABASES)],
      ["latency-monitor-threshold", integer(this.latencyThresholdMs)],
      ["maxclients", fixed(limits.connectionsMax)],
      // Redis does not show `n` beside `A`, although it applies.
      ["notify-keyspace-events", { form: "events", value: this.keyEvents.replace("An", "A") }],
      ["port", fixed(port)],
      ["proto-max-bulk-len", fixed(stepLimits().bulkBytesMax)],
      ["requirepass", fixed("")],
      ["slowlog-log-slower-than", integer(this.slowerThanUs)],
      ["slowlog-max-len", integer(this.slowCommandsMax)],
      ["tracking-table-max-keys", { form: "count", value: String(this.trackedKeysMax) }],
    ]);
  }
}

/** How the setting stores `wanted`, or why it does not accept it. */
function storedForm({ form, value, isFixed }: Setting, wanted: string): string | { readonly fault: string } {
  if (isFixed) return wanted === value ? value : { fault: "can't set immutable config" };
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
