import type { ModuleSample } from "./module-sample.ts";

const list = (...items: readonly string[]): string => `*${items.length}\r\n${items.join("")}`;
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const bulks = (...texts: readonly string[]): string => list(...texts.map(bulk));
const [YES, NO, NIL] = [":1\r\n", ":0\r\n", "$-1\r\n"];

export const VECTOR_SET_SAMPLE: ModuleSample = {
  create: (key, element) => [["VADD", key, "VALUES", "2", "3", "4", element]],
  add: (key, elements) =>
    elements.map((name, at) => ["VADD", key, "VALUES", "2", "100", `${at}`, name, "SETATTR", `{"n":${at}}`]),
  read: (key) => [
    ["VINFO", key],
    ["VRANGE", key, "-", "+"],
    ["VSIM", key, "VALUES", "2", "1", "1", "WITHSCORES", "WITHATTRIBS"],
  ],
  arguments: {
    vadd: ["<both> VALUES 2 1 0 8", "<both> VALUES 2 1 0 7 SETATTR {}"],
    vrem: ["<both> 7"],
    vsetattr: ["<both> 7 {}"],
    "vgetattr vemb vismember vlinks": ["<read> 7"],
    "vcard vdim vinfo vrandmember": ["<read>"],
    vsim: ["<read> ELE 7", "<read> VALUES 2 1 0 FILTER .n"],
    vrange: ["<read> - +"],
  },
  creating: {},
  cases: [
    ["vadd points values 2 1 0 east noquant", YES],
    [`vadd points values 2 0 5 north noquant setattr '{"n":1}'`, YES],
    ["vadd points values 2 0 2 north noquant", NO],
    ["vadd points values 2 -1 0 west noquant", YES],
    ["vadd points values 2 1 0 east", "-ERR asked quantization mismatch with existing vector set\r\n"],
    ["vcard points", ":3\r\n"],
    ["vdim points", ":2\r\n"],
    ["vemb points north", bulks("0", "2")],
    ["vismember points south", NO],
    [`vsetattr points west '{"n":2}'`, YES],
    ["vgetattr points east", NIL],
    ["vsim points ele east withscores", bulks("east", "1", "north", "0.5", "west", "0")],
    ["vsim points values 2 1 0 filter .n>0 withattribs count 1", bulks("north", '{"n":1}')],
    ["vlinks points west", list(bulks("north", "east"))],
    ["vrange points (east +", bulks("north", "west")],
    ["vrem points east", YES],
    ["vrem points north", YES],
    ["vrandmember points -2", bulks("west", "west")],
    ["vrem points west", YES],
    ["vinfo points", "*-1\r\n"],
  ],
};
