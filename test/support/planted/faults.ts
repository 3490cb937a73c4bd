/** The faults that a copy may meet, and the copies to which each applies. */
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { connect } from "../../../src/client/client.ts";
import { run } from "../server/redis-peers.ts";
import { DATABASES, NAMED_KEYSPACE } from "./contents.ts";
import { type COPIES, FOLLOWED, type Scene } from "./copies.ts";
import { ALLOWED_KEYS, PASSWORD, type Side, USER, write } from "./sides.ts";

type CopyName = keyof typeof COPIES;

export interface Fault {
  readonly name: string;
  readonly copies: readonly CopyName[];
  /** Whether the fault spares all keys of the data except the victim. */
  readonly sparesData?: boolean;
  /** Runs after the sides were filled. */
  plant(scene: Scene): unknown;
}

const SCANS: readonly CopyName[] = ["import", "import as a mirror", "compare"];
const FROM_SERVER: readonly CopyName[] = [...SCANS, "import as a replica"];
const FOLLOWING: readonly CopyName[] = ["import as a replica", "import as a mirror", "export to a server"];
const EXPORTS: readonly CopyName[] = ["export to an RDB file", "export and import of JSON Lines"];
const SAVES: readonly CopyName[] = [...EXPORTS, "backup and restore"];
const BACKUPS: readonly CopyName[] = [
  "backup and restore",
  "backup --follow and restore",
  "restore --prefix",
];
const FILES: readonly CopyName[] = ["import of an RDB file", "export and import of JSON Lines", ...BACKUPS];

/** A key outside `ALLOWED_KEYS`. */
const FORBIDDEN = { database: 0, key: "forbidden" };
/** The name and the value of a string. In a snapshot and in a payload, its type and its length precede it. */
const STRANGE = "strange value";
const UNKNOWN_RDB_TYPE = "\x63";

