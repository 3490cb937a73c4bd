/** Libraries that use search, unchanged, while a node that leads groups is killed. */
import { expect, test } from "bun:test";
import { createRequire } from "node:module";
import { Annotation, Command, emptyCheckpoint, interrupt, START, StateGraph } from "@langchain/langgraph";
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { ShallowRedisSaver } from "@langchain/langgraph-checkpoint-redis/shallow";
import { RedisStore } from "@langchain/langgraph-checkpoint-redis/store";
import {
  Custom,
  type FilterExpression,
  FluentRedisVectorStore,
  Geo,
  Num,
  RedisVectorStore,
  Tag,
  Text,
  Timestamp,
} from "@langchain/redis";
import { type Entity, EntityId, type RedisClientConnection, Repository, Schema } from "redis-om";
import { withCluster } from "../support/cluster.ts";
import { entryTo } from "../support/entry-ports.ts";
import { eventually } from "../support/eventually.ts";
import { Repeated } from "../support/repeated.ts";

/** The libraries depend on version 4 of node-redis, whose search options differ from those of later ones. */
const nodeRedis4: { createClient(options: { url: string }): RedisClientConnection } = createRequire(
  import.meta.resolve("redis-om"),
)("redis");

const HARBOR = { longitude: 9.97, latitude: 53.54 };
const ALPS = { longitude: 11.39, latitude: 47.27 };
const TOPICS = ["boat", "bread", "snow"];

/** An embedding counts how often a text names each topic. */
const embeddings = {
  embedQuery: async (text: string): Promise<number[]> => TOPICS.map((topic) => text.split(topic).length - 1),
  embedDocuments: (texts: string[]): Promise<number[][]> => Promise.all(texts.map(embeddings.embedQuery)),
};

type Use = (round: number) => Promise<void>;

/**
 * Repeats the uses that `prepare` returns before, during and after the death of a leader. The libraries
 * connect to a node that survives.
 */
async function throughFailover(
  prepare: (redis: RedisClientConnection, url: string, cleanup: AsyncDisposableStack) => Promise<Use[]>,
): Promise<void> {
  await withCluster({ shards: 4, groups: 4 }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    await using entry = await entryTo(cluster.others(leader));
    await using cleanup = new AsyncDisposableStack();
    const [redisUrl, url] = entry.ports.map((port) => `redis://127.0.0.1:${port}`);
    const redis = await nodeRedis4.createClient({ url: redisUrl! }).connect();
    cleanup.defer(() => redis.disconnect());
    const uses = (await prepare(redis, url!, cleanup)).map((use) => new Repeated(use));
    await Promise.all(uses.map((use) => use.goesOn()));
    await leader.kill("SIGKILL");
    await Promise.all(uses.map((use) => use.goesOn()));
    await Promise.all(uses.map((use) => use.stop()));
  });
}

const TOUR_FIELDS = {
  guide: { type: "string" },
  title: { type: "text", sortable: true },
  price: { type: "number", sortable: true },
  gear: { type: "string[]" },
  isFull: { type: "boolean" },
  day: { type: "date", sortable: true },
  start: { type: "point" },
} as const;

const TOURS = {
  a: tour("Nordwind", "The Locks & The Ferry", 80, ["coat"], true, "2031-08-01", HARBOR),
  b: tour("Nordwind", "Quiet Canals for Early Risers", 60, ["coat", "map"], false, "2031-06-01", HARBOR),
  c: tour("Up/Down", "Edge of the Glacier", 20, ["boots", "snow boots"], false, "2031-02-01", ALPS),
  d: tour("Höhenweg, Ltd.", "Mountain Ferries", 35, ["boots", "coat"], true, "2031-04-01", ALPS),
};

function tour(
  guide: string,
  title: string,
  price: number,
  gear: string[],
  isFull: boolean,
  day: string,
  start: typeof ALPS,
): Entity {
  return { guide, title, price, gear, isFull, day: new Date(day), start };
}

