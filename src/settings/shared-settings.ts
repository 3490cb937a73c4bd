/** The settings that all nodes of a cluster should agree on. `flotilla doctor` compares them. */
import { NODE_SETTINGS, type SettingKey } from "./node-settings.ts";
import type { PlainSettings } from "./plain-settings.ts";
import { flagOf, SAME_ON_ALL_NODES } from "./setting.ts";
import { ONLY_WITHOUT_LEASES, type TimingOptions } from "./timings.ts";

const SHARED: readonly string[] = [SAME_ON_ALL_NODES, ONLY_WITHOUT_LEASES];

/** The values in effect as texts, by their flags without the dashes. */
export function sharedSettings(values: PlainSettings & TimingOptions): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(values)
      .filter(([key]) => SHARED.includes(NODE_SETTINGS[key as SettingKey].rollingRestart))
      .map(([key, value]) => [flagOf(key), String(value)]),
  );
}
