/**
 * Every setting of a node, by subject. A row (`setting.ts`) gives the setting its flag, its variable, its key
 * in a settings file, its help and its entry in the reference.
 *
 * Most new settings need only a row in `plain-settings.ts` or `timings.ts`, and the code that uses the value.
 * The settings of membership, addresses and security depend on each other and on the data directory, so
 * `node/command-line/node-arguments.ts` combines them into properties of `NodeConfig`.
 */
import { ADDRESS_SETTINGS } from "./address-settings.ts";
import { MEMBERSHIP_SETTINGS } from "./membership-settings.ts";
import { PLAIN_SETTINGS } from "./plain-settings.ts";
import { SECURITY_SETTINGS } from "./security-settings.ts";
import { TIMING_SETTINGS } from "./timings.ts";

export const NODE_SETTINGS = {
  ...MEMBERSHIP_SETTINGS,
  ...ADDRESS_SETTINGS,
  ...SECURITY_SETTINGS,
  ...PLAIN_SETTINGS,
  ...TIMING_SETTINGS,
};

export type SettingKey = keyof typeof NODE_SETTINGS;
export type SettingValue<Key extends SettingKey> = ReturnType<(typeof NODE_SETTINGS)[Key]["parse"]>;
/** The text of each setting that was set. */
export type SettingTexts = { readonly [Key in SettingKey]?: string };
