import { expect, test } from "bun:test";
import { formsOf } from "./command-forms.ts";
import { possibleDifference } from "./hidden-changes.ts";
import { wordsOf } from "./units.ts";

test.each([
  ["XTRIM s ACKED MINID = 5-0", true],
  ["XTRIM s minid = 5-0 LIMIT 100 delref", true],
  ["XADD s NOMKSTREAM IDMP producer 1 MINID 5 DELREF 9-0 f v", true],
  ["XTRIM s KEEPREF MINID = 5-0", false],
  ["XTRIM s ACKED MAXLEN = 5", true],
  ["XADD s MAXLEN 5 ACKED 9-0 f v", true],
  ["XTRIM s DELREF MAXLEN = 5", false],
  ["XADD s NOMKSTREAM MINID = 5-0 9-0 ACKED v", false],
  ["XADD s ACKED 9-0 MINID 5", false],
  ["RPUSH s ACKED MINID 5", false],
  ["XDELEX s delref IDS 1 1-0", true],
  ["XDELEX DELREF ACKED IDS 1 1-0", false],
  ["BITFIELD b OVERFLOW fail INCRBY u2 0 1", true],
  ["BITFIELD b OVERFLOW SAT INCRBY u2 0 1", false],
  ["SORT s by w:* alpha STORE d", true],
  ["SORT s BY w:* STORE d", false],
  ["SORT s ALPHA GET w:* STORE d", false],
])("after %s, the copy may differ from the source: %p", (line, expected) => {
  const words = line.split(" ");
  const name = words[0]!;
  expect(possibleDifference({ name, args: formsOf(name, wordsOf(...words), 0)[0]! }) !== undefined).toBe(
    expected,
  );
});

test.each([
  [["JSON.SET", "k", '$[" a"]', "1"], true],
  [["JSON.TOGGLE", "k", "$[?(@.a == ' x')].b"], true],
  [["JSON.MSET", "j", "$", "1", "k", '$["b", " a"]', "1"], true],
  [["JSON.SET", "k", '$[?(@.a == "x y" && @.b)]', '[" a"]'], false],
  [["JSON.MSET", "j", "$", '[" a"]', "k", "$", "1"], false],
  [["JSON.STRAPPEND", "k", `"a, ' b"`], false],
  [["JSON.ARRPOP", "k", "FORMAT", "EXPAND", '$[" a"]'], true],
  [["JSON.DEL", "k", '$[?(@ =~ "\\\\d" || @ == 1)]'], true],
  [["JSON.DEL", "k", `$[?(@ =~ "it's" || @ == 1)]`], true],
  [["JSON.DEL", "k", `$[?(@ =~ "(?i)^a$" || @ == 'b')]`], false],
  [["JSON.CLEAR", "k", "$[?(@[?($.a)])]"], true],
  [["JSON.CLEAR", "k", "$[?(@.a == $.a)].b[?(@.c)]"], false],
  [["JSON.MERGE", "k", "$..a", "{}"], true],
  [["JSON.MERGE", "k", "$.*.a", "{}"], false],
  [["JSON.DEL", "k", "$.a[2, -2]"], true],
  [["JSON.FORGET", "k", "$..*..[0]"], true],
  [["JSON.DEL", "k", "$..a[0]"], false],
  [["JSON.DEL", "k", '$["a","b"]'], false],
  [["JSON.DEL", "k", '$.a[0]["b","c"]'], false],
  [["JSON.DEL", "k", '$["c","c"][1]'], true],
  [["JSON.DEL", "k", "$['c', 'c'].a[0]"], true],
  [["JSON.DEL", "k", '$[?(@ =~ "(?ix) a")]'], true],
  [["JSON.DEL", "k", '$[?(@ =~ "[a-z&&b-c]")]'], true],
  [["JSON.DEL", "k", '$[?(@ =~ "^.{1,2000}$")]'], true],
  [["JSON.DEL", "k", '$[?(@ =~ "(?P<a.b>c)")]'], true],
  [["JSON.DEL", "k", '$[?(@ =~ "a" || @ =~ "[a[bc]]")]'], true],
  [["JSON.DEL", "k", '$[?(@ =~ "\\d=~")]'], true],
  [["JSON.DEL", "k", "$.a[?(@ =~ $.pattern)]"], true],
  [["JSON.DEL", "k", '$[?(@.a =~ "^(?:x|[a-z][0-9]+)" && @.b[0])]'], false],
  [["JSON.SET", "k", "$..a[2,-2]", "1"], false],
  [["JSON.DEL", "k"], false],
  [["SET", "k", '$[" a"]'], false],
])("after %j, a document may differ from the source: %p", (words, expected) => {
  expect(possibleDifference({ name: words[0]!, args: wordsOf(...words) }) !== undefined).toBe(expected);
});
