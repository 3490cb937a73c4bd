/** What a command sample replies and leaves in its keys, on Flotilla and on a Redis server. */
import { eventually } from "../support/eventually.ts";
import type { RespClient, Word } from "../support/server/resp-client.ts";
import { commandPaths } from "./command-paths.ts";
import type { CommandSample } from "./command-samples.ts";
import { EXPIRES_AT_MS, isLive, type KeyState, type KeyspaceKind, REFUSAL, VALUE } from "./key-states.ts";
import { contentsOf, createKey, type KeyType, withoutClock } from "./key-types.ts";

export interface CommandCase {
  readonly sample: CommandSample;
  readonly kind: KeyspaceKind;
  readonly keys: readonly [string, string];
  /** Of the keys that the sample uses. */
  readonly type: KeyType;
  readonly state: KeyState;
  readonly path: keyof ReturnType<typeof commandPaths>;
}

const READ_OR_DELETE =
  /^(get|mget|exists|touch|type|strlen|p?ttl|p?expiretime|del|delete|unlink|memory) |^getex <both>$|^delex <write>$/;
const PUT = /^(set|put) <write> 7$|^(mset|p?setex) /;
/** The samples that leaderless keyspaces must execute. They must refuse the others. */
const SUPPORTED: Partial<Record<KeyspaceKind, readonly RegExp[]>> = {
  lww: [READ_OR_DELETE, PUT, /^(p?expire(at)?|persist|getex|getdel) /],
  siblings: [READ_OR_DELETE, PUT],
  counter: [READ_OR_DELETE, /^(incr|decr)(by)? /],
};

/** The commands of Flotilla and Valkey, as Redis can execute them. */
const ifEqual = (action: string): string[] => [
  "EVAL",
  `if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end redis.call(${action}) return 1`,
  "1",
];
const IN_REDIS: Readonly<Record<string, readonly string[]>> = {
  put: ["SET"],
  delete: ["DEL"],
  cas: ifEqual("'set', KEYS[1], ARGV[2]"),
  cad: ifEqual("'del', KEYS[1]"),
  delifeq: ifEqual("'del', KEYS[1]"),
  // No import runs, so there is no mark, whatever the state of the key.
  importmark: ["EVAL", "return false", "1"],
};
/**
 * Of these replies only the type and the sign are compared, since the rest depends on the time or on the
 * storage format.
 */
const INEXACT = /^(p?ttl|dump|memory|object) /;

const NEWER_COMMANDS =
  /^(xcfgset|xidmprecord|(bf|json)\..*|hp?(expire(at|time)?|ttl)|hpersist|h[gs]etex|hgetdel|delex|delifeq|digest|increx|msetex|xdelex|xackdel|xnack)$/;

/** Whether Redis 7.2 lacks the command or an option of the sample. */
export function isNewer({ command: { name }, text }: CommandSample): boolean {
  return NEWER_COMMANDS.test(name) || / IF(EQ|NE) /.test(text);
}

export const usedKeys = ({ keys, sample }: CommandCase): string[] => keys.slice(0, sample.keyUses.length);

/** Brings keys that were never written into the state of the case. The server must support their type. */
export async function prepareKeys(connection: RespClient, each: CommandCase): Promise<void> {
  const { type, state } = each;
  if (state === "missing") return;
  const keys = usedKeys(each);
  const finish = (key: string): Partial<Record<KeyState, Word[][]>> => ({
    expiring: [["PEXPIREAT", key, `${EXPIRES_AT_MS}`]],
    expired: [["PEXPIRE", key, "1"]],
    deleted: [["DEL", key]],
  });
  await connection.pipeline(
    keys.flatMap((key) => [...createKey(type, key, VALUE), ...(finish(key)[state] ?? [])]),
  );
  if (state === "expired")
    await eventually(`${keys} expire`, async () => (await connection.call("EXISTS", ...keys)) === ":0");
}

/** The outcome in Redis, where an expired or deleted key is a missing one. */
export async function expectedOf(redis: RespClient, each: CommandCase): Promise<string[]> {
  const { sample, kind, state, keys } = each;
  if (isLive(state)) await prepareKeys(redis, each);
  const { name } = sample.command;
  const isRefused = name === "move" || (name === "object|idletime" && isLive(state));
  const isSupported = !isRefused && (SUPPORTED[kind]?.some((pattern) => pattern.test(sample.text)) ?? true);
  const reply = isSupported ? await execute(redis, each, IN_REDIS[name]) : "refused";
  return [reply, ...(await contentsAndExpiry(redis, keys))];
}

/** The comparable part of the sample's reply. `renamed` replaces the name of the command. */
export async function execute(
  connection: RespClient,
  { sample, keys, path }: CommandCase,
  renamed?: readonly string[],
): Promise<string> {
  const [name, ...args] = sample.args({ keys, prefix: "", channel: "" });
  const commands = commandPaths(keys[0])[path]([...(renamed ?? [name!]), ...args]);
  return comparable(sample, (await connection.pipeline(commands)).at(-1)!);
}

/** The part of a sample's reply that is the same on every server. */
export function comparable(sample: CommandSample, reply: string): string {
  if (/^-ERR(?!.*unexpected)/.test(reply) && (REFUSAL.test(reply) || sample.error?.test(reply)))
    return "refused";
  if (sample.command.name === "scandump") return withoutRevision(reply, sample);
  if (INEXACT.test(sample.text)) return reply.replace(/^([:$])\d.*/s, "$1");
  return sample.type === "stream" ? withoutClock(reply) : reply.replace(/ script: .*/, "");
}

/** The contents of the keys and their expiry times. A time that depends on the clock becomes `relative`. */
export async function contentsAndExpiry(connection: RespClient, keys: readonly string[]): Promise<string[]> {
  const times = await connection.pipeline(keys.map((key) => ["PEXPIRETIME", key]));
  return [
    ...(await contentsOf(connection, keys)),
    ...times.map((time) => (/^:\d/.test(time) && Number(time.slice(1)) < EXPIRES_AT_MS ? "relative" : time)),
  ];
}

/** Hides the revision in a reply of SCANDUMP, which differs between servers and between writes. */
export function withoutRevision(reply: string, { command }: CommandSample): string {
  return command.name === "scandump" ? reply.replace(/(\*3\r\n:\d+\r\n.*\r\n:)\d+/s, "$1") : reply;
}
