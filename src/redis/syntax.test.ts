import { expect, test } from "bun:test";
import { parseSyntax } from "./syntax.ts";

const key = { name: "key", type: "key", keySpec: 0 };
const value = { name: "value", type: "string" };

test("arguments have names and types, and may be optional or repeated", () => {
  expect(parseSyntax("key value [count:integer] [member ...]")).toEqual([
    key,
    value,
    { name: "count", type: "integer", isOptional: true },
    { name: "member", type: "string", isMultiple: true, isOptional: true },
  ]);
  expect(parseSyntax("(key value) ...")).toEqual([
    { name: "key_value", type: "block", arguments: [key, value], isMultiple: true },
  ]);
  expect(parseSyntax("key newkey:key")).toEqual([key, { name: "newkey", type: "key", keySpec: 1 }]);
  expect(parseSyntax("")).toEqual([]);
});

test("a word in capitals is an option, or the token of the argument behind it", () => {
  expect(parseSyntax("[GET] [NX | PX milliseconds:integer]")).toEqual([
    { name: "get", type: "pure-token", token: "GET", isOptional: true },
    {
      name: "nx_milliseconds",
      type: "oneof",
      isOptional: true,
      arguments: [
        { name: "nx", type: "pure-token", token: "NX" },
        { name: "milliseconds", type: "integer", token: "PX" },
      ],
    },
  ]);
  const [auth] = parseSyntax("[AUTH username password]");
  expect(auth).toMatchObject({ type: "block", token: "AUTH", isOptional: true });
  expect(auth!.arguments!.map(({ name }) => name)).toEqual(["username", "password"]);
});

test.each(["[key", "key]", "(a | b]", "...", "[]"])("the wrong syntax %p is an assertion", (syntax) => {
  expect(() => parseSyntax(syntax)).toThrow("syntax");
});