async function expectTourFilters(tours: Repository): Promise<void> {
  const where = (field: string) => tours.search().where(field);
  const searches = [
    [tours.search(), "abcd"],
    [where("guide").eq("Nordwind"), "ab"],
    [where("guide").not.eq("Nordwind"), "cd"],
    [where("guide").eq("Up/Down"), "c"],
    [where("guide").eq("Höhenweg, Ltd."), "d"],
    [where("guide").eq("Nord*"), "ab"],
    [where("guide").eq("*wind"), "ab"],
    [where("price").eq(20), "c"],
    [where("price").gt(20), "abd"],
    [where("price").lte(35), "cd"],
    [where("price").not.between(10, 35), "ab"],
    [where("isFull").true(), "ad"],
    [where("isFull").not.true(), "bc"],
    [where("day").on("2031-06-01"), "b"],
    [where("day").before(new Date("2031-06-01")), "cd"],
    [where("day").between("2031-03-01", "2031-07-01"), "bd"],
    [where("gear").contain("snow boots"), "c"],
    [where("gear").containOneOf("map", "boots"), "bcd"],
    [where("gear").does.not.contain("coat"), "c"],
    [where("title").match("ferry"), "ad"],
    [where("title").match("quiet risers"), "b"],
    [where("title").does.not.match("ferry"), "bc"],
    [where("title").match("*laci*"), "c"],
    [where("title").match("glasier", { fuzzyMatching: true, levenshteinDistance: 1 }), "c"],
    [where("title").matchExact("quiet canals"), "b"],
    [where("title").matchExact("canals quiet"), ""],
    [where("start").inRadius((circle) => circle.origin(HARBOR).radius(50).miles), "ab"],
    [where("start").not.inRadius((circle) => circle.origin(HARBOR).radius(50).km), "cd"],
    [where("guide").eq("Nordwind").or("title").match("ferry").and("price").gt(50), "ab"],
    [
      where("title")
        .match("locks")
        .or((inner) => inner.where("price").lt(50).and("isFull").false()),
      "ac",
    ],
    [tours.searchRaw("@guide:{Nordwind} @title:quiet @price:[50 +inf]"), "b"],
  ] as const;
  for (const [search, ids] of searches)
    expect((await search.return.allIds()).sort().join(""), search.query).toBe(ids);
}

async function useRepository(redis: RedisClientConnection, dataStructure: "HASH" | "JSON"): Promise<void> {
  const name = `tour${dataStructure}`;
  const tours = new Repository<Entity>(new Schema(name, TOUR_FIELDS, { dataStructure }), redis);
  const idsOf = (found: Entity[]): string => found.map((entity) => entity[EntityId]).join("");
  await tours.createIndex();
  await tours.createIndex();
  for (const [id, entity] of Object.entries(TOURS)) await tours.save(id, entity);

  await expectTourFilters(tours);
  expect(await tours.search().return.count()).toBe(4);
  expect(idsOf(await tours.search().sortAscending("price").return.all({ pageSize: 3 }))).toBe("cdba");
  expect(idsOf(await tours.search().sortDescending("day").return.page(1, 2))).toBe("bd");
  expect(idsOf(await tours.search().sortBy("title").return.all())).toBe("cdba");
  expect(await tours.search().return.minId("price")).toBe("c");
  expect(await tours.search().return.max("price")).toMatchObject(TOURS.a);

  await tours.remove("a");
  await tours.expire("b", 0);
  expect((await tours.search().return.allIds()).sort()).toEqual(["c", "d"]);

  // After a change of the schema, `createIndex` replaces the index.
  await tours.save("e", { ...TOURS.a, language: "Danish" });
  const fields = { ...TOUR_FIELDS, language: { type: "string" } } as const;
  const changed = new Repository<Entity>(new Schema(name, fields, { dataStructure }), redis);
  await changed.createIndex();
  expect(await changed.search().where("language").eq("Danish").return.allIds()).toEqual(["e"]);

  await changed.dropIndex();
  await changed.dropIndex();
  await expect(tours.search().return.all()).rejects.toThrow(/no such index/i);
  expect(await tours.fetch("c")).toMatchObject(TOURS.c);
  await tours.remove("c", "d", "e");
}

