import { expect, test } from "bun:test";
import { utf8 } from "../../src/lib/bytes.ts";
import { type BytesReply, RespReplyReader } from "./resp-reply.ts";

const CASES: readonly (readonly [string, BytesReply])[] = [
  ["+OK\r\n", "OK"],
  ["$4\r\na\r\nb\r\n", utf8("a\r\nb")],
  ["$0\r\n\r\n", utf8("")],
  ["=6\r\ntxt:hi\r\n", "hi"],
  [":9007199254740993\r\n", 9007199254740993n],
  ["*0\r\n", []],
  ["~3\r\n,-inf\r\n_\r\n#f\r\n", [-Infinity, null, false]],
  ["%1\r\n:1\r\n*2\r\n*1\r\n-ERR no\r\n%0\r\n", new Map([[1, [[new Error("ERR no")], new Map()]]])],
];

test("replies are the same however their bytes are divided", () => {
  const bytes = utf8(CASES.map(([text]) => text).join(""));
  for (let size = 1; size <= bytes.length; size++) {
    const reader = new RespReplyReader((bulk) => bulk);
    const replies: BytesReply[] = [];
    for (let at = 0; at < bytes.length; at += size) replies.push(...reader.read(bytes.slice(at, at + size)));
    expect(replies).toEqual(CASES.map(([, reply]) => reply));
  }
});

test.each(["HTTP/1.1 400\r\n", "$x\r\n", "*-2\r\n"])("%j is refused", (text) => {
  expect(() => new RespReplyReader(String).read(utf8(text))).toThrow("a Redis reply begins with");
});
