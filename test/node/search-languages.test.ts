/** Indexes and queries in other languages than English. */
import { afterAll, describe, expect, test } from "bun:test";
import { LANGUAGES } from "../../src/search/language.ts";
import { recordOf, SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 2 }))[0]!;
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

/** Two forms of one word. */
const FORMS: Record<string, readonly [inDocument: string, inQuery: string]> = {
  arabic: ["الكتاب", "كتابها"],
  armenian: ["ուսանողներ", "ուսանողների"],
  basque: ["museoak", "museoan"],
  catalan: ["cantaven", "cantar"],
  danish: ["bilerne", "bilen"],
  dutch: ["lichamelijke", "lichamelijk"],
  english: ["connected", "connection"],
  finnish: ["talossa", "talolla"],
  french: ["continuaient", "continuer"],
  german: ["Häusern", "Hauses"],
  greek: ["ΑΝΘΡΩΠΟΣ", "ανθρώπου"],
  hindi: ["लड़कियों", "लड़की"],
  hungarian: ["házban", "házak"],
  indonesian: ["membaca", "dibaca"],
  irish: ["bhfear", "fear"],
  italian: ["parlavano", "parlare"],
  lithuanian: ["namuose", "namams"],
  nepali: ["घरमा", "घरको"],
  norwegian: ["bilene", "bilen"],
  portuguese: ["falavam", "falar"],
  romanian: ["studenților", "studenții"],
  russian: ["Книгами", "книгу"],
  serbian: ["knjigama", "knjige"],
  spanish: ["corriendo", "correr"],
  swedish: ["flickorna", "flickor"],
  tamil: ["மரங்கள்", "மரங்களில்"],
  turkish: ["kitapları", "kitaplar"],
  yiddish: ["קינדער", "קינד"],
};

test.each(LANGUAGES.filter(({ hasPairs }) => !hasPairs).map(({ name }) => name))(
  "%s finds other forms of a word",
  async (name) => {
    const [inDocument, inQuery] = FORMS[name]!;
    await redis.run(`FT.CREATE ${name} LANGUAGE ${name.toUpperCase()} PREFIX 1 ${name}: SCHEMA t TEXT`);
    await redis.run(
      `HSET ${name}:a t`,
      Buffer.concat([Buffer.from(`${inDocument} `), Buffer.alloc(5, 0xfe)]),
    );
    expect([await redis.found(name, inQuery), await redis.found(name, inQuery, "VERBATIM")]).toEqual([
      "a",
      "",
    ]);
  },
);

test("a query may have another language than its index", async () => {
  await redis.run("FT.CREATE de LANGUAGE german PREFIX 1 de: SCHEMA t TEXT raw TEXT NOSTEM");
  await redis.run("HSET de:a t Häusern raw Kindern");
  expect([await redis.found("de", "häuser"), await redis.found("de", "häuser", "LANGUAGE english")]).toEqual([
    "a",
    "",
  ]);
  expect(await redis.found("de", "kinder")).toBe("");
  expect(await redis.search("de", "haus", "RETURN 1 t HIGHLIGHT")).toEqual([
    "1",
    "de:a",
    ["t", bytesOf("<b>Häusern</b>")],
  ]);
  expect(recordOf((await redis.info("de")).index_definition!).default_language).toBe("german");
  await expect(redis.found("de", "中文", "LANGUAGE chinese")).rejects.toThrow("without LANGUAGE chinese");
  await expect(redis.run("FT.CREATE x LANGUAGE klingon SCHEMA t TEXT")).rejects.toThrow(
    "the language klingon",
  );
});

describe("in Chinese", async () => {
  await redis.run("FT.CREATE zh LANGUAGE chinese PREFIX 1 zh: SCHEMA t TEXT");
  await redis.runAll([
    ["HSET", "zh:a", "t", "Redis支持主从同步。数据可以同步，ＧＰＵ２很快"],
    ["HSET", "zh:b", "t", "主人，从来 书 𠀀𠀁𠀂 Été e\\-mail"],
    ["HSET", "zh:d", "t", "保修3个月 新款手机iphone"],
    ["HSET", "zh:e", "t", "3月份 上海，海鲜"],
    ["HSET", "zh:c", "t", "同步数据"],
  ]);

  test.each([
    ["同步", "a c"],
    ["主从同步", "a"],
    ["同步数据", "c"],
    ["数据 同步", "a c"],
    ['"数据可以同步"', "a"],
    ["redis支持", "a"],
    ["gpu2", "a"],
    ["ＲＥＤＩＳ", "a"],
    ["从", "a b"],
    ["快", "a"],
    ["书", "b"],
    ["人从", ""],
    ["3月", "e"],
    ["上海鲜", ""],
    ['"上海 海鲜"', "e"],
    ["海鲜\u3000上海，月份", "e"],
    ['"海鲜\u3000上海"', ""],
    ["修3个", "d"],
    ["保3", ""],
    ["手机iph*", "d"],
    ["ｉｐｈ*", "d"],
    ["主从同*", "a"],
    ["red*", "a"],
    ["𠀁𠀂", "b"],
    ["été e\\-mail", "b"],
    ["同步 -数据可", "c"],
  ])("%s finds %j", async (query, keys) => {
    expect(await redis.found("zh", query, "DIALECT 2")).toBe(keys);
  });

  test("overlapping pairs are highlighted together", async () => {
    const [, , fields] = await redis.search("zh", "支持主从", "HIGHLIGHT TAGS [ ]");
    expect(fields).toEqual(["t", bytesOf("Redis[支持主从]同步。数据可以同步，ＧＰＵ２很快")]);
  });

  test.each(["%同步数%", "%ｉｐｈｏｎ%", "w'同?数*'"])("%s is refused", async (query) => {
    await expect(redis.found("zh", query, "DIALECT 2")).rejects.toThrow(
      "wildcards and fuzzy words in Chinese text",
    );
  });
});

function bytesOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}