test("Redis OM finds hashes and JSON documents while a leader is killed", async () => {
  await throughFailover(async (redis) => {
    const schema = new Schema<Entity>("route", {
      town: { type: "string", path: "$.start.town" },
      lengths: { type: "number[]", path: "$.legs[*].km" },
    });
    const routes = new Repository(schema, redis);
    await routes.createIndex();
    return [
      () => useRepository(redis, "HASH"),
      () => useRepository(redis, "JSON"),
      // This index and its documents outlive the leader.
      async (round) => {
        await routes.save(`r${round}`, { start: { town: "Hall" }, legs: [{ km: -1 }, { km: round }] });
        const inHall = () => routes.search().where("town").eq("Hall");
        expect(await inHall().and("lengths").gte(round).return.allIds()).toEqual([`r${round}`]);
        expect(await inHall().return.count()).toBe(round + 1);
      },
    ];
  });
});

/** In the order of their distance from "boat". */
const NOTES = [
  note("a", "a boat", "ada", 5, "Harbor walks", HARBOR),
  note("b", "bread on a boat, and a second boat", "ada-b", 12, "Harbor food", HARBOR),
  note("c", "a boat in the snow", "grace", 30, "Winter walks", ALPS),
  note("d", "bread", "linus", 45, "Baking", ALPS),
];
const DISTANCES = [0, 1 - 2 / Math.sqrt(5), 1 - 1 / Math.sqrt(2), 1].map((each) => expect.closeTo(each, 5));

function note(
  id: string,
  pageContent: string,
  author: string,
  pages: number,
  title: string,
  at: typeof ALPS,
) {
  const written = new Date(Date.UTC(2031, 0, pages));
  return {
    id,
    pageContent,
    metadata: { author: [author], pages, title, written, at: `${at.longitude},${at.latitude}` },
  };
}

type Scored = readonly (readonly [{ readonly pageContent: string }, number])[];

function noteIds(found: Scored): string {
  return found
    .map(([{ pageContent }]) => NOTES.find((each) => each.pageContent === pageContent)?.id)
    .join("");
}

/** Adds the notes, runs `expectFilters`, and deletes the notes and the index. */
async function useVectorStore(
  redis: RedisClientConnection,
  store: RedisVectorStore | FluentRedisVectorStore,
  expectFilters: () => Promise<void>,
): Promise<void> {
  const keys = NOTES.map(({ id }) => store.keyPrefix + id);
  await store.addDocuments(NOTES, { keys });
  const found = await store.similaritySearchWithScore("boat", 10);
  expect(noteIds(found)).toBe("abcd");
  expect(found.map(([, distance]) => distance)).toEqual(DISTANCES);
  expect(await store.asRetriever(1).invoke("snow")).toMatchObject([{ metadata: { pages: 30 } }]);
  await expectFilters();

  await store.delete({ ids: ["a", "c"] });
  expect(noteIds(await store.similaritySearchWithScore("boat", 10))).toBe("bd");
  expect([await store.dropIndex(), await store.dropIndex()]).toEqual([true, false]);
  // The new index also finds the documents that the old one left.
  await store.addDocuments([NOTES[0]!], { keys });
  expect(noteIds(await store.similaritySearchWithScore("boat", 10))).toBe("abd");
  await store.delete({ deleteAll: true });
  expect(await redis.exists(keys)).toBe(0);
}

async function useBasicStore(redis: RedisClientConnection): Promise<void> {
  const store = new RedisVectorStore(embeddings, {
    redisClient: redis as never,
    indexName: "basic",
    customSchema: {
      author: { type: "TAG", required: true, SORTABLE: true },
      pages: { type: "NUMERIC", SORTABLE: true },
      title: { type: "TEXT" },
    } as never,
  });
  await useVectorStore(redis, store, async () => {
    // These filters search the metadata's JSON text. The store escapes its quotes and colons, so a name and
    // its value are one word.
    const words = ['"pages":5', '"pages":45'];
    expect(noteIds(await store.similaritySearchWithScore("boat", 10, words))).toBe("ad");
    expect(noteIds(await store.similaritySearchWithScore("boat", 10, "*harbor*"))).toBe("ab");
    const boat = await embeddings.embedQuery("boat");
    const filters = [
      [{ author: "ada-b" }, "b"],
      [{ author: ["grace", "ada"] }, "ac"],
      [{ pages: 45 }, "d"],
      [{ pages: { min: 10, max: 30 } }, "bc"],
      [{ title: "walk", pages: { min: 10 } }, "c"],
    ] as const;
    for (const [filter, ids] of filters) {
      const found = await store.similaritySearchVectorWithScoreAndMetadata(boat, 10, filter);
      expect(noteIds(found), JSON.stringify(filter)).toBe(ids);
    }
  });
}

