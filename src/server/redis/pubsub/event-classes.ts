/** The classes of keyspace events, by their letters in `notify-keyspace-events`. */
const CLASSES: Readonly<Record<string, string>> = {
  g: "copy_to del expire move_from move_to persist rename_from rename_to restore",
  $: "append incrby incrbyfloat pfadd set setbit setrange",
  l: "linsert lpop lpush lrem lset ltrim rpop rpush sortstore",
  s: "sadd sdiffstore sinterstore spop srem sunionstore",
  h: "hdel hexpire hexpired hincrby hincrbyfloat hpersist hset",
  z:
    "georadiusstore geosearchstore zadd zdiffstore zincr zinterstore zpopmax zpopmin zrangestore zrem " +
    "zremrangebylex zremrangebyrank zremrangebyscore zunionstore",
  t:
    "xadd xdel xgroup-create xgroup-createconsumer xgroup-delconsumer xgroup-destroy xgroup-setid " +
    "xsetid xtrim",
  x: "expired",
  e: "evicted",
  m: "keymiss",
  n: "new",
};

const CLASS_OF = new Map(
  Object.entries(CLASSES).flatMap(([letter, names]) =>
    names.split(" ").map((name) => [name, letter] as const),
  ),
);

/**
 * Whether the letters of `notify-keyspace-events` select an event. `A` stands for all classes but `m` and
 * `n`.
 */
export function selects(letters: string, event: string): boolean {
  const letter = CLASS_OF.get(event);
  if (letter === "m" || letter === "n") return letters.includes(letter);
  return letters.includes("A") || (letter !== undefined && letters.includes(letter));
}
