/** Generates `docs/reference/settings.md` from the rows in `src/settings/`. */
import { variableOf } from "../../src/node/command-line/settings-variables.ts";
import { ADDRESS_SETTINGS } from "../../src/settings/address-settings.ts";
import { MEMBERSHIP_SETTINGS } from "../../src/settings/membership-settings.ts";
import { NODE_SETTINGS } from "../../src/settings/node-settings.ts";
import {
  LOG_SETTINGS,
  NEW_CLUSTER_SETTINGS,
  REDIS_SETTINGS,
  STORAGE_SETTINGS,
} from "../../src/settings/plain-settings.ts";
import { SECURITY_SETTINGS } from "../../src/settings/security-settings.ts";
import { flagOf, type Setting } from "../../src/settings/setting.ts";
import { MULTIPLES_OF_TICK, TIMING_RULES, TIMING_SETTINGS } from "../../src/settings/timings.ts";
import { helpText, sentence } from "./help-text.ts";
import { anchor, blocks, code, list, table } from "./markdown.ts";

interface Section {
  readonly heading: string;
  readonly introduction?: string;
  readonly rows: Readonly<Record<string, Setting<unknown>>>;
}

const SECTIONS: readonly Section[] = [
  { heading: "Identity and membership", rows: MEMBERSHIP_SETTINGS },
  { heading: "Addresses and ports", rows: ADDRESS_SETTINGS },
  {
    heading: "Security",
    introduction: "[Security](../security.md) explains how to create certificates and users.",
    rows: SECURITY_SETTINGS,
  },
  {
    heading: "Settings of a new cluster",
    introduction:
      "These settings belong to the whole cluster, which records them when it is created. Give the same values to all initial nodes, because nodes with different values refuse each other. " +
      "A node that joins later gets the values from the cluster.",
    rows: NEW_CLUSTER_SETTINGS,
  },
  { heading: "Redis clients", rows: REDIS_SETTINGS },
  { heading: "Storage", rows: STORAGE_SETTINGS },
  { heading: "Logging", rows: LOG_SETTINGS },
  {
    heading: "Timings",
    introduction:
      "For slow machines or a slow network, raise only `--election-timeout-ms`: the timings that depend on it follow, unless you set them. Some timings limit each other, as their ranges say. A node with timings that break such a rule does not start, and its message names the rule.",
    rows: TIMING_SETTINGS,
  },
];

const INTRODUCTION = `# Node settings

This page lists every setting of \`flotilla node\`. A _node_ is one Flotilla server. A cluster divides its keys into _shards_, and stores each shard on several nodes, as _replicas_.
A _Raft group_ serves a range of shards, and has one _leader_. The [glossary](../internals/glossary.md) explains further terms.

## How to set a value

You can set each value in three ways. A flag overrides an environment variable, and an environment variable overrides the settings file.

| way | example |
| --- | --- |
| flag | \`flotilla node --log-level debug\` |
| environment variable | \`${variableOf("log-level")}=debug\` |
| key in the settings file | \`log-level = "debug"\` |

- The settings file is in TOML, and its keys may have underscores instead of hyphens. Name the file with \`--config\` or with \`${variableOf("config")}\`.
- A _switch_ is a flag without a value, such as \`--require-auth\`. In a variable or in the file, give a switch the value \`true\` or \`false\`.
- Separate the items of a list with commas. In the file, you can also write a list as an array.
- An empty variable counts as not set.
- An invalid value or a misspelled name stops the node with exit code 2.
- \`flotilla node\` reads no \`.env\` file, and \`flotilla start\` refuses the variables on this page.

## How to change a value

A node reads its settings only when it starts. In a [rolling restart](../deployment.md#rolling-restarts), you restart one node at a time while the cluster keeps serving.
Each entry below says whether a rolling restart can change the setting.

A node _remembers_ some settings: it stores them in its data directory, and uses them whenever you omit them. A new address, label or path replaces the stored one. You must repeat all other settings at every start.`;

export function settingsPage(): string {
  const listed = SECTIONS.flatMap(({ rows }) => Object.keys(rows));
  const missing = Object.keys(NODE_SETTINGS).filter((key) => !listed.includes(key));
  if (missing.length > 0) throw new Error(`no section of the reference lists ${missing.join(", ")}`);
  return blocks(
    INTRODUCTION,
    "## All settings",
    table(
      ["setting", "default", "can a rolling restart change it?", "remembered"],
      SECTIONS.flatMap(({ rows }) => Object.entries(rows)).map(([key, row]) => [
        linkTo(key),
        defaultOf(row),
        row.rollingRestart.split(".")[0]!.toLowerCase(),
        row.isRemembered === true ? "yes" : "no",
      ]),
    ),
    ...SECTIONS.map(({ heading, introduction, rows }) =>
      blocks(`## ${heading}`, introduction, ...Object.entries(rows).map(([key, row]) => entryOf(key, row))),
    ),
  );
}

function entryOf(key: string, row: Setting<unknown>): string {
  const flag = flagOf(key);
  const usage = row.placeholder === undefined ? `--${flag}` : `--${flag} <${row.placeholder}>`;
  return blocks(
    `### ${flag}`,
    sentence(row.help),
    row.details,
    row.negationHelp === undefined
      ? undefined
      : `Pass ${code(`--no-${flag}`)} to ${helpText(row.negationHelp)}.`,
    list([
      `**Flag:** ${code(usage)}${row.isRepeatable === true ? " (can be repeated)" : ""}`,
      `**Variable:** ${code(variableOf(flag))}`,
      `**Key in the file:** ${code(flag)}`,
      `**Default:** ${defaultOf(row)}`,
      `**Remembered:** ${row.isRemembered === true ? "yes" : "no"}`,
      `**Range:** ${[`${helpText(row.range)}.`, ...rulesOf(key)].join(" ")}`,
      `**Cost:** ${row.cost}`,
      `**Rolling restart:** ${row.rollingRestart}`,
    ]),
  );
}

function defaultOf(row: Setting<unknown>): string {
  if (row.defaultText !== undefined) return helpText(row.defaultText);
  return row.default === undefined ? "not set" : code(String(row.default));
}

const linkTo = (key: string): string => `[${code(`--${flagOf(key)}`)}](#${anchor(flagOf(key))})`;

/** How other timings limit this one. */
function rulesOf(key: string): string[] {
  const rules = TIMING_RULES.filter(({ longer }) => longer === key).map(
    ({ times, shorter }) =>
      `The value must be at least ${times === 1 ? "" : `${times} times `}${linkTo(shorter)}.`,
  );
  const isInTicks = MULTIPLES_OF_TICK.some((each) => each === key);
  return isInTicks ? [`The value must be a multiple of ${linkTo("tickMs")}.`, ...rules] : rules;
}