export const FAULTS: readonly Fault[] = [
  {
    name: "a database that the source's INFO hides",
    copies: SCANS,
    plant: (scene) => hideDatabase(scene, scene.source),
  },
  {
    name: "a database that the target's INFO hides",
    copies: ["export to a server"],
    plant: (scene) => hideDatabase(scene, scene.target),
  },
  {
    name: "a database above 15",
    sparesData: true,
    copies: [...FROM_SERVER, "import of an RDB file"],
    plant: async ({ source, random, victim }) => {
      await write(source, { ...victim, database: 16 + random.below(DATABASES - 16) }, "above");
    },
  },
  {
    name: "a named keyspace",
    copies: [...SAVES, "export to a server"],
    plant: async ({ source, victim }) => {
      using client = await connect(source.address);
      await client.createKeyspace(NAMED_KEYSPACE);
      await write(source, { ...victim, database: NAMED_KEYSPACE }, "named");
    },
  },
  {
    name: "a key that the source refuses to the user",
    sparesData: true,
    copies: [...SCANS, ...SAVES],
    plant: (scene) => forbidKey(scene, scene.source),
  },
  {
    name: "a key that the target refuses to the user",
    sparesData: true,
    copies: ["import", "export to a server", "compare"],
    plant: (scene) => forbidKey(scene, scene.target),
  },
  {
    name: "a key that the source cannot dump",
    sparesData: true,
    copies: SCANS,
    plant: async (scene) => {
      const { source, victim } = scene;
      await write(source, victim, "not in the target");
      const dump = `*2\r\n${bulk("DUMP")}${bulk(victim.key)}`;
      scene.wasMet = editing(source, (text) => text.replaceAll(dump, `*1\r\n${bulk("DUMP")}`));
    },
  },
  {
    name: "a key that is too long for the target",
    sparesData: true,
    copies: [...FROM_SERVER, "import of an RDB file"],
    plant: async ({ source, victim }) => {
      await write(source, { ...victim, key: victim.key.padEnd(KEY_BYTES_MAX + 1, "x") }, "long");
    },
  },
  {
    name: "a type that Flotilla does not know",
    sparesData: true,
    copies: FROM_SERVER,
    plant: async (scene) => {
      const { source, victim } = scene;
      await write(source, { ...victim, key: STRANGE }, STRANGE);
      const rest = String.fromCharCode(STRANGE.length) + STRANGE;
      scene.wasMet = editing(source, (text) => text.replaceAll(`\0${rest}`, UNKNOWN_RDB_TYPE + rest));
    },
  },
  {
    name: "a type that Redis does not know",
    sparesData: true,
    copies: ["export to a server"],
    plant: async ({ source }) => {
      await run(source.client, [["JSON.SET", "data:document", "$", "[1]"]]);
    },
  },
  {
    name: "an unknown type in the file",
    copies: ["export and import of JSON Lines"],
    plant: (scene) => changeFile(scene, (text) => text.replace('"type":"set"', '"type":"graph"')),
  },
  {
    name: "a lost notification",
    copies: ["import as a mirror"],
    plant: (scene) => loseNotifications(scene, ["SET", scene.victim.key, "not announced"]),
  },
  {
    name: "a lost notification of an MSET",
    copies: ["import as a mirror"],
    plant: (scene) => loseNotifications(scene, ["MSET", "a", "1", scene.victim.key, "not announced"]),
  },
  {
    name: "a lost notification of a RENAME",
    copies: ["import as a mirror"],
    plant: (scene) => loseNotifications(scene, ["RENAME", scene.victim.key, "renamed"]),
  },
  {
    name: "another value in the target",
    sparesData: true,
    copies: [
      "import",
      "import of an RDB file",
      "export and import of JSON Lines",
      "backup and restore",
      "compare",
    ],
    plant: async ({ target, victim }) => {
      await write(target, victim, "foreign");
    },
  },
  {
    name: "a write to the target",
    copies: [...FOLLOWING, "import as a replica with --no-read-only"],
    plant: (scene) => {
      scene.whileFollowing = () => write(scene.target, scene.victim, "foreign");
    },
  },
  {
    name: "a write to a key that was read",
    copies: ["import", "import as a mirror"],
    plant: async (scene) => {
      const { source, victim } = scene;
      await write(source, victim, STRANGE);
      let isWritten = false;
      source.relay.edit = async (text) => {
        if (!isWritten && text.includes(STRANGE)) isWritten = (await write(source, victim, "new")) === "+OK";
        return text;
      };
      scene.wasMet = () => isWritten;
    },
  },
  { name: "transactions across the groups", copies: SAVES, plant: (scene) => writeRounds(scene, true) },
  { name: "writes to the groups in turn", copies: SAVES, plant: (scene) => writeRounds(scene, false) },
  {
    name: "a dropped connection to the source",
    copies: [...FROM_SERVER, ...SAVES, "export to a server"],
    plant: (scene) => cutAt(scene, scene.source, scene.victim.key),
  },
  {
    name: "a dropped connection to the target",
    copies: [...FROM_SERVER, "export to a server", "backup and restore", "restore --prefix"],
    plant: (scene) => cutAt(scene, scene.target, scene.victim.key),
  },
  {
    name: "a connection to the source that drops with a later write",
    copies: [...FOLLOWING, "backup --follow and restore"],
    plant: (scene) => cutAt(scene, scene.source, FOLLOWED.key),
  },
  {
    name: "a connection to the target that drops with a later write",
    copies: FOLLOWING,
    plant: (scene) => cutAt(scene, scene.target, FOLLOWED.key),
  },
  {
    name: "a truncated file",
    copies: FILES,
    plant: (scene) =>
      onRandomFile(scene, (path) => truncateSync(path, scene.random.below(statSync(path).size))),
  },
  {
    name: "a file that lacks its last lines",
    copies: ["export and import of JSON Lines"],
    plant: (scene) =>
      changeFile(scene, (text) => {
        const lines = text.split(/(?<=\n)/);
        return lines.slice(0, 1 + scene.random.below(lines.length - 2)).join("");
      }),
  },
  {
    name: "zeros in a file",
    copies: FILES,
    plant: (scene) =>
      changeFile(scene, (text) => {
        const at = scene.random.below(text.length);
        return text.slice(0, at) + "\0".repeat(16) + text.slice(at + 16);
      }),
  },
  {
    // JSON Lines has no checksum, because users edit it.
    name: "a flipped bit in a file",
    copies: ["import of an RDB file", ...BACKUPS],
    plant: (scene) =>
      changeFile(scene, (text) => {
        const at = scene.random.below(text.length);
        const flipped = String.fromCharCode(text.charCodeAt(at) ^ (1 << scene.random.below(8)));
        return text.slice(0, at) + flipped + text.slice(at + 1);
      }),
  },
  { name: "a missing file", copies: BACKUPS, plant: (scene) => onRandomFile(scene, rmSync) },
];

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

