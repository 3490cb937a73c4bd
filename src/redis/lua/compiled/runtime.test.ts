/**
 * Runs the same commands on a leader that compiles its scripts and on one that interprets them. Both must
 * reply, log and count exactly the same.
 */
import { expect, test } from "bun:test";
import {
  evalOf,
  type LeaderOptions,
  scriptLeader,
  type TextStep,
} from "../../../../test/support/lua/script-leader.ts";
import { rounds } from "../../../../test/support/rounds.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import { type Random, seededRandom } from "../../../lib/prng.ts";

/** Runs the commands in ARGV, each of which follows its length. The command FAIL raises an error. */
const RUN_ALL = `local replies, at = {}, 1
while ARGV[at] do
  local last = at + ARGV[at]
  if ARGV[at + 1] == 'FAIL' then error(cmsgpack.pack(replies)) end
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies`;

/** `k` is a key, `f` a field, `v` a value, `n` a number and `t` a time. `*` repeats the rest. */
const FORMS = [
  ...[
    "DEL k",
    "DEL * k",
    "EXISTS k",
    "EXISTS k k",
    "EXPIRE k t",
    "PEXPIRE k t",
    "PEXPIRE k t NX",
    "PTTL k",
    "PERSIST k",
  ],
  ...[
    "GET k",
    "SET k v",
    "SET k n PX t",
    "SET k v NX",
    "SET k n EX t NX",
    "SET k v nx px t",
    "SET k v XX",
    "SET k v PX",
  ],
  ...[
    "SET k v PX t EX t",
    "SET k v KEEPTTL",
    "INCR k",
    "INCRBY k n",
    "APPEND k v",
    "RENAME k k",
    "COPY k k REPLACE",
  ],
  ...[
    "HGET k f",
    "HEXISTS k f",
    "HGETALL k",
    "HMGET k * f",
    "HINCRBY k f n",
    "HDEL k f",
    "HPEXPIRE k t FIELDS 1 f",
  ],
  ...Array<string>(4).fill("HSET k * f v"),
  ...["HSET k f n", "HMSET k * f v", "HSET k f v f", "HSET k f"],
  ...["LLEN k", "SCARD k", "SREM k v", "ZCARD k", "RPUSH k v", "LPOP k", "SADD k v", "SPOP k", "ZADD k 1 v"],
  ...[
    "ZRANGEBYSCORE k n n",
    "ZRANGEBYSCORE k -inf n LIMIT 0 n",
    "XADD k MAXLEN ~ 2 9 f v",
    "XTRIM k MAXLEN 1",
  ],
].map((form) => form.split(" "));

function randomCommand(random: Random): string[] {
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)]!;
  const rarely = (rare: readonly string[], usual: string): string =>
    random.below(8) === 0 ? pick(rare) : usual;
  const words: Record<string, () => string> = {
    k: () => rarely(["", "other", "\xff\0", "k".repeat(257)], `k${random.below(5)}`),
    f: () =>
      rarely(
        ["", "__proto__", "f".repeat(256), "f".repeat(257), `f${random.below(1000)}`],
        `f${random.below(12)}`,
      ),
    v: () =>
      "v\xfe"
        .repeat(1100)
        .slice(0, Number(rarely(["0", "160", "512", "513", "2049"], `${random.below(40)}`))),
    n: () =>
      rarely(
        ["-0", "007", "1.5", "", "-", "999999999999999", "9223372036854775807", "+inf"],
        `${random.below(20) - 5}`,
      ),
    t: () => rarely(["0", "-1", "x", "999999999999", "99999999999999"], `${1 + random.below(60)}`),
    9: () => "*",
  };
  if (random.below(300) === 0) return ["FLUSHDB"];
  const [name, ...form] = pick(FORMS);
  const at = form.indexOf("*");
  const repeats = 1 + random.below(random.below(10) === 0 ? 70 : 6);
  const args =
    at < 0
      ? form
      : [
          ...form.slice(0, at),
          ...Array(repeats)
            .fill(form.slice(at + 1))
            .flat(),
        ];
  return [
    random.below(2) === 0 ? name! : name!.toLowerCase(),
    ...args.map((word) => words[word]?.() ?? word),
  ];
}

function randomStep(random: Random, mayNest = true): TextStep {
  const choice = random.below(10);
  if (choice === 0) return randomCommand(random);
  if (choice === 1 && mayNest)
    return { multi: Array.from({ length: 3 }, () => randomStep(random, false) as string[]) };
  const commands = Array.from({ length: 1 + random.below(8) }, () => randomCommand(random));
  if (choice === 2) commands.push(["FAIL"]);
  const script = random.below(20) === 0 ? `#!lua flags=no-writes\n${RUN_ALL}` : RUN_ALL;
  return evalOf(
    script,
    [],
    commands.flatMap((args) => [`${args.length}`, ...args]),
  );
}

test.each<[string, LeaderOptions]>([
  ["by default", {}],
  ["with room for a few keys", { pageCacheBytes: 64 * 1024 }],
  ["for a limited user", { rules: "on +@all -hexists -incrby %R~k0 %W~k1 ~k[2-4]" }],
])("compiled scripts reply, log and count as interpreted ones do, %s", (name, options) => {
  const random = seededRandom(testSeed("compiled commands"), name.length);
  const leaders = [scriptLeader("always", options), scriptLeader("off", options)];
  for (let round = rounds(600, 20_000); round > 0; round--) {
    const steps = Array.from({ length: 1 + random.below(3) }, () => randomStep(random));
    const [compiled, interpreted] = leaders.map(({ call }) => call(steps));
    expect(compiled!, JSON.stringify(steps)).toEqual(interpreted!);
    const [choice, passedMs] = [random.below(12), random.below(8)];
    for (const leader of leaders) {
      leader.clock.nowMs += passedMs;
      if (choice < 6) leader.apply(1 + choice);
      else if (choice === 6) leader.expire();
      else if (choice === 7 && round % 4 === 0) {
        // Another leader has replaced the pending entries.
        leader.log.length = 0;
        leader.executor.reset(leader.clock.nowMs);
      }
    }
  }
});
