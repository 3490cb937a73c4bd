import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import {
  compressedRun,
  documentId,
  type PayloadPart,
  payloadOf,
} from "../../../test/support/server/rdb-payloads.ts";
import { DEPTH_MAX } from "../../data/json/text.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { concatBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { CommandError } from "../errors.ts";
import { decodePayload, encodePayload, resultOf } from "./dump-payload.ts";
import { RDB_TYPE, type RdbDocument, type RdbValue } from "./value.ts";

const BAD_DATA = "ERR Bad data format";
const TOO_LARGE = /^ERR cannot store the JSON document: .* at most \d+ bytes/;

/** The text of the document, or the error of RESTORE. */
function read(...parts: readonly PayloadPart[]): string {
  try {
    return decodePayload(payloadOf(RDB_TYPE.module, parts), (value) =>
      [...(value as RdbDocument).elements].map((text) => fromUtf8(text)).join(),
    );
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return error.message;
  }
}

const bytesOf = (hex: string): Uint8Array => Uint8Array.fromHex(hex.replaceAll(" ", ""));
const readCbor = (bytes: Uint8Array): string => read(documentId(4), 5, bytes, 0);

test("a document is written as its text, in encoding 3", () => {
  const payload = resultOf(encodePayload({ type: "json", elements: [utf8('{"a":1.0}')] }));
  expect(payload).toEqual(payloadOf(RDB_TYPE.module, documentId(3), 5, '{"a":1.0}', 0));
});

test("encodings 2 and 3 are normalized, and a search index of encoding 2 is left out", () => {
  const text = '{ "b": 1E2, "2": "\\u0041" }';
  const canonical = '{"b":100.0,"2":"A"}';
  expect(read(documentId(3), 5, text, 0)).toBe(canonical);
  expect(read(documentId(2), 5, text, 2, 0, 0)).toBe(canonical);
  expect(read(documentId(2), 5, text, 2, 1, 5, "key", 5, "index", 0)).toBe(canonical);
  // RDB stores such a string as an integer.
  expect(read(documentId(3), 5, "7", 0)).toBe("7");
});

test("other encodings, other types and invalid documents are refused", () => {
  expect(read(documentId(0), 2, 1, 0)).toContain("has the encoding 0");
  expect(read(documentId(5), 5, "7", 0)).toContain("has the encoding 5");
  expect(read(documentId(3).with(7, 0x30), 0)).toContain("module type ReJSON-RM");
  expect(read(documentId(3), 5, "{", 0)).toStartWith("ERR cannot store the JSON document: EOF");
  expect(read(documentId(3), 2, 7, 0)).toBe(BAD_DATA);
  expect(read(documentId(3), 5, "7", 5, "8", 0)).toBe(BAD_DATA);
  expect(read(documentId(3), 5, compressedRun(30_000_000), 0)).toContain("expands to more than");
});

test("a payload that RedisJSON 8.8.0 wrote, with each type of array, has the text that was stored", async () => {
  const payload = await Bun.file(`${import.meta.dir}/testdata/redisjson-8.8.dump`).bytes();
  const [text] = decodePayload(payload, (value) => [...(value as RdbDocument).elements]);
  expect(fromUtf8(text!)).toBe(
    '{"b":[true,false,null,{},[]],"2":"é\\n😀","numbers":[1,1.0,-0.0,0.1,1e300,18446744073709551615],' +
      '"signed":[[-1],[-300],[-70000],[-9223372036854775808]],' +
      '"unsigned":[[200],[40000],[3000000000],[18446744073709551615]],' +
      '"floats":[[1.0,100.125],[131072.0],[100000.5],[0.1]]}',
  );
});

