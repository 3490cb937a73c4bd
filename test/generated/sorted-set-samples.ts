/** See `ARGUMENTS` in `command-samples.ts`. */
export const SORTED_SET_ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  "zadd zremrangebyrank zremrangebyscore": ["<write> 7 8"],
  zincrby: ["<both> 7 8"],
  zrem: ["<write> 7"],
  zcard: ["<some>"],
  "zscore zmscore zrank zrevrank zscan": ["<read> 0"],
  zrandmember: ["<read>"],
  "zrange zrevrange zrangebyscore zrevrangebyscore zcount": ["<read> 0 7"],
  "zrangebylex zrevrangebylex zlexcount": ["<read> - +"],
  zremrangebylex: ["<write> - +"],
  zrangestore: ["<write> <read> 0 -1"],
  "zpopmin zpopmax": ["<both>"],
  "bzpopmin bzpopmax": ["<both> <both> 0.01"],
  zmpop: ["2 <both> <both> MIN"],
  bzmpop: ["0.01 2 <both> <both> MIN"],
  "zinter zunion zdiff zintercard": ["2 <read> <read>"],
  "zinterstore zunionstore zdiffstore": ["<write> 1 <read>"],
};
