/** The subcommands of CLIENT for client-side caching. */

import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import { USE } from "../../../memory/uses.ts";
import { type Arguments, optionName, parseCount, shownText } from "../../../redis/arguments.ts";
import { CommandError, NOT_AN_INTEGER, OUT_OF_MEMORY, SYNTAX_ERROR } from "../../../redis/errors.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { CHANNEL, checkReceiver } from "./invalidation-sender.ts";
import type { Tracker, TrackingOptions } from "./tracker.ts";
import { bytesOfPrefix } from "./tracking-table.ts";

const COMMON = {
  flags: ["noscript", "loading", "stale"],
} as const;

export const TRACKING_COMMANDS: readonly CommandRow[] = [
  {
    ...COMMON,
    name: "tracking",
    arity: -3,
    isBarrier: true,
    summary: "Turns on or off the messages that invalidate a client-side cache.",
    differences: [
      "Tracking covers writes through any node and any protocol. It also tracks the reads inside " +
        "transactions and scripts.",
      "With `BCAST`, a user learns only the names of keys that it may read. A connection may have at " +
        "most 1,024 prefixes of 1,024 bytes each.",
      "Without `REDIRECT` and `NOLOOP`, a connection receives the invalidations for its own write before " +
        "its next reply. Other invalidations [may arrive late](../caches.md#client-side-caching).",
      "With `NOLOOP`, a key stays tracked after the connection writes it.",
      "Despite `NOLOOP`, some of the connection's own writes cause an invalidation: writes with an unknown " +
        "outcome, `COPY` to another database, and some writes that exceed 1 MiB or span groups.",
      "The receiver of `REDIRECT` may be connected to another node. If that node does not answer, the " +
        "tracking connection is closed.",
      "If the receiver of `REDIRECT` is logged in as another user, the tracking user needs permission for " +
        "the channel `__redis__:invalidate`.",
      "A tracking connection ignores `READONLY`. Its reads of leaderless keyspaces are invalidated at" +
        " once.",
    ],
    syntax: "(ON | OFF) [REDIRECT client-id:integer] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
    run: setTracking,
  },
  {
    ...COMMON,
    name: "caching",
    arity: 3,
    summary: "With OPTIN or OPTOUT, decides whether the keys of the next command are tracked.",
    syntax: "(YES | NO)",
    run: setCaching,
  },
  {
    ...COMMON,
    name: "getredir",
    arity: 2,
    summary: "Returns the id of the connection that receives the invalidations.",
    run: (context, _args, position) => {
      context.begin(position).integer(context.tracker?.options.redirect ?? -1);
      context.end(position);
    },
  },
  {
    ...COMMON,
    name: "trackinginfo",
    arity: 2,
    summary: "Describes the tracking options of the connection.",
    run: describeTracking,
  },
];

const PREFIXES_MAX = 1024;
const PREFIX_BYTES_MAX = 1024;
const NO_TARGET = "ERR The client ID you want redirect to does not exist";
const OTHER_USER = `NOPERM REDIRECT to a connection of another user needs permission for the channel ${CHANNEL}`;
const BEFORE_SWITCH =
  "before disabling tracking for this client, and then re-enabling it with a different mode.";
const OVERLAP_RULE = "Prefixes for a single client must not overlap.";

interface ParsedOptions extends TrackingOptions {
  readonly hasBothSelections: boolean;
}

function setTracking(context: CommandContext, args: Arguments, position: number): void {
  const { server } = context;
  const options = parseOptions(args);
  if (typeof options === "string") throw new CommandError(options);
  const apply = (): void => {
    const mode = optionName(args[2]!);
    if (mode === "OFF") {
      server.tracking.disable(context);
      context.simple(position, "OK");
      return;
    }
    const error = mode === "ON" ? validate(options, context.tracker) : SYNTAX_ERROR;
    if (error !== undefined) context.error(position, error);
    else {
      const prefixes = options.isBroadcast && options.prefixes.length === 0 ? [""] : options.prefixes;
      const bytes = prefixes.reduce(
        (sum, prefix) => sum + bytesOfPrefix(prefix),
        context.tracker?.bytes ?? 0,
      );
      if (prefixes.length > 0 && !context.memory.keep(USE.trackedKeys, bytes))
        context.error(position, OUT_OF_MEMORY);
      else server.tracking.enable(context, { ...options, prefixes }, () => context.simple(position, "OK"));
    }
  };
  const isLocal = server.connection(options.redirect) !== undefined;
  if (options.redirect === 0) apply();
  else
    checkReceiver(context, options.redirect, (result) => {
      if (result === "sent" && (isLocal || server.connection(context.id) !== undefined)) apply();
      else context.error(position, result === "denied" ? OTHER_USER : NO_TARGET);
    });
}

