import { expect, test } from "bun:test";
import { scriptHost } from "../../../test/support/server/script-host.ts";

const run = scriptHost({}, (args, reply) => {
  reply.arrayHeader(4);
  reply.mapHeader(1);
  reply.text("k");
  if (args.length > 1) return "ERR failed\nlate";
  reply.setHeader(1);
  reply.text("member");
  reply.nullArray();
  reply.mapHeader(0);
  reply.double(1.5);
  return undefined;
});

test.each([
  [2, '[["k",["member"]],false,{},"1.5"]'],
  [3, '[{"map":{"k":{"set":{"member":true}}}},null,{"map":{}},{"double":1.5}]'],
])("nested replies become tables in RESP%d", (version, json) => {
  expect(run(`redis.setresp(${version}) return {ok = cjson.encode(redis.call('c'))}`)).toBe(`+${json}`);
});

test("an error replaces an unfinished reply", () => {
  expect(run("return {redis.pcall('c', 'fail'), #redis.call('c')}")).toBe("*2\r\n-ERR failed late\r\n:4");
});
