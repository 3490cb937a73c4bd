/**
 * Valid invocations of every Redis command and subcommand. A command without arguments needs no entry. Any
 * other command fails the generated tests until it has an entry in `ARGUMENTS`.
 */

import { slotOf } from "../../protocol/slots.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { dumpOfCodes } from "../../src/redis/rdb/function-dump.ts";
import type { KeyUse } from "../../src/security/permissions.ts";
import { COMMANDS } from "../../src/server/redis/commands/command-table.ts";
import type { Command } from "../../src/server/redis/commands/server-command.ts";
import { payloadOf } from "../support/server/rdb-payloads.ts";
import { HASH_LIST_AND_SET_ARGUMENTS } from "./collection-samples.ts";
import { JSON_ARGUMENTS } from "./json-samples.ts";
import type { KeyType } from "./key-types.ts";
import { byModuleType, CREATING_COMMANDS, MODULE_SAMPLES } from "./module-samples.ts";
import { SORTED_SET_ARGUMENTS } from "./sorted-set-samples.ts";
import { STREAM_ARGUMENTS } from "./stream-samples.ts";

export interface CommandSample {
  readonly command: Command;
  /** The invocation with its placeholders, such as `rename <both> <write>`. */
  readonly text: string;
  /**
   * The access that each key needs. It is stated independently of the command table, so that tests can check
   * the table.
   */
  readonly keyUses: readonly KeyUse[];
  /** The sample succeeds if its keys were made by `createKey` with this type and an integer. */
  readonly type: KeyType;
  /** The error of a command that fails even with valid arguments. */
  readonly error: RegExp | undefined;
  /** The command changes the mode of its connection or closes it. */
  readonly changesConnection: boolean;
  /** The command name and its arguments. */
  args(names: SampleNames): Uint8Array[];
}

export interface SampleNames {
  /** Two keys of one shard. */
  readonly keys: readonly [string | Uint8Array, string | Uint8Array];
  /** The prefix of the keys to scan. */
  readonly prefix: string;
  readonly channel: string;
}

const SAMPLE_SCRIPT = "return redis.call('get', KEYS[1])";
const SAMPLE_LIBRARY = `#!lua name=sample
redis.register_function{function_name='sample', callback=function(KEYS) ${SAMPLE_SCRIPT} end, flags={'no-writes'}}`;

/** The samples of the group `scripting` succeed after these commands. */
export const LOAD_SAMPLE_CODE = [
  ["SCRIPT", "LOAD", SAMPLE_SCRIPT],
  ["FUNCTION", "LOAD", "REPLACE", SAMPLE_LIBRARY],
];

