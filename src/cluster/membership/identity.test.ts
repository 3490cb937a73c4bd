import { expect, test } from "bun:test";
import { type FeatureLevel, THIS_LEVEL, THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { nodeId } from "../../../protocol/ids.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { memberAt, type NodeConfig } from "../../settings/config.ts";
import { type Identity, knownNodeIn, readIdentity, writeIdentity } from "./identity.ts";

const DIRECTORY = "data/n1";
const config = (changes: Partial<NodeConfig> = {}): NodeConfig => ({
  id: nodeId("n1"),
  host: "127.0.0.1",
  port: 7001,
  dataDirectory: DIRECTORY,
  members: ["n1", "n2"].map((id, place) => memberAt(nodeId(id), "127.0.0.1", 7001 + place)),
  shards: 8,
  logLevel: "info",
  ...changes,
});

function directory() {
  const fs = new MemoryFileSystem();
  fs.makeDirectory(DIRECTORY);
  return { fs, random: seededRandom(1) };
}

test("a new data directory gets an identity, which later starts find", () => {
  const env = directory();
  const made = readIdentity(env, config());
  expect(made.isNew).toBe(true);
  expect(made.identity).toMatchObject({
    initialMembers: [
      { id: "n1", address: "127.0.0.1:7001" },
      { id: "n2", address: "127.0.0.1:7002" },
    ],
    settings: { shards: 8, replicas: 3, virtualNodes: 150 },
  });
  writeIdentity(env.fs, DIRECTORY, made.identity);
  expect(readIdentity(env, config())).toEqual({ identity: made.identity, isNew: false, newSeeds: [] });
  // Later starts need neither --peers nor --shards.
  const untold = config({ members: [], shards: undefined });
  expect(readIdentity(env, untold)).toEqual({ identity: made.identity, isNew: false, newSeeds: [] });
});

test("lost nodes are remembered, and a directory without any looks like one of the first release", () => {
  const env = directory();
  const { identity } = readIdentity(env, config());
  writeIdentity(env.fs, DIRECTORY, identity);
  const text = () => new TextDecoder().decode(env.fs.readFile(`${DIRECTORY}/identity.json`));
  expect(text()).not.toContain("lost");
  writeIdentity(env.fs, DIRECTORY, { ...identity, lost: [nodeId("n2")] });
  expect(readIdentity(env, config()).identity.lost).toEqual([nodeId("n2")]);
});

test("a new volume with `lost+found` is a new directory, one with other files is not", () => {
  const env = directory();
  env.fs.makeDirectory(`${DIRECTORY}/lost+found`);
  expect(readIdentity(env, config()).isNew).toBe(true);
  env.fs.writeFile(`${DIRECTORY}/notes.txt`, utf8("mine"));
  expect(() => readIdentity(env, config())).toThrow("it contains notes.txt, but no identity.json");
});

test("a node is alone, or joins a cluster and remembers the seeds", () => {
  const env = directory();
  const alone = readIdentity(env, config({ members: [], address: "db1:7001" })).identity;
  expect(alone.initialMembers).toEqual([{ id: nodeId("n1"), address: "db1:7001" }]);
  const joins = config({ members: [], seeds: ["db2:7001"] });
  const { identity } = readIdentity(env, joins);
  expect(identity).toMatchObject({ initialMembers: [], seeds: ["db2:7001"] });
  writeIdentity(env.fs, DIRECTORY, identity);
  expect(readIdentity(env, config({ members: [] })).identity.seeds).toEqual(["db2:7001"]);
  expect(readIdentity(env, { ...joins, seeds: ["db3:1"] }).identity.seeds).toEqual(["db3:1"]);
});

test("invalid cluster settings are refused before anything is written", () => {
  for (const [wrong, why] of [
    [{ shards: 12 }, "a power of two from 1 to 1024, found 12"],
    [{ replicas: 17 }, "from 1 to 16, found 17"],
    [{ virtualNodes: 0 }, "from 1 to 10000, found 0"],
  ] as const) {
    expect(() => readIdentity(directory(), config(wrong))).toThrow(why);
  }
});

test("the data directory of another node or cluster is refused with advice", () => {
  const env = directory();
  const { identity } = readIdentity(env, config());
  writeIdentity(env.fs, DIRECTORY, identity);
  const refusal = (changes: Partial<NodeConfig>) => () => readIdentity(env, config(changes));
  expect(refusal({ id: nodeId("n2") })).toThrow(
    "belongs to node n1, not to n2; nothing was changed. Use --id n1,",
  );
  expect(refusal({ shards: 4 })).toThrow("can't be changed to 4; nothing was changed. Omit --shards,");
  expect(refusal({ replicas: 5 })).toThrow("a cluster with --replicas 3, which can't be changed to 5");
  expect(refusal({ members: config().members.slice(0, 1) })).toThrow(
    "belongs to a cluster of n1, n2, not of n1; nothing was changed. --peers lists the initial members",
  );
  // Once the node knows the settings of the cluster, these count.
  const settings = { shards: 16, replicas: 3, virtualNodes: 150 };
  writeIdentity(env.fs, DIRECTORY, {
    ...identity,
    metadata: { ...identity.metadata, clusterId: "aa", settings },
  });
  expect(refusal({ shards: 8 })).toThrow("a cluster with --shards 16, which can't be changed to 8");
  // The number of replicas of an existing cluster can change, so the flag must not prevent a restart.
  expect(refusal({ shards: 16, replicas: 5 })).not.toThrow();
});

test("--join and --peers that contradict the directory are refused with both values", () => {
  const env = directory();
  const refusal = (identity: Identity, changes: Partial<NodeConfig>) => () => {
    writeIdentity(env.fs, DIRECTORY, identity);
    readIdentity(env, config({ members: [], ...changes }));
  };
  const fact = { address: "db:1", labels: {}, state: "member", successor: "" } as const;
  const among = (identity: Identity, ...ids: string[]): Identity => {
    const nodes = Object.fromEntries(ids.map((id) => [id, fact]));
    return {
      ...identity,
      metadata: { ...identity.metadata, clusterId: "aa", settings: identity.settings, nodes },
    };
  };
  const alone = readIdentity(env, config({ members: [] })).identity;
  const joins = { seeds: ["db2:7001"] };
  expect(refusal(alone, joins)).toThrow(
    "belongs to a cluster of its own, not to the one at db2:7001; nothing was changed. To serve its data, omit --join",
  );
  expect(refusal(among(alone, "n1"), joins)).toThrow("a cluster of its own, not to the one at db2:7001");
  expect(refusal(among(alone, "n1", "n2"), joins)).not.toThrow();
  const joined = among({ ...alone, initialMembers: [] }, "n1", "n2");
  expect(refusal(joined, { members: config().members })).not.toThrow();
  expect(
    refusal(joined, { members: [memberAt(nodeId("n1"), "a", 1), memberAt(nodeId("n9"), "a", 2)] }),
  ).toThrow("belongs to the cluster of n1, n2, which has no n9; nothing was changed. Omit --peers");
});

test("a directory says where its node was started, and with which labels", () => {
  const env = directory();
  expect(knownNodeIn(env.fs, DIRECTORY)).toBeUndefined();
  const told = config({ host: "0.0.0.0", port: 17_799, address: "db1:7001", labels: { zone: "x" } });
  writeIdentity(env.fs, DIRECTORY, readIdentity(env, told).identity);
  expect(knownNodeIn(env.fs, DIRECTORY)).toEqual({
    id: nodeId("n1"),
    host: "0.0.0.0",
    port: 17_799,
    address: "db1:7001",
    labels: { zone: "x" },
    security: { requires: [] },
    isDerived: false,
    isMember: true,
  });
});

test.each([
  ["garbage", "cannot read data/n1/identity.json: JSON Parse error"],
  ["", "cannot read data/n1/identity.json: JSON Parse error"],
  ["null", "it is incomplete; nothing was changed"],
  ["{}", "it is incomplete"],
  ['{"format":2,"node":"n1"}', "it is incomplete"],
  [
    '{"format":4,"node":"n1"}',
    "it has format 4, but this version of Flotilla reads only formats 2 and 3; nothing was changed",
  ],
])("an identity that reads %p is refused", (text, sentence) => {
  const env = directory();
  env.fs.writeFile(`${DIRECTORY}/identity.json`, utf8(text));
  expect(() => readIdentity(env, config())).toThrow(sentence);
});

test("every flipped bit is detected, or harmless", () => {
  const env = directory();
  const { identity } = readIdentity(env, config());
  writeIdentity(env.fs, DIRECTORY, identity);
  const path = `${DIRECTORY}/identity.json`;
  const whole = env.fs.readFile(path);
  for (let bit = 0; bit < 8 * whole.length; bit++) {
    const bytes = whole.slice();
    bytes[bit >> 3]! ^= 1 << (bit & 7);
    env.fs.writeFile(path, bytes);
    let found: unknown;
    try {
      found = readIdentity(env, config()).identity;
    } catch (error) {
      expect((error as Error).message).toStartWith(`cannot read ${path}: `);
      continue;
    }
    expect(found).toEqual(identity);
  }
});

/** A file of the first release. */
const RELEASED = `{
  "format": 2,
  "node": "n1",
  "incarnation": "813d395b93679ac8",
  "founders": [
    {
      "id": "n1",
      "address": "127.0.0.1:7001"
    },
    {
      "id": "n2",
      "address": "127.0.0.1:7002"
    }
  ],
  "seeds": [],
  "settings": {
    "shards": 2,
    "replicas": 3,
    "virtualNodes": 150
  },
  "founding": {
    "noted": {
      "n2": "i2"
    },
    "isNotedByAll": true
  },
  "promiseMs": 200,
  "facts": {
    "version": 3,
    "clusterId": "c1",
    "settings": {
      "shards": 2,
      "replicas": 3,
      "virtualNodes": 150
    },
    "incarnations": {
      "n1": "i1",
      "n2": "i2"
    },
    "nodes": {
      "n1": {
        "address": "a:1",
        "labels": {},
        "state": "member",
        "successor": ""
      }
    },
    "first": [
      [
        "n1",
        "n2"
      ],
      [
        "n1",
        "n2"
      ]
    ]
  },
  "checksum": "97824d088b5fcc28"
}
`;

test("an identity of the first release opens, and is written in the current format", () => {
  const env = directory();
  const path = `${DIRECTORY}/identity.json`;
  const file = env.fs.open(path, "create");
  file.write(utf8(RELEASED), 0, RELEASED.length, 0);
  file.close();
  const { identity } = readIdentity(env, config({ members: [], shards: undefined }));
  expect(identity).toMatchObject({
    initialMembers: [
      { id: "n1", address: "127.0.0.1:7001" },
      { id: "n2", address: "127.0.0.1:7002" },
    ],
    bootstrap: { incarnations: { n2: "i2" }, isRecordedByAll: true },
    metadata: {
      clusterId: "c1",
      initialVoters: [
        ["n1", "n2"],
        ["n1", "n2"],
      ],
    },
  });
  expect(knownNodeIn(env.fs, DIRECTORY)).toMatchObject({ id: "n1", host: "a", port: 1, isDerived: true });
  writeIdentity(env.fs, DIRECTORY, identity);
  expect(JSON.parse(fromUtf8(env.fs.readFile(path))).format).toBe(3);
  expect(readIdentity(env, config({ members: [], shards: undefined })).identity).toEqual(identity);
});

test("a version refuses the file of a later feature level", () => {
  const env = directory();
  const { identity } = readIdentity(env, config());
  const write = (level: FeatureLevel) =>
    writeIdentity(env.fs, DIRECTORY, {
      ...identity,
      metadata: { ...identity.metadata, featureLevel: level },
    });
  write(THIS_LEVEL);
  expect(readIdentity(env, config()).identity.metadata.featureLevel).toEqual(THIS_LEVEL);
  write({ level: THIS_PROGRAM.featureLevel + 1, since: "3.1.0" });
  expect(() => readIdentity(env, config())).toThrow(
    "its cluster uses feature level 11, but this is Flotilla 0.10.0 (feature level 10); start Flotilla 3.1.0 or later; nothing was changed",
  );
});

test.each<[Partial<NodeConfig>, NodeConfig["groups"]]>([
  [{ shards: undefined }, "auto"],
  [{ shards: undefined, redirect: "moved" }, "auto"],
  [{ shards: 64 }, "auto"],
  [{ groups: 2 }, 2],
])("%j chooses the groups %p, which a restart cannot change", (flags, groups) => {
  const env = directory();
  writeIdentity(env.fs, DIRECTORY, readIdentity(env, config(flags)).identity);
  expect(readIdentity(env, config(flags)).identity.settings.groups).toBe(groups);
  expect(() => readIdentity(env, config({ ...flags, groups: 3 }))).toThrow("Omit --groups");
});

test("a cluster cannot have more groups than shards", () => {
  expect(() => readIdentity(directory(), config({ groups: 9 }))).toThrow("number of shards (8), found 9");
});
