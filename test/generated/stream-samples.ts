/** See `ARGUMENTS` in `command-samples.ts`. */
export const STREAM_ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  xadd: ["<write> MAXLEN ~ 10 7-0 field 7"],
  xtrim: ["<write> MAXLEN 10"],
  "xdel xsetid": ["<write> 7-0"],
  xlen: ["<some>"],
  "xrange xrevrange": ["<read> - +"],
  xread: ["STREAMS <read> <read> 0 0", "BLOCK 10 STREAMS <read> $"],
  xreadgroup: ["GROUP group consumer STREAMS <read> <read> > >"],
  "xack xgroup|create xgroup|setid": ["<write> group 7-0"],
  "xpending xinfo|consumers": ["<read> group"],
  "xclaim xautoclaim": ["<write> group consumer 0 7-0"],
  "xgroup|destroy": ["<write> group"],
  "xgroup|createconsumer xgroup|delconsumer": ["<write> group consumer"],
  "xinfo|stream xinfo|groups": ["<read>"],
};