/** The arguments by command names. `<read>`, `<write>`, `<both>` and `<some>` stand for the next key. */
const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  "get digest dump ttl pttl expiretime pexpiretime bitcount": ["<read>"],
  "set put": [
    "<write> 7",
    "<write> 7 XX EX 1000",
    "<both> 7 GET",
    "<both> 8 IFEQ 7",
    "<both> 8 IFNE 7 EX 1000",
  ],
  delex: ["<write>", "<both> IFEQ 7", "<both> IFNE 7"],
  "setnx append": ["<write> 7"],
  "getset incrby decrby incrbyfloat cad delifeq": ["<both> 7"],
  "mget lcs": ["<read> <read>"],
  "mset msetnx": ["<write> 7 <write> 8"],
  msetex: ["2 <write> 7 <write> 8 EX 1000"],
  increx: ["<both> BYINT 7 UBOUND 10 SATURATE EX 1000 ENX"],
  "strlen type memory|usage object|encoding object|refcount object|idletime object|freq": ["<some>"],
  "incr decr getdel": ["<both>"],
  cas: ["<both> 7 8"],
  "getrange substr": ["<read> 0 -1"],
  setrange: ["<write> 0 7"],
  setbit: ["<both> 6 1"],
  "getbit bitpos": ["<read> 1"],
  bitop: ["OR <write> <read>"],
  bitfield: ["<read> GET u8 0", "<both> SET u8 0 55", "<both> INCRBY u8 0 1"],
  bitfield_ro: ["<read> GET u8 0"],
  pfadd: ["<write> 8"],
  pfcount: ["<read> <read>"],
  pfmerge: ["<both> <read>"],
  "del unlink delete": ["<write> <write>"],
  "exists touch watch": ["<some> <some>"],
  scan: ["0 COUNT 100"],
  "keys config|get pubsub|channels pubsub|shardchannels": ["*"],
  scanrange: ["<prefix> <prefix>~ LIMIT 10"],
  scanprefix: ["<prefix> LIMIT 10"],
  copy: ["<read> <write> REPLACE"],
  "rename renamenx": ["<both> <write>"],
  restore: ["<write> 0 <dump> REPLACE"],
  "expire pexpire": ["<write> 1000000"],
  expireat: ["<write> 9000000000"],
  pexpireat: ["<write> 9000000000000"],
  persist: ["<write>"],
  "setex psetex": ["<write> 1000000 7"],
  getex: ["<both>", "<both> EX 1000"],
  move: ["<both> 2"],
  importmark: ["<both> GET"],
  ...HASH_LIST_AND_SET_ARGUMENTS,
  ...SORTED_SET_ARGUMENTS,
  ...STREAM_ARGUMENTS,
  ...JSON_ARGUMENTS,
  eval: ["<script> 1 <both>"],
  eval_ro: ["<script> 1 <read>"],
  evalsha: ["<sha> 1 <both>"],
  evalsha_ro: ["<sha> 1 <read>"],
  fcall: ["sample 1 <both>"],
  fcall_ro: ["sample 1 <read>"],
  "function|load": ["REPLACE <library>"],
  "function|restore": ["<libraries> REPLACE"],
  "function|delete": ["sample"],
  "function|list": ["WITHCODE"],
  "script|load": ["<script>"],
  "script|exists": ["<sha>"],
  "flushdb flushall script|flush function|flush": ["SYNC"],
  "ping echo client|setname cluster|keyslot cluster|replicas cluster|slaves": ["sample"],
  "hello select": ["2"],
  auth: ["default password"],
  wait: ["0 0"],
  waitaof: ["0 0 0"],
  "replicaof slaveof": ["NO ONE"],
  psync: ["? -1"],
  swapdb: ["1 2"],
  "client|setinfo": ["LIB-NAME sample"],
  "client|unblock": ["999999999"],
  "client|kill": ["ID 999999999"],
  "client|tracking": ["OFF"],
  ...Object.assign({}, ...Object.values(byModuleType((sample) => sample.arguments))),
  // An index that a sample left behind would change the replies of the others.
  "ft.create": ["sample PREFIX 1 <prefix> SCHEMA n NUMERIC n TAG"],
  "ft.alter": ["sample SCHEMA ADD added TEXT"],
  "ft.search ft.aggregate": ["sample *"],
  "ft.hybrid": ["sample SEARCH * VSIM @v $v PARAMS 2 v x"],
  "ft.cursor": ["READ sample 1"],
  "ft.tagvals": ["sample tag"],
  "ft.aliasadd ft.aliasupdate": ["alias sample"],
  "ft.aliasdel": ["alias"],
  "ft.info ft.dropindex ft.aliaslist": ["sample"],
  "ft.drop": ["sample KEEPDOCS"],
  "client|caching": ["YES"],
  "client|pause": ["0 WRITE"],
  "client|no-touch client|reply": ["ON"],
  "client|no-evict": ["OFF"],
  "subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe": ["<channel>"],
  "pubsub|numsub pubsub|shardnumsub": ["<channel>"],
  "publish spublish": ["<channel> message"],
  "config|set": ["hz 10"],
  "slowlog|get": ["-1"],
  "latency|history latency|reset": ["command"],
  "cluster|countkeysinslot": ["<slot>"],
  "cluster|getkeysinslot": ["<slot> 10"],
  "command|info command|docs latency|histogram": ["get"],
  "command|getkeys command|getkeysandflags": ["get sample"],
  "sentinel|get-master-addr-by-name sentinel|master sentinel|ckquorum": ["sample"],
  "sentinel|replicas sentinel|slaves sentinel|sentinels": ["sample"],
  "acl|setuser": ["sample off"],
  "acl|getuser acl|deluser": ["sample"],
  "acl|dryrun": ["default get sample"],
  "info monitor lolwut client|list command|list acl|cat acl|log acl|genpass": [""],
  "shutdown bgsave failover replconf": [""],
};