async function useFluentStore(redis: RedisClientConnection): Promise<void> {
  const store = new FluentRedisVectorStore(embeddings, {
    redisClient: redis as never,
    indexName: "fluent",
    ttl: 3_600,
    customSchema: [
      { name: "author", type: "tag" },
      { name: "pages", type: "numeric", options: { sortable: true } },
      { name: "title", type: "text", options: { weight: 2 } },
      { name: "written", type: "numeric" },
      { name: "at", type: "geo" },
    ],
  });
  const filters: [FilterExpression, string][] = [
    [Tag("author").eq("ada-b"), "b"],
    [Tag("author").eq(["ada", "linus"]), "ad"],
    [Tag("author").ne("ada"), "bcd"],
    [Num("pages").between(12, 30), "bc"],
    [Num("pages").gt(12), "cd"],
    [Num("pages").ne(12), "acd"],
    [Text("title").eq("Harbor walks"), "a"],
    [Text("title").match("walk"), "ac"],
    [Text("title").wildcard("harb*"), "ab"],
    [Text("title").fuzzy("vintar"), "c"],
    [Geo("at").within(ALPS.longitude, ALPS.latitude, 10, "km"), "cd"],
    [Geo("at").outside(ALPS.longitude, ALPS.latitude, 10, "mi"), "ab"],
    [Timestamp("written").lt(new Date("2031-01-20")), "ab"],
    [Text("title").match("harbor").and(Num("pages").lt(10)).or(Tag("author").eq("linus")), "ad"],
    [Custom("(@content:bread @pages:[0 20])"), "b"],
  ];
  await useVectorStore(redis, store, async () => {
    for (const [filter, ids] of filters)
      expect(noteIds(await store.similaritySearchWithScore("boat", 10, filter)), `${filter}`).toBe(ids);
  });
}

test("LangChain's vector stores find the nearest documents while a leader is killed", async () => {
  await throughFailover(async (redis) => {
    const log = new RedisVectorStore(embeddings, {
      redisClient: redis as never,
      indexName: "log",
      indexOptions: { ALGORITHM: "FLAT", DISTANCE_METRIC: "L2" } as never,
    });
    return [
      () => useBasicStore(redis),
      () => useFluentStore(redis),
      // The store numbers its keys by the count in FT.INFO, so a count that is too low overwrites a document.
      async (round) => {
        await log.addVectors([[round, 0]], [{ pageContent: `entry ${round}`, metadata: {} }]);
        const found = await log.similaritySearchVectorWithScore([round, 0], round + 2);
        const squares = Array.from({ length: round + 1 }, (_, age) => age ** 2);
        expect(found.map(([, distance]) => distance)).toEqual(squares);
      },
    ];
  });
});

type Saver = RedisSaver | ShallowRedisSaver;

/** `kept` are the steps that the saver keeps of the steps 0 to 2, the newest first. */
async function useSaver(saver: Saver, thread: string, kept: number[]): Promise<void> {
  const config = { configurable: { thread_id: thread, checkpoint_ns: "" } };
  let last: Parameters<Saver["put"]>[0] = config;
  for (const step of [0, 1, 2]) {
    const versions = { text: step + 1 };
    const checkpoint = { ...emptyCheckpoint(), channel_values: { text: step }, channel_versions: versions };
    last = await saver.put(
      last,
      checkpoint,
      { source: step ? "loop" : "input", step, parents: {} },
      versions,
    );
    const savedAt = Date.now();
    await eventually("the next millisecond, by which checkpoints are sorted", () => Date.now() > savedAt);
  }
  const steps = async (options: object = {}): Promise<unknown[]> =>
    await Array.fromAsync(saver.list(config, options), ({ metadata }) => metadata?.step);

  expect((await saver.get(config))?.channel_values).toEqual({ text: 2 });
  expect(await steps()).toEqual(kept);
  expect(await steps({ limit: 1 })).toEqual([2]);
  expect(await steps({ filter: { source: "loop" } })).toEqual(kept.filter((step) => step > 0));
  expect(await steps({ filter: { step: 1 } })).toEqual(kept.filter((step) => step === 1));
  if (saver instanceof RedisSaver) expect(await steps({ before: last })).toEqual([1, 0]);

  await saver.putWrites(last, [["text", "pending"]], "task-1");
  expect((await saver.getTuple(last))?.pendingWrites).toEqual([["task-1", "text", "pending"]]);
  await saver.deleteThread(thread);
  expect(await saver.getTuple(config)).toBeUndefined();
  expect(await steps()).toEqual([]);
}

