import { expect, test } from "bun:test";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import { keyspaceId, nodeId } from "../../../protocol/ids.ts";
import { NO_METADATA, type NodeFact, type SystemCommand } from "./cluster-metadata.ts";
import {
  decodeSystemCommand,
  dumpMetadata,
  encodeSystemCommand,
  restoreMetadata,
  storedMetadataSchema,
} from "./system-encoding.ts";
import { applied } from "./system-machine.ts";

const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"].map(nodeId) as [never, never, never, never];
const member = (address: string, labels = {}): NodeFact => ({
  address,
  labels,
  state: "member",
  successor: "",
});

/** Commands, each with the bytes that the first release wrote for it. */
const COMMANDS: readonly (readonly [SystemCommand, string])[] = [
  [
    {
      kind: "bootstrap",
      clusterId: "c1",
      settings: { shards: 2, replicas: 2, virtualNodes: 150 },
      nodes: { n1: member("a:1", { zone: "x" }), n2: member("b:2"), n3: member("c:3") },
      incarnations: { n1: "i1", n2: "i2", n3: "i3" },
      sets: [
        [n1, n2],
        [n3, n1],
      ],
      systemVoters: [n1, n2, n3],
    },
    "a7646b696e6465666f756e6469636c757374657249646263316873657474696e6773a36673686172647302687265" +
      "706c69636173026c7669727475616c4e6f6465731896656e6f646573a3626e31a4676164647265737363613a3166" +
      "6c6162656c73a1647a6f6e656178657374617465666d656d62657269737563636573736f7260626e32a467616464" +
      "7265737363623a32666c6162656c73a0657374617465666d656d62657269737563636573736f7260626e33a46761" +
      "64647265737363633a33666c6162656c73a0657374617465666d656d62657269737563636573736f72606c696e63" +
      "61726e6174696f6e73a3626e31626931626e32626932626e3362693364736574738282626e31626e3282626e3362" +
      "6e316c73797374656d566f7465727383626e31626e32626e33",
  ],
  [
    { kind: "admit", node: n4, incarnation: "i4", address: "d:4", labels: { host: "h" } },
    "a5646b696e646561646d6974646e6f6465626e346b696e6361726e6174696f6e626934676164647265737363643a" +
      "34666c6162656c73a164686f73746168",
  ],
  [
    { kind: "changeState", node: n4, state: "draining", successor: "" },
    "a4646b696e64657374617465646e6f6465626e3465737461746568647261696e696e6769737563636573736f7260",
  ],
  [
    { kind: "changeState", node: n4, state: "member", successor: "" },
    "a4646b696e64657374617465646e6f6465626e34657374617465666d656d62657269737563636573736f7260",
  ],
  [
    {
      kind: "changeReplicas",
      changes: [
        { shard: 0, version: 1, desiredVoters: [n1, n3] },
        { shard: 1, version: 1, desiredVoters: [n3, n1], desiredLearners: [n4, n1], promoted: [n1] },
      ],
    },
    "a2646b696e646677616e746564676368616e67657382a3657368617264006776657273696f6e016677616e746564" +
      "82626e31626e33a5657368617264016776657273696f6e016677616e74656482626e33626e3166636f7069657382" +
      "626e34626e316870726f6d6f74656481626e31",
  ],
  [{ kind: "systemVoters", voters: [n1] }, "a2646b696e646c73797374656d566f7465727366766f7465727381626e31"],
  [
    {
      kind: "reportMembers",
      reports: [{ shard: 0, term: 2, index: 5, voters: [n1, n3], outgoing: [n1, n2], learners: [n4] }],
    },
    "a2646b696e646661637475616c677265706f72747381a665736861726400647465726d0265696e6465780566766f" +
      "7465727382626e31626e33686f7574676f696e6782626e31626e32686c6561726e65727381626e34",
  ],
  [
    { kind: "createKeyspace", name: "k", token: 7 },
    "a3646b696e646e6372656174654b65797370616365646e616d65616b65746f6b656e07",
  ],
  [{ kind: "dropKeyspace", id: keyspaceId(1) }, "a2646b696e646c64726f704b6579737061636562696401"],
];

/** The snapshot of the metadata that these commands make, as the first release wrote it. */
const DUMP =
  "a86776657273696f6e0969636c757374657249646263316873657474696e6773a36673686172647302687265706c" +
  "69636173026c7669727475616c4e6f64657318966c696e6361726e6174696f6e73a4626e31626931626e32626932" +
  "626e33626933626e34626934656e6f646573a4626e31a4676164647265737363613a31666c6162656c73a1647a6f" +
  "6e656178657374617465666d656d62657269737563636573736f7260626e32a4676164647265737363623a32666c" +
  "6162656c73a0657374617465666d656d62657269737563636573736f7260626e33a4676164647265737363633a33" +
  "666c6162656c73a0657374617465666d656d62657269737563636573736f7260626e34a4657374617465666d656d" +
  "62657269737563636573736f7260676164647265737363643a34666c6162656c73a164686f737461686673686172" +
  "647382a665666972737482626e31626e326677616e74656482626e31626e3366636f70696573806870726f6d6f74" +
  "6564806776657273696f6e056661637475616ca5647465726d0265696e6465780566766f7465727382626e31626e" +
  "33686f7574676f696e6782626e31626e32686c6561726e65727381626e34a665666972737482626e31626e336677" +
  "616e74656482626e33626e3166636f7069657381626e346870726f6d6f746564806776657273696f6e0566616374" +
  "75616ca5647465726d0065696e6465780066766f7465727382626e31626e33686f7574676f696e6780686c656172" +
  "6e657273806c73797374656d566f7465727381626e31696b6579737061636573a46776657273696f6e02646e6578" +
  "74026564726f707301646c69766580";

const hexOf = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
const bytesOf = (hex: string) => new Uint8Array(Buffer.from(hex, "hex"));

test("commands are written as the first release wrote them, and read back", () => {
  for (const [command, hex] of COMMANDS) {
    expect(hexOf(encodeSystemCommand(command))).toBe(hex);
    expect(decodeSystemCommand(bytesOf(hex))).toEqual(command);
  }
});

test("a snapshot of the first release restores the metadata", () => {
  let metadata = NO_METADATA;
  for (const [command] of COMMANDS)
    metadata = { ...applied(metadata, command), version: metadata.version + 1 };
  const dump = storedMetadataSchema(decodeObject(bytesOf(DUMP)), "metadata");
  expect(restoreMetadata(dump)).toEqual(metadata);
  expect(dumpMetadata(metadata)).toMatchObject(dump);
});

test("above the first level, a snapshot has the level and the programs", () => {
  const programs = { n1: { version: "0.2.0", featureLevel: 2 } };
  const metadata = { ...NO_METADATA, featureLevel: { level: 2, since: "0.2.0" }, programs };
  const dump = storedMetadataSchema(decodeObject(encodeObject(dumpMetadata(metadata))), "metadata");
  expect(restoreMetadata(dump)).toEqual(metadata);
});

test("a node that is too old for a command stops, and names the version that it needs", () => {
  const next = { level: 99, since: "9.0.0" };
  const raise: SystemCommand = { kind: "raiseLevel", to: next, programs: {} };
  expect(() => decodeSystemCommand(encodeSystemCommand(raise))).toThrow(
    "start the node with Flotilla 9.0.0 or later",
  );
  // A command of a later version, whose name means nothing here.
  const unknown = encodeObject({ kind: "later", requires: next });
  expect(() => decodeSystemCommand(unknown)).toThrow(
    'the command "later" in the log of the system group needs feature level 99',
  );
});
