/** CONFIG: the settings of the node. */

import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { globMatches } from "../../../lib/glob.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../../../redis/errors.ts";
import { refusedWith } from "../../../redis/refusal.ts";
import { quotedArgument } from "../../../redis/without-secrets.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { changeSettings, SETTING_NAMES, settingValues } from "./config-values.ts";

export const CONFIG_COMMAND: CommandRow = {
  name: "config",
  arity: -2,
  flags: [],
  summary: "Commands about settings.",
  subcommands: [
    {
      name: "get",
      arity: -3,
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Returns the settings whose names match a pattern.",
      differences: [
        "If the connection's database has a size limit, `maxmemory` and `maxmemory-policy` report that " +
          "limit.",
        "The reply lacks `loglevel`. It lacks `requirepass` if the user `default` has a password.",
        "Valkey's setting `availability-zone` reports the node's label `zone`.",
      ],
      syntax: "pattern:pattern ...",
      run: get,
    },
    {
      name: "set",
      arity: -4,
      flags: ["admin", "noscript", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Changes settings of this node until it stops.",
      differences: [
        "Five settings can be changed: `slowlog-log-slower-than`, `slowlog-max-len`, " +
          "`latency-monitor-threshold`, `notify-keyspace-events` and `tracking-table-max-keys`.",
        "A change applies to the node that you are connected to, until that node stops. Only " +
          "`notify-keyspace-events` applies to all nodes, unless they run with `--redirect moved`.",
        "Settings that only tune the internals of Redis, such as `hz` and `hash-max-listpack-entries`, " +
          "accept any value.",
        "Any other setting, such as `maxmemory`, `appendonly` or `timeout`, accepts only a value that is " +
          "already true. The error names the alternative, for example a [size limit](../caches.md).",
      ],
      syntax: "(parameter value) ...",
      run: set,
    },
    {
      name: "resetstat",
      arity: 2,
      flags: ["admin", "noscript", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Sets the counts of commands to 0.",
      run: (context, _args, position) => {
        context.server.times.resetCounts();
        context.simple(position, "OK");
      },
    },
    {
      name: "rewrite",
      arity: 2,
      flags: ["admin", "noscript", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      ...refusedWith("ERR The server is running without a config file", "changed settings are not stored"),
      differences: [
        "A node takes its settings from its flags, environment variables and configuration file.",
      ],
    },
  ],
};

function get(context: CommandContext, args: Arguments, position: number): void {
  const patterns = Array.from(new Set(args.slice(2).map((pattern) => fromUtf8(pattern).toLowerCase())), utf8);
  const { work } = context.server;
  const names: string[] = [];
  for (const [name, bytes] of SETTING_NAMES)
    if (patterns.some((pattern) => globMatches(pattern, bytes, work))) names.push(name);
  const found = settingValues(context, names);
  const writer = context.begin(position);
  writer.mapHeader(found.length);
  for (const [name, value] of found) {
    writer.text(name);
    writer.text(value);
  }
  context.end(position);
}

function set(context: CommandContext, args: Arguments, position: number): void {
  if (args.length % 2 !== 0) throw new CommandError(SYNTAX_ERROR);
  const words = args.slice(2).map(fromUtf8);
  const changes = words.flatMap((word, i) =>
    i % 2 === 0 ? [[word.toLowerCase(), words[i + 1]!] as const] : [],
  );
  const { access, sharing, tracking } = context.server;
  const refusal = changeSettings(context, changes, (index) =>
    quotedArgument(args, 2 + 2 * index).toLowerCase(),
  );
  // Any refused value or unknown name may be a password, as in `CONFIG SET requirepass two words`.
  const redacted = changes.map(
    ([name]) => [SETTING_NAMES.has(name) ? name : "(unknown)", "(redacted)"] as const,
  );
  access.audit.record({
    event: "configSet",
    user: context.identity.user,
    client: context.identity.client,
    details: Object.fromEntries(refusal === undefined ? changes : redacted),
    result: refusal?.replace(/ - '.*/s, "") ?? "done",
  });
  tracking.evict();
  if (refusal !== undefined) context.error(position, refusal);
  else if (changes.some(([name]) => name === "notify-keyspace-events"))
    sharing.keyEventsChanged(() => context.simple(position, "OK"));
  else context.simple(position, "OK");
}
