/**
 * The settings of CONFIG. Programs and tools read and change them as if the node was a Redis server. Those in `FREE` have no effect here,
 * and keep what was set until the node stops. Those that depend on how the node was started can't be changed.
 */
import { VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { ServerLimits } from "../../limits.ts";
import type { RedirectMode } from "../cluster/cluster-map.ts";
import { DATABASES } from "../databases/databases.ts";

/** What a value must look like; a list has the allowed words. */
type Form = "text" | "integer" | "memory" | "events" | readonly string[];

interface Setting {
  readonly form: Form;
  value: string;
  readonly isFixed?: true;
}

const YES_NO = ["yes", "no"];
const POLICIES =
  "volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random, noeviction";

const FREE: readonly (readonly [name: string, form: Form, value: string])[] = [
  ["activedefrag", YES_NO, "no"],
  ["activerehashing", YES_NO, "yes"],
  ["appendfsync", ["everysec", "always", "no"], "always"],
  ["appendonly", YES_NO, "yes"],
  ["auto-aof-rewrite-min-size", "memory", "67108864"],
  ["auto-aof-rewrite-percentage", "integer", "100"],
  ["busy-reply-threshold", "integer", "5000"],
  [
    "client-output-buffer-limit",
    "text",
    "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
  ],
  ["client-query-buffer-limit", "memory", "1073741824"],
  ["cluster-require-full-coverage", YES_NO, "yes"],
  ["dbfilename", "text", "dump.rdb"],
  ["dynamic-hz", YES_NO, "yes"],
  ["hash-max-listpack-entries", "integer", "512"],
  ["hash-max-listpack-value", "integer", "64"],
  ["hash-max-ziplist-entries", "integer", "512"],
  ["hash-max-ziplist-value", "integer", "64"],
  ["hz", "integer", "10"],
  ["lazyfree-lazy-eviction", YES_NO, "no"],
  ["lazyfree-lazy-expire", YES_NO, "no"],
  ["lazyfree-lazy-server-del", YES_NO, "no"],
  ["lazyfree-lazy-user-del", YES_NO, "no"],
  ["lazyfree-lazy-user-flush", YES_NO, "no"],
  ["list-max-listpack-size", "integer", "-2"],
  ["list-max-ziplist-size", "integer", "-2"],
  ["loglevel", ["debug", "verbose", "notice", "warning"], "notice"],
  ["lua-time-limit", "integer", "5000"],
  ["maxmemory", "memory", "0"],
  ["maxmemory-policy", POLICIES.split(", "), "noeviction"],
  ["maxmemory-samples", "integer", "5"],
  ["min-replicas-max-lag", "integer", "10"],
  ["min-replicas-to-write", "integer", "0"],
  ["no-appendfsync-on-rewrite", YES_NO, "no"],
  ["rdbchecksum", YES_NO, "yes"],
  ["rdbcompression", YES_NO, "yes"],
  ["repl-backlog-size", "memory", "1048576"],
  ["repl-timeout", "integer", "60"],
  ["save", "text", ""],
  ["set-max-intset-entries", "integer", "512"],
  ["stop-writes-on-bgsave-error", YES_NO, "yes"],
  ["tcp-keepalive", "integer", "300"],
  ["timeout", "integer", "0"],
  ["tracking-table-max-keys", "integer", "1000000"],
  ["zset-max-listpack-entries", "integer", "128"],
  ["zset-max-listpack-value", "integer", "64"],
  ["zset-max-ziplist-entries", "integer", "128"],
  ["zset-max-ziplist-value", "integer", "64"],
];

export interface SettingsDependencies {
  readonly limits: ServerLimits;
  readonly port: number;
  readonly redirect: RedirectMode;
}

export class Settings {
  /** Commands that take at least as many microseconds are kept for SLOWLOG; negative: none. */
  slowerThanUs = 10_000;
  /** Most commands that SLOWLOG keeps. */
  slowCommandsMax = 128;
  /** Commands that take at least as many milliseconds are events of LATENCY; 0: none. */
  latencyThresholdMs = 0;
  /** The kinds of keyspace notifications that clients of this node get, as in Redis. */
  keyEvents = "AKE";
  readonly #server: SettingsDependencies;
  readonly #free = new Map<string, Setting>(FREE.map(([name, form, value]) => [name, { form, value }]));

  constructor(server: SettingsDependencies) {
    this.#server = server;
  }

  /** Names and values, sorted by name. */
  all(): readonly (readonly [name: string, value: string])[] {
    return [...this.#settings()]
      .map(([name, { value }]) => [name, value] as const)
      .sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** Changes settings, all or none. Returns the error if one of them can't be changed so. */
  change(changes: readonly (readonly [name: string, value: string])[]): string | undefined {
    const settings = this.#settings();
    const values = new Map<string, string>();
    for (const [name, wanted] of changes) {
      const setting = settings.get(name);
      if (setting === undefined)
        return `ERR Unknown option or number of arguments for CONFIG SET - '${name}'`;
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

  #set(name: string, value: string): void {
    const setting = this.#free.get(name);
    if (setting !== undefined) setting.value = value;
    else if (name === "slowlog-log-slower-than") this.slowerThanUs = Number(value);
    else if (name === "slowlog-max-len") this.slowCommandsMax = Number(value);
    else if (name === "latency-monitor-threshold") this.latencyThresholdMs = Number(value);
    else if (name === "notify-keyspace-events") this.keyEvents = value;
  }

  #settings(): ReadonlyMap<string, Setting> {
    const { limits, port, redirect } = this.#server;
    const fixed = (value: string | number): Setting => ({
      form: "text",
      value: String(value),
      isFixed: true,
    });
    const integer = (value: number): Setting => ({ form: "integer", value: String(value) });
    return new Map([
      ...this.#free,
      ["cluster-enabled", fixed(redirect === "moved" ? "yes" : "no")],
      ["databases", fixed(DATABASES)],
      ["latency-monitor-threshold", integer(this.latencyThresholdMs)],
      ["maxclients", fixed(limits.connectionsMax)],
      ["notify-keyspace-events", { form: "events", value: this.keyEvents }],
      ["port", fixed(port)],
      ["proto-max-bulk-len", fixed(VALUE_BYTES_MAX)],
      ["requirepass", fixed("")],
      ["slowlog-log-slower-than", integer(this.slowerThanUs)],
      ["slowlog-max-len", integer(this.slowCommandsMax)],
    ]);
  }
}

/** How the setting stores `wanted`, or why it does not accept it. */
function storedForm({ form, value, isFixed }: Setting, wanted: string): string | { readonly fault: string } {
  if (isFixed) return wanted === value ? value : { fault: "can't set immutable config" };
  if (form === "text") return wanted;
  if (form === "integer") {
    return /^-?\d{1,15}$/.test(wanted)
      ? String(Number(wanted))
      : { fault: "argument couldn't be parsed into an integer" };
  }
  if (form === "events") return eventsIn(wanted);
  if (form === "memory") return bytesOf(wanted) ?? { fault: "argument must be a memory value" };
  const word = wanted.toLowerCase();
  if (form.includes(word)) return word;
  if (form === YES_NO) return { fault: "argument must be 'yes' or 'no'" };
  return { fault: `argument(s) must be one of the following: ${form.join(", ")}` };
}

/** The letters as Redis writes them: `A` stands for all kinds but `m` and `n`. */
function eventsIn(letters: string): string | { readonly fault: string } {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(letters)) {
    return { fault: "Invalid event class character. Use 'Ag$lshzxeKEtmdn'." };
  }
  const has = (letter: string): boolean => letters.includes(letter);
  const kinds = [..."g$lshzxetd"];
  const found = has("A") || kinds.every(has) ? ["A"] : [...kinds, "n"].filter(has);
  return [...found, ...[..."KEm"].filter(has)].join("");
}

const UNITS: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  k: 1000,
  kb: 1024,
  m: 1_000_000,
  mb: 1024 ** 2,
  g: 1_000_000_000,
  gb: 1024 ** 3,
};

/** The bytes that a size like `100mb` stands for. */
function bytesOf(size: string): string | undefined {
  const [, number, unit] = /^(\d{1,12})([a-z]*)$/i.exec(size) ?? [];
  const factor = UNITS[unit?.toLowerCase() ?? "none"];
  return factor === undefined ? undefined : String(Number(number) * factor);
}