function parseOptions(args: Arguments): ParsedOptions | string {
  const flags = new Set<string>();
  const prefixes: string[] = [];
  let redirect = 0;
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]!);
    const hasValue = i + 1 < args.length;
    if (option === "PREFIX" && hasValue) prefixes.push(nameOfBytes(args[++i]!));
    else if (option === "REDIRECT" && hasValue) {
      if (redirect !== 0) return "ERR A client can only redirect to a single other client";
      const id = parseCount(args[++i]!);
      if (id === undefined) return NOT_AN_INTEGER;
      if (id <= 0) return NO_TARGET;
      redirect = id;
    } else if (/^(BCAST|OPTIN|OPTOUT|NOLOOP)$/.test(option)) flags.add(option);
    else return SYNTAX_ERROR;
  }
  return {
    isBroadcast: flags.has("BCAST"),
    prefixes,
    selection: flags.has("OPTIN") ? "optin" : flags.has("OPTOUT") ? "optout" : undefined,
    hasBothSelections: flags.has("OPTIN") && flags.has("OPTOUT"),
    skipsOwnWrites: flags.has("NOLOOP"),
    redirect,
  };
}

function validate(options: ParsedOptions, tracker: Tracker | undefined): string | undefined {
  const { isBroadcast, prefixes, selection } = options;
  const before = tracker?.options;
  if (!isBroadcast && prefixes.length > 0) return "ERR PREFIX option requires BCAST mode to be enabled";
  if (before !== undefined && before.isBroadcast !== isBroadcast)
    return `ERR You can't switch BCAST mode on/off ${BEFORE_SWITCH}`;
  if (isBroadcast && selection !== undefined) return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  if (options.hasBothSelections) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if (selection !== undefined && before?.selection !== undefined && selection !== before.selection)
    return `ERR You can't switch OPTIN/OPTOUT mode ${BEFORE_SWITCH}`;
  return validatePrefixes(prefixes, [...(tracker?.prefixes ?? [])]);
}

function validatePrefixes(added: readonly string[], existing: readonly string[]): string | undefined {
  if (added.length + existing.length > PREFIXES_MAX)
    return `ERR a connection may track at most ${PREFIXES_MAX} prefixes`;
  if (added.some(({ length }) => length > PREFIX_BYTES_MAX))
    return `ERR a prefix may have at most ${PREFIX_BYTES_MAX} bytes`;
  const shown = (prefix: string): string => shownText(bytesOfName(prefix));
  for (const [i, prefix] of added.entries()) {
    const overlaps = (other: string): boolean => other.startsWith(prefix) || prefix.startsWith(other);
    const old = existing.find(overlaps);
    const other = old ?? added.slice(i + 1).find(overlaps);
    if (other === undefined) continue;
    const kind = old === undefined ? "another provided" : "an existing";
    return `ERR Prefix '${shown(prefix)}' overlaps with ${kind} prefix '${shown(other)}'. ${OVERLAP_RULE}`;
  }
  return undefined;
}

function setCaching(context: CommandContext, args: Arguments, position: number): void {
  const { tracker } = context;
  const answer = optionName(args[2]!);
  const needed = answer === "YES" ? "optin" : "optout";
  if (tracker === undefined) {
    context.error(
      position,
      "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    );
  } else if (answer !== "YES" && answer !== "NO") context.error(position, SYNTAX_ERROR);
  else if (tracker.options.selection !== needed) {
    context.error(
      position,
      `ERR CLIENT CACHING ${answer} is only valid when tracking is enabled in ${needed.toUpperCase()} mode.`,
    );
  } else {
    tracker.isCachingToggled = true;
    context.simple(position, "OK");
  }
}

function describeTracking(context: CommandContext, _args: Arguments, position: number): void {
  const { tracker } = context;
  const flags = tracker === undefined ? ["off"] : flagsOf(tracker);
  const prefixes = [...(tracker?.prefixes ?? [])].sort();
  const writer = context.begin(position);
  writer.mapHeader(3);
  writer.text("flags");
  writer.setHeader(flags.length);
  for (const flag of flags) writer.text(flag);
  writer.text("redirect");
  writer.integer(tracker?.options.redirect ?? -1);
  writer.text("prefixes");
  writer.arrayHeader(prefixes.length);
  for (const prefix of prefixes) writer.bulk(bytesOfName(prefix));
  context.end(position);
}

function flagsOf({ options, isCachingToggled, sender }: Tracker): string[] {
  const { isBroadcast, selection, skipsOwnWrites } = options;
  return [
    "on",
    isBroadcast && "bcast",
    selection,
    isCachingToggled && selection && (selection === "optin" ? "caching-yes" : "caching-no"),
    skipsOwnWrites && "noloop",
    sender.isBroken && "broken_redirect",
  ].filter((flag) => typeof flag === "string");
}