/**
 * Returns a use of a graph that stops to ask for a number, and adds it to the total of one lasting thread.
 */
function graphUse(checkpointer: RedisSaver): Use {
  const state = Annotation.Root({
    total: Annotation<number>({ reducer: (a, b) => a + b, default: () => 0 }),
  });
  const graph = new StateGraph(state)
    .addNode("ask", () => ({ total: interrupt<string, number>("How many?") }))
    .addEdge(START, "ask")
    .compile({ checkpointer });
  const config = { configurable: { thread_id: "sum" }, durability: "sync" } as const;
  return async (round) => {
    await graph.invoke({ total: 1 }, config);
    expect((await graph.getState(config)).next).toEqual(["ask"]);
    expect(await graph.invoke(new Command({ resume: 9 }), config)).toEqual({ total: 10 * (round + 1) });
  };
}

async function useStore(store: RedisStore): Promise<void> {
  const keys = async (...args: Parameters<RedisStore["search"]>): Promise<string[]> =>
    (await store.search(...args)).map(({ key }) => key);
  const shelf = ["notes", "user-1"];
  await store.put(shelf, "a", { text: "snow" });
  for (const { id, pageContent, metadata } of NOTES)
    await store.put(shelf, id, { text: pageContent, pages: metadata.pages });
  await store.put(["people"], "ada@example.com", { text: "boat" }, { index: false });

  expect((await store.get(shelf, "a"))?.value).toEqual({ text: "a boat", pages: 5 });
  expect((await store.get(["people"], "ada@example.com"))?.value).toEqual({ text: "boat" });
  expect(await store.get(shelf, "missing")).toBeNull();
  expect(await keys(["notes"])).toEqual(["d", "c", "b", "a"]);
  expect(await keys(["notes"], { filter: { pages: { $gt: 20 } } })).toEqual(["d", "c"]);
  expect(await store.listNamespaces()).toEqual([shelf, ["people"]]);
  expect(await store.getStatistics()).toMatchObject({ totalDocuments: 5, vectorDocuments: 4 });

  // The store sends no SORTBY. As in Redis, the words of a namespace then rank the nearest items.
  const nearest = await store.search(["notes"], { query: "boat" });
  expect(nearest.sort((a, b) => b.score! - a.score!)).toMatchObject([
    { key: "a", score: expect.closeTo(1, 5) },
    { key: "b" },
    { key: "c" },
    { key: "d", score: expect.closeTo(0.5, 5) },
  ]);
  expect((await keys(["notes"], { query: "bread", limit: 2 })).sort()).toEqual(["b", "d"]);
  expect(await keys([], { query: "boat", similarityThreshold: 0.9 })).toEqual(["a", "b"]);

  await store.batch(NOTES.map(({ id }) => ({ namespace: shelf, key: id, value: null })));
  expect(await keys([], { query: "boat" })).toEqual([]);
  expect(await keys([])).toEqual(["ada@example.com"]);
}

test("LangGraph's savers and store keep their state while a leader is killed", async () => {
  await throughFailover(async (_, url, cleanup) => {
    const ttl = { defaultTTL: 60, refreshOnRead: true };
    const saver = cleanup.adopt(await RedisSaver.fromUrl(url, ttl), (each) => each.end());
    const shallow = cleanup.adopt(await ShallowRedisSaver.fromUrl(url, ttl), (each) => each.end());
    const index = { dims: TOPICS.length, embed: embeddings, fields: ["text"] };
    const store = cleanup.adopt(await RedisStore.fromConnString(url, { index }), (each) => each.close());
    return [
      (round) => useSaver(saver, `ada@example.com:${round}`, [2, 1, 0]),
      (round) => useSaver(shallow, `shallow-${round}`, [2]),
      // The shallow saver runs no graph. Its `putWrites` reads and rewrites the checkpoint without a
      // transaction, and so can undo a concurrent `put`, also on Redis.
      graphUse(saver),
      () => useStore(store),
    ];
  });
});
