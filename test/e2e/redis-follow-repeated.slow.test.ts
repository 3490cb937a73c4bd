/**
 * `import --follow` of a source that receives every write command twice, on keys that make it succeed, change
 * nothing, or fail. A source may propagate a command that has changed nothing, in a form that would change
 * the copy.
 */
import { afterEach, test } from "bun:test";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { COMMAND_SAMPLES } from "../generated/command-samples.ts";
import { createKey, type KeyType, needsModule } from "../generated/key-types.ts";
import { eventually } from "../support/eventually.ts";
import { expectCopyOf, FollowProcess, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { empty } from "../support/redis-round-trip.ts";
import { peerNamed, run, startPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2 });
afterEach(() => empty(cluster()));

type Keys = readonly [string, string];
interface Form {
  readonly type: KeyType;
  words(keys: Keys): Word[];
}

/**
 * Options that Flotilla lacks, and arguments that leave a key as it is or remove it. `A` and `B` are the
 * keys. The forms that Redis hides from all replicas are left out; `hidden-changes.ts` describes them.
 */
const FURTHER_FORMS: Partial<Record<KeyType, string>> = {
  string: `SET A 8 NX; SET A 8 NX GET; SET A 8 KEEPTTL; SET A 8 PXAT 1; SET A 8 XX PXAT 1 GET; SET A 8 IFEQ 9; GETEX A PERSIST;
    GETEX A PXAT 1; APPEND A ; SETRANGE A 5 ; SETBIT A 7 1; SETBIT A 70 0; BITFIELD A SET u8 64 0; BITOP AND A B;
    BITFIELD A OVERFLOW FAIL INCRBY u2 0 9 SET u8 8 0; INCRBY A 0; INCRBY A 9223372036854775807; INCRBYFLOAT A 0; INCRBYFLOAT A inf;
    INCREX A BYINT 9 UBOUND 10; INCREX A BYINT 9 UBOUND 10 EX 1000; INCREX A BYFLOAT 0.1 PXAT 1; INCREX A BYINT 0 PERSIST;
    MSETEX 2 A 8 B 8 NX EX 1000; MSETEX 2 A 8 B 8 XX PXAT 1; MSETEX 2 A 8 A 9 KEEPTTL; EXPIRE A 0; EXPIRE A 1000 NX;
    EXPIRE A 1000 XX; EXPIRE A 1000 GT; EXPIRE A -1 LT; RENAME A A; RENAMENX A A; COPY A B; COPY A B DB 2;
    RESTORE A 0 <dump>; RESTORE A 1 <dump> ABSTTL REPLACE; RESTORE A 1000000 <dump> REPLACE IDLETIME 5`,
  hyperloglog: "PFADD A; PFADD A 7; PFMERGE A; PFMERGE A A; PFCOUNT A",
  hash: `HSETNX A 7 8; HINCRBY A 7 9223372036854775807; HINCRBYFLOAT A 7 0; HINCRBYFLOAT A 8 inf; HEXPIRE A 0 FIELDS 2 7 8;
    HEXPIRE A 1000 NX FIELDS 3 8 7 7; HEXPIRE A 1000 XX FIELDS 1 7; HPEXPIREAT A 1 LT FIELDS 1 7; HGETEX A FIELDS 1 7;
    HGETEX A PERSIST FIELDS 2 7 8; HGETEX A PXAT 1 FIELDS 2 8 7; HGETEX A EX 1000 FIELDS 2 8 7; HGETDEL A FIELDS 2 8 9;
    HSETEX A FNX EX 1000 FIELDS 2 7 8 8 8; HSETEX A FXX FIELDS 1 7 8; HSETEX A KEEPTTL FIELDS 1 7 8; HSETEX A PXAT 1 FIELDS 2 7 8 8 8;
    HSETEX A NX FIELDS 1 8 8; HSETEX A XX FNX PX 1000000 FIELDS 1 8 8`,
  list: `LPOP A 0; RPOP A 5; LTRIM A 0 -1; LTRIM A 5 1; LREM A 1 8; LINSERT A AFTER 8 8; LSET A 5 8; LMOVE A A LEFT RIGHT;
    LMPOP 2 A B RIGHT COUNT 5; BLMPOP 0.001 2 A B RIGHT COUNT 5; SORT A LIMIT 0 0 STORE B; SORT A BY nosort STORE A`,
  set: `SADD A 7; SREM A 8; SPOP A 0; SPOP A 5; SMOVE A A 7; SMOVE A B 8; SDIFFSTORE A B B; SINTERSTORE A A B;
    SORT A BY nosort STORE B`,
  zset: `ZADD A XX 8 8; ZADD A NX 8 7; ZADD A GT CH 1 7 1 8; ZADD A LT INCR 1 7; ZINCRBY A 0 7; ZINCRBY A inf 7; ZPOPMIN A 0;
    ZPOPMAX A 5; ZMPOP 2 A B MAX COUNT 5; BZMPOP 0.001 2 A B MAX COUNT 5; ZREMRANGEBYRANK A 5 6; ZRANGESTORE A B 5 6;
    ZDIFFSTORE A 2 B B; ZUNIONSTORE A 2 A B AGGREGATE COUNT; GEOADD A XX CH 13 38 8; GEOADD A NX 13 38 7;
    GEOSEARCHSTORE A B FROMLONLAT 0 0 BYRADIUS 1 m`,
  stream: `XADD A * f v; XADD A 9-* f v; XADD A 1-0 f v; XADD A NOMKSTREAM * f v; XADD A MAXLEN 0 * f v; XADD A IDMP p 1 * f v;
    XADD A IDMPAUTO p * f v; XADD A NOMKSTREAM MAXLEN 1 IDMP * * * f v; XADD A IDMPAUTO p DELREF MAXLEN ~ 0 LIMIT 10 * f v;
    XCFGSET A IDMP-DURATION 1000; XIDMPRECORD A p 1 7-0; XTRIM A MAXLEN ~ 1; XTRIM A MINID ~ 9; XTRIM A MAXLEN 5; XDEL A 7-0 7-0 9-0;
    XDELEX A ACKED IDS 2 7-0 8-0; XDELEX A KEEPREF IDS 1 9-0; XACKDEL A group IDS 2 8-0 7-0; XACKDEL A group DELREF IDS 1 7-0;
    XNACK A group SILENT IDS 2 7-0 8-0 FORCE; XNACK A group FATAL IDS 1 9-0; XACK A group 8-0; XSETID A 1-0;
    XSETID A 9-0 ENTRIESADDED 5 MAXDELETEDID 6-0; XGROUP CREATE A other $ MKSTREAM; XGROUP SETID A group $ ENTRIESREAD 2;
    XREADGROUP GROUP group other NOACK STREAMS A >; XREADGROUP GROUP group other STREAMS A 0; XREADGROUP GROUP group other CLAIM 0 STREAMS A >;
    XCLAIM A group other 0 8-0 9-0 FORCE; XCLAIM A group other 1000000 7-0 LASTID 8-0; XAUTOCLAIM A group other 1000000 0 JUSTID`,
};