/** The untagged items are examples of RFC 8949, appendix A. */
const EXAMPLES: readonly (readonly [hex: string, text: string])[] = [
  ["17", "23"],
  ["19 03e8", "1000"],
  ["1a 000f4240", "1000000"],
  ["1b ffffffffffffffff", "18446744073709551615"],
  ["38 63", "-100"],
  ["3b 7fffffffffffffff", "-9223372036854775808"],
  ["f9 8000", "-0.0"],
  ["f9 3c00", "1.0"],
  ["f9 0001", "5.960464477539063e-8"],
  ["fa 47c35000", "100000.0"],
  ["fb 3ff199999999999a", "1.1"],
  ["fb 7e37e43c8800759c", "1e300"],
  ["83 f4 f5 f6", "[false,true,null]"],
  ["62 225c", '"\\"\\\\"'],
  ["64 f0908591", '"\u{10151}"'],
  ["64 efbbbf0a", '"\ufeff\\n"'],
  ["a2 6162 82 02 80 6132 a0", '{"b":[2,[]],"2":{}}'],
  ["d840 42 00ff", "[0,255]"],
  ["d845 42 feff", "[65534]"],
  ["d846 44 feffffff", "[4294967294]"],
  ["d847 48 feffffffffffffff", "[18446744073709551614]"],
  ["d848 42 80ff", "[-128,-1]"],
  ["d84d 42 feff", "[-2]"],
  ["d84e 44 feffffff", "[-2]"],
  ["d84f 48 0100000000000080", "[-9223372036854775807]"],
  ["d854 44 003c 4256", "[1.0,100.125]"],
  ["d855 48 9a99993e 0000c07f", "[0.30000001192092896,null]"],
  ["d856 48 9a9999999999f13f", "[1.1]"],
  ["da00010000 44 80bf 0048", "[-1.0,131072.0]"],
  ["d856 40", "[]"],
];

test.each(EXAMPLES)("encoding 4 reads %s as %s", (hex, text) => {
  expect(readCbor(bytesOf(hex))).toBe(text);
});

test.each([
  ["nothing", ""],
  ["two items", "01 02"],
  ["a name that is not text", "a1 01 02"],
  ["a byte string", "41 00"],
  ["invalid UTF-8", "61 ff"],
  ["an unknown tag", "c1 40"],
  ["a part of a number", "d855 43 000000"],
  ["an array without a length", "9f ff"],
  ["more elements than bytes", "9b ffffffffffffffff 00"],
  ["a longer string than the value", "7b ffffffffffffffff 00"],
])("encoding 4 refuses %s", (_what, hex) => {
  expect(readCbor(bytesOf(hex))).toBe(BAD_DATA);
});

test("encoding 4 keeps to the limits of a document", () => {
  const nested = (depth: number): string => readCbor(bytesOf(`${"81".repeat(depth)}00`));
  expect(nested(DEPTH_MAX)).toHaveLength(2 * DEPTH_MAX + 1);
  for (const depth of [DEPTH_MAX + 1, 1_000_000]) expect(nested(depth)).toContain("recursion limit");
  // Each of these bytes takes six characters.
  expect(readCbor(concatBytes([bytesOf("7a 00b00000"), new Uint8Array(0xb00000)]))).toMatch(TOO_LARGE);
});

test("damaged CBOR is refused, or is read as valid JSON", () => {
  const random = seededRandom(testSeed("damaged CBOR"));
  const valid = bytesOf(`98 ${EXAMPLES.length.toString(16)} ${EXAMPLES.map(([hex]) => hex).join("")}`);
  expect(readCbor(valid)).toBe(`[${EXAMPLES.map(([, text]) => text).join()}]`);
  for (let round = 0; round < 1000; round++) {
    const result = readCbor(valid.with(random.below(valid.length), random.below(256)));
    if (!result.startsWith("ERR ")) JSON.parse(result);
  }
});

test.each([
  ["text", [documentId(3), 5, `[${"0,".repeat(100_000)}0]`, 0]],
  [
    "CBOR",
    [documentId(4), 5, concatBytes([bytesOf("d840 5a 00030000"), new Uint8Array(0x30000), bytesOf("ff")]), 0],
  ],
  ["compressed text", [documentId(3), 5, compressedRun(200_000), 0]],
] as const)("the work meter can abort the reading of %s", (_what, parts) => {
  let charged = 0;
  const chargeBytes = (bytes = 0): void => {
    charged += bytes;
    if (charged > 100_000) throw new Error("aborted");
  };
  const payload = payloadOf(RDB_TYPE.module, parts);
  const take = (value: RdbValue): unknown => [...(value as RdbDocument).elements];
  expect(() => decodePayload(payload, take, { ...UNMETERED, chargeBytes })).toThrow("aborted");
});