/** The result tells whether `edit` has changed anything. */
function editing({ relay }: Side, edit: (text: string) => string | undefined): () => boolean {
  let isMet = false;
  relay.edit = (text) => {
    const edited = edit(text);
    isMet ||= edited !== text;
    return edited;
  };
  return () => isMet;
}

/** Drops the notifications of the victim, which `command` changes. */
function loseNotifications(scene: Scene, command: readonly string[]): void {
  const { source, victim } = scene;
  scene.whileFollowing = () => run(source.client, [["SELECT", `${victim.database}`], command]);
  const message = new RegExp(`\\*4\r\n\\$8\r\npmessage\r\n(?:.*\r\n){5}${victim.key}\r\n`, "g");
  scene.wasMet = editing(source, (text) => text.replaceAll(message, ""));
}

/** Breaks the first connection that carries the key, in either direction. */
function cutAt(scene: Scene, side: Side, key: string): void {
  const isMet = editing(side, (text) => (!isMet() && text.includes(key) ? undefined : text));
  scene.wasMet = isMet;
}

/** Renames the database's line, so that the reply keeps its length. */
async function hideDatabase({ data, victim }: Scene, side: Side): Promise<void> {
  const database = data.emptyDatabase;
  await write(side, { ...victim, database }, "hidden");
  editing(side, (text) => text.replaceAll(`\ndb${database}:keys=`, `\nxx${database}:keys=`));
}

async function forbidKey(scene: Scene, side: Side): Promise<void> {
  await write(scene.source, FORBIDDEN, "private");
  await run(side.client, [
    ["ACL", "SETUSER", USER, "on", `>${PASSWORD}`, "+@all", "resetkeys", ...ALLOWED_KEYS],
  ]);
  scene.loginAt = side;
}

/**
 * While the requests of the command pass, sets keys of all groups to the number of the round, either at once
 * or in their order. At the end, the source returns to the only moment that can match the target.
 */
async function writeRounds(scene: Scene, isAtomic: boolean): Promise<void> {
  const { source, target } = scene;
  const keys = Array.from({ length: 6 }, (_, at) => `data:account:${at}`);
  async function setAll(round: number, some = keys): Promise<void> {
    for (const batch of isAtomic ? [some] : some.map((key) => [key]))
      await run(source.client, [["MSET", ...batch.flatMap((key) => [key, `${round}`])]]);
  }
  let rounds = 0;
  let writing = setAll(rounds);
  source.relay.pieceBytesMax = 32;
  source.relay.edit = async (text, isRequest) => {
    if (isRequest) writing = writing.then(() => setAll(++rounds));
    await writing;
    return text;
  };
  await writing;
  scene.wasMet = async () => {
    source.relay.edit = (text) => text;
    await writing;
    const replies = await run(target.client, [["SELECT", "0"], ...keys.map((key) => ["GET", key])]);
    const found = replies.slice(1).map((reply) => Number(reply.split("\r\n")[1]));
    const newest = found[0]!;
    await setAll(newest - 1);
    await setAll(newest, isAtomic ? keys : keys.slice(0, found.filter((round) => round === newest).length));
    return rounds > 0;
  };
}

/** `change` gets the file, or a random file of the backup. */
function onRandomFile(scene: Scene, change: (path: string) => void): void {
  let isMet = false;
  scene.onFile = (path) => {
    const names = statSync(path).isFile() ? [""] : readdirSync(path, { recursive: true, encoding: "utf8" });
    const files = names.map((name) => join(path, name)).filter((file) => statSync(file).isFile());
    change(files.sort()[scene.random.below(files.length)]!);
    isMet = true;
  };
  scene.wasMet = () => isMet;
}

function changeFile(scene: Scene, change: (text: string) => string): void {
  onRandomFile(scene, (path) => writeFileSync(path, change(readFileSync(path, "latin1")), "latin1"));
}
