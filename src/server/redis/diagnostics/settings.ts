/**
 * The settings that CONFIG SET can change. Five have their effect. Those in `IGNORED_SETTINGS` only keep
 * their value until the node stops.
 */

import { type Form, IGNORED_SETTINGS } from "./ignored-settings.ts";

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

  /** `letters` must be in the order of Redis. */
  setKeyEvents(letters: string): void {
    this.keyEvents = letters;
    this.areKeyEventsSet = true;
  }

  /** `value` must have the form of the setting. */
  set(name: string, value: string): void {
    const setting = this.#ignored.get(name);
    if (setting !== undefined) this.#ignored.set(name, { ...setting, value });
    else if (name === "slowlog-log-slower-than") this.slowerThanUs = Number(value);
    else if (name === "slowlog-max-len") this.slowCommandsMax = Number(value);
    else if (name === "latency-monitor-threshold") this.latencyThresholdMs = Number(value);
    else if (name === "tracking-table-max-keys") this.trackedKeysMax = Number(value);
    else if (name === "notify-keyspace-events") this.setKeyEvents(value);
  }

  get(name: string): Setting | undefined {
    return this.#ignored.get(name) ?? EFFECTIVE.get(name)?.(this);
  }
}

const integer = (value: number): Setting => ({ form: "integer", value: String(value) });

const EFFECTIVE = new Map<string, (settings: RedisSettings) => Setting>([
  ["latency-monitor-threshold", ({ latencyThresholdMs }) => integer(latencyThresholdMs)],
  // Redis does not show `n` beside `A`, although it applies.
  ["notify-keyspace-events", ({ keyEvents }) => ({ form: "events", value: keyEvents.replace("An", "A") })],
  ["slowlog-log-slower-than", ({ slowerThanUs }) => integer(slowerThanUs)],
  ["slowlog-max-len", ({ slowCommandsMax }) => integer(slowCommandsMax)],
  ["tracking-table-max-keys", ({ trackedKeysMax }) => ({ form: "count", value: String(trackedKeysMax) })],
]);

export const CHANGEABLE_NAMES: readonly string[] = [
  ...IGNORED_SETTINGS.map(([name]) => name),
  ...EFFECTIVE.keys(),
];
