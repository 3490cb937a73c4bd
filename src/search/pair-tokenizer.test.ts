import { expect, test } from "bun:test";
import { testSeed } from "../../test/support/seed.ts";
import { fromUtf8, nameOfBytes, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { type AnyTokenizer, PairTokenizer } from "./pair-tokenizer.ts";
import { Tokenizer } from "./text.ts";

function wordsOf(token: AnyTokenizer, text: Uint8Array) {
  const words = [];
  for (token.begin(text); token.next(); )
    words.push({ word: token.word.slice(0, token.length), start: token.start, end: token.end });
  return words;
}

test.each([
  ["中文搜索", "中文 文搜 搜索 索"],
  ["一，二三。A四", "一 二三 三 a 四"],
  ["ひらカナ 한국어", "ひら らカ カナ ナ 한국 국어 어"],
  ["Ａ－Ｂ“Ü”", "a b ü"],
])("%s has the words %s", (text, words) => {
  expect(
    wordsOf(new PairTokenizer(), utf8(text))
      .map(({ word }) => fromUtf8(word))
      .join(" "),
  ).toBe(words);
});

test("other text is divided as in other languages, and any bytes come to an end", () => {
  const random = seededRandom(testSeed("pair tokenizer"));
  const draw = (pieces: string[]) =>
    Buffer.from(
      Array.from({ length: random.below(12) }, () => pieces[random.below(pieces.length)]).join(""),
      "latin1",
    );
  const other = [..."aZ_1 -\\\xff", nameOfBytes(utf8("É"))];
  for (let round = 0; round < 5000; round++) {
    const text = draw(other);
    expect(wordsOf(new PairTokenizer(), text)).toEqual(wordsOf(new Tokenizer(), text));
    const mixed = draw([
      ...other,
      ..."\xe4\xb8\xf0\x80",
      ...[..."中。Ａ＼𠀀"].map((each) => nameOfBytes(utf8(each))),
    ]);
    let last = -1;
    for (const { start, end } of wordsOf(new PairTokenizer(), mixed)) {
      expect(start > last && end > start && end <= mixed.length).toBe(true);
      last = start;
    }
  }
});