/**
 * Supported commands whose samples fail, because they need an earlier command, a missing key or the id of a
 * node.
 */
const ERRORS: Readonly<Record<string, RegExp>> = {
  ...CREATING_COMMANDS,
  "ft.search ft.aggregate ft.hybrid ft.cursor ft.tagvals": /no such index/,
  "ft.info ft.drop ft.dropindex ft.alter ft.aliasadd ft.aliasupdate": /Unknown index name/i,
  "ft.create": /Duplicate field/,
  "ft.aliasdel": /Alias does not exist/,
  "ft.aliaslist": /Index not found/,
  "client|caching": /tracking mode/,
  "exec discard": /without MULTI/,
  "cluster|replicas cluster|slaves": /Unknown node/,
};

/** By the group of a command. The other samples need strings. */
const KEY_TYPES: Readonly<Record<string, KeyType>> = {
  hash: "hash",
  list: "list",
  set: "set",
  "sorted-set": "zset",
  geo: "zset",
  stream: "stream",
  hyperloglog: "hyperloglog",
  json: "json",
};

const CHANGES_CONNECTION = /^([ps]?subscribe|monitor|multi|watch|select|auth|reset|quit|readonly)$/;
const KEY = /^<(read|write|both|some)>$/;

export const COMMAND_SAMPLES: readonly CommandSample[] = COMMANDS.flatMap((command) => [
  command,
  ...command.subcommands.values(),
]).flatMap((command) => argumentsOf(command).map((args) => sampleOf(command, args)));

function argumentsOf({ name, row, subcommands }: Command): readonly string[] {
  const listed = entryOf(ARGUMENTS, name);
  if (listed !== undefined) return listed;
  if (subcommands.size > 0) return ["HELP"];
  if (row.syntax === undefined) return [""];
  throw new Error(`the command ${name} has no sample: add one to ARGUMENTS`);
}

function sampleOf(command: Command, args: string): CommandSample {
  const text = `${command.name.replace("|", " ")} ${args}`.trim();
  const words = text.split(" ");
  const { refusal } = command.row;
  return {
    command,
    text,
    keyUses: words.flatMap((word) => (KEY.exec(word)?.[1] as KeyUse | undefined) ?? []),
    type: typeOf(command),
    error: refusal === undefined ? entryOf(ERRORS, command.name) : new RegExp(RegExp.escape(refusal)),
    changesConnection: CHANGES_CONNECTION.test(command.name),
    args: (names) => {
      const keys = [...names.keys];
      return words.map((word) => bytesOf(KEY.test(word) ? keys.shift()! : substitute(word, names)));
    },
  };
}

function typeOf({ name, row }: Command): KeyType {
  if (name.startsWith("sort")) return "list";
  if (name === "scandump" || name === "loadchunk") return "bloom";
  return Object.hasOwn(MODULE_SAMPLES, row.group)
    ? (row.group as KeyType)
    : (KEY_TYPES[row.group] ?? "string");
}

function substitute(word: string, { keys, prefix, channel }: SampleNames): string | Uint8Array {
  switch (word) {
    case "<channel>":
      return channel;
    case "<script>":
      return SAMPLE_SCRIPT;
    case "<library>":
      return SAMPLE_LIBRARY;
    case "<libraries>":
      return dumpOfCodes([utf8(SAMPLE_LIBRARY)]);
    case "<sha>":
      return Bun.SHA1.hash(SAMPLE_SCRIPT, "hex");
    case "<dump>":
      return payloadOf(0, "7");
    case "<slot>":
      return String(slotOf(bytesOf(keys[0])));
    default:
      return word.replace("<prefix>", prefix);
  }
}

function bytesOf(word: string | Uint8Array): Uint8Array {
  return typeof word === "string" ? utf8(word) : word;
}

function entryOf<Value>(table: Readonly<Record<string, Value>>, name: string): Value | undefined {
  return Object.entries(table).find(([names]) => names.split(" ").includes(name))?.[1];
}