/** The other tests of `--follow` cover the commands without keys. */
const SAMPLES = COMMAND_SAMPLES.filter(
  ({ command, keyUses, type }) =>
    command.row.flags.includes("write") && keyUses.length > 0 && !needsModule(type),
);
const [, , , DUMP] = SAMPLES.find(({ command }) => command.name === "restore")!.args({
  keys: ["", ""],
  prefix: "",
  channel: "",
});

const FORMS: readonly Form[] = [
  ...SAMPLES.map(
    ({ type, args }): Form => ({ type, words: (keys) => args({ keys, prefix: "", channel: "" }) }),
  ),
  ...Object.entries(FURTHER_FORMS).flatMap(([type, lines]) =>
    lines.split(/;\s+/).map(
      (line): Form => ({
        type: type as KeyType,
        words: ([A, B]) => line.split(" ").map((word) => ({ A, B, "<dump>": DUMP })[word] ?? word),
      }),
    ),
  ),
];

const STATES: Readonly<Record<string, (type: KeyType, keys: Keys) => readonly (readonly Word[])[]>> = {
  missing: () => [],
  first: (type, [first]) => createKey(type, first, "7"),
  second: (type, [, second]) => createKey(type, second, "7"),
  expiring: (type, keys) =>
    keys.flatMap((key) => [
      ...createKey(type, key, "7"),
      ["EXPIRE", key, "5000"],
      ["HEXPIRE", key, "4000", "FIELDS", "1", "7"],
    ]),
  mistyped: (type, [first, second]) => [
    ...createKey(type, first, "7"),
    ...createKey(type === "set" ? "list" : "set", second, "7"),
  ],
};

const WAYS: Readonly<Record<string, (words: Word[]) => Word[][]>> = {
  alone: (words) => [words, words],
  multi: (words) => [["MULTI"], words, words, ["EXEC"]],
};

for (const name of ["Redis 8.8", "Valkey 9.1"]) {
  const program = peerNamed(name);
  test.skipIf(program === undefined)(
    `the copy of ${name} has equal data after every write was sent twice`,
    async () => {
      // The timeouts of blocking commands are checked `hz` times a second.
      await using source = await startPeer(program!, ...SOURCE_OPTIONS, "--hz", "500");
      await using follow = new FollowProcess(cluster(), source.url);
      await follow.caughtUp();
      for (const { type, words } of FORMS) {
        const text = words(["A", "B"]).map((word) => (typeof word === "string" ? word : fromUtf8(word)));
        const cases = Object.entries(STATES).flatMap(([state, prepare]) =>
          Object.entries(WAYS).flatMap(([way, twice]) => {
            // A difference is reported with its key, so the key describes the case.
            const key = `${text.join(" ").replace(/[^ -~]/g, "")} ${state} ${way}`;
            const keys = [`${key} A`, `${key} B`] as const;
            return [...prepare(type, keys), ...twice(words(keys))];
          }),
        );
        await source.client.pipeline(cases);
      }
      await run(source.client, [["SET", "last", "1"]]);
      using client = await RespClient.connect(cluster().nodes[0]!.port);
      await eventually(
        "the last write arrives",
        async () => follow.process.exitCode !== null || (await client.call("EXISTS", "last")) === ":1",
        { intervalMs: 200 },
      );
      await follow.complete();
      await expectCopyOf(program!, [source], cluster());
    },
  );
}
