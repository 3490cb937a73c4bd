/** The ways to copy data or to check a copy, each with the real commands. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Random } from "../../../src/lib/prng.ts";
import { CommandProcess } from "../command-process.ts";
import { eventually } from "../eventually.ts";
import { MANAGED_OPTIONS, SOURCE_OPTIONS } from "../followed-redis.ts";
import { commandOf } from "../programs.ts";
import { run } from "../server/redis-peers.ts";
import { type Data, PASSWORD, type Place, type Side, startNode, startRedis, USER, write } from "./sides.ts";

/** One run of a copy. A fault changes its sides, or sets its hooks. */
export interface Scene {
  readonly random: Random;
  readonly data: Data;
  /** A random key of the data. */
  readonly victim: Place;
  readonly source: Side;
  readonly target: Side;
  readonly directory: string;
  /** What the commands have printed. */
  readonly output: string[];
  /** The node in which the commands log in as `USER`. */
  loginAt?: Side;
  /** Runs after a following command has caught up. */
  whileFollowing?: () => Promise<unknown>;
  /** Runs between the writing and the reading of a file or a backup. */
  onFile?: (path: string) => void;
  /** Runs after the commands, and tells whether they have met the fault. */
  wasMet?: () => boolean | Promise<boolean>;
}

export interface Copy {
  startSource(): Promise<Side>;
  startTarget(): Promise<Side>;
  /** Whether the target has the data from the start. */
  readonly isFilled?: boolean;
  /** Whether the other keys must arrive if one key cannot. */
  readonly skipsKeys?: boolean;
  /** Resolves to the first exit code other than 0, or to 0. */
  run(scene: Scene): Promise<number | null>;
}

/** A following command copies this key after it has caught up. */
export const FOLLOWED: Place = { database: 0, key: "data:followed" };
const LAST: Place = { database: 0, key: "data:last" };

/** Without a checksum, a changed type in a snapshot does not count as damage. */
const startPrimary = (): Promise<Side> => startRedis(...SOURCE_OPTIONS, "--rdbchecksum", "no");
const startManaged = (): Promise<Side> => startRedis(...MANAGED_OPTIONS);

export const COPIES = {
  import: {
    startSource: startRedis,
    startTarget: startNode,
    skipsKeys: true,
    run: (scene) => finish(scene, scene.target, "import", urlOf(scene.source)),
  },
  "import of an RDB file": {
    startSource: startRedis,
    startTarget: startNode,
    skipsKeys: true,
    run: async (scene) => {
      const path = join(scene.directory, "dump.rdb");
      await run(scene.source.client, [["SAVE"]]);
      cpSync(await rdbPathOf(scene.source), path);
      return fromFile(scene, path, "import");
    },
  },
  "import as a replica": {
    startSource: startPrimary,
    startTarget: startNode,
    run: (scene) => follow(scene, scene.target, "import", urlOf(scene.source)),
  },
  "import as a replica with --no-read-only": {
    startSource: startPrimary,
    startTarget: startNode,
    run: (scene) => follow(scene, scene.target, "import", urlOf(scene.source), "--no-read-only"),
  },
  "import as a mirror": {
    startSource: startManaged,
    startTarget: startNode,
    skipsKeys: true,
    run: (scene) => follow(scene, scene.target, "import", urlOf(scene.source)),
  },
  "export to a server": {
    startSource: startNode,
    startTarget: startRedis,
    skipsKeys: true,
    run: (scene) => follow(scene, scene.source, "export", urlOf(scene.target)),
  },
  "export to an RDB file": {
    startSource: startNode,
    startTarget: startRedis,
    run: async (scene) => {
      const code = await finish(scene, scene.source, "export", await rdbPathOf(scene.target));
      if (code === 0) await run(scene.target.client, [["DEBUG", "RELOAD", "NOSAVE"]]);
      return code;
    },
  },
  "export and import of JSON Lines": {
    startSource: startNode,
    startTarget: startNode,
    run: (scene) => throughFile(scene, "all.jsonl", "export", "import"),
  },
  "backup and restore": {
    startSource: startNode,
    startTarget: startNode,
    run: (scene) => throughFile(scene, "backups", "backup", "restore"),
  },
  "backup --follow and restore": {
    startSource: startNode,
    startTarget: startNode,
    run: async (scene) => {
      const path = join(scene.directory, "archive");
      const code = await withCommand(scene, scene.source, ["backup", path, "--follow"], async (command) => {
        await command.says(/following into/);
        await write(scene.source, FOLLOWED, "written later");
        command.process.kill("SIGINT");
      });
      return code === 0 ? fromFile(scene, path, "restore") : code;
    },
  },
  "restore --prefix": {
    startSource: startNode,
    startTarget: startNode,
    isFilled: true,
    run: async (scene) => {
      const { database, key } = scene.victim;
      const path = join(scene.directory, "backups");
      const code = await finish(scene, scene.source, "backup", path);
      await write(scene.target, scene.victim, "a mistake");
      const flags = ["--prefix", key.slice(0, -3), "--keyspace", `${database}`, "--yes"];
      return code === 0 ? fromFile(scene, path, "restore", ...flags) : code;
    },
  },
  compare: {
    startSource: startRedis,
    startTarget: startNode,
    isFilled: true,
    run: (scene) => finish(scene, scene.target, "compare", urlOf(scene.source)),
  },
} satisfies Record<string, Copy>;

function urlOf({ address }: Side): string {
  return `redis://${USER}:${PASSWORD}@${address}`;
}

async function rdbPathOf({ client }: Side): Promise<string> {
  return join((await client.call("CONFIG", "GET", "dir")).split("\r\n").at(-1)!, "dump.rdb");
}

async function throughFile(scene: Scene, name: string, save: string, load: string): Promise<number | null> {
  const path = join(scene.directory, name);
  const code = await finish(scene, scene.source, save, path);
  return code === 0 ? fromFile(scene, path, load) : code;
}

function fromFile(scene: Scene, path: string, load: string, ...flags: string[]): Promise<number | null> {
  scene.onFile?.(path);
  return finish(scene, scene.target, load, path, ...flags);
}

function finish(scene: Scene, node: Side, ...args: string[]): Promise<number | null> {
  return withCommand(scene, node, args, async () => undefined);
}

/**
 * Writes to the source once the command has caught up, and presses Ctrl-C when the last write has arrived.
 */
function follow(scene: Scene, node: Side, ...args: string[]): Promise<number | null> {
  return withCommand(scene, node, [...args, "--follow"], async (command) => {
    const hasEnded = (): boolean => command.process.exitCode !== null;
    await eventually("the command catches up", () => hasEnded() || command.out.includes("caught up"));
    if (hasEnded()) return;
    await scene.whileFollowing?.();
    for (const place of [FOLLOWED, LAST]) await write(scene.source, place, "written later");
    const check = [
      ["SELECT", `${LAST.database}`],
      ["EXISTS", LAST.key],
    ];
    await eventually(
      "the last write arrives",
      async () => hasEnded() || (await scene.target.client.pipeline(check))[1] === ":1",
    );
    command.process.kill("SIGINT");
  });
}

async function withCommand(
  { directory, loginAt, output }: Scene,
  node: Side,
  args: readonly string[],
  attend: (command: CommandProcess) => Promise<void>,
): Promise<number | null> {
  writeFileSync(join(directory, "password"), PASSWORD);
  const login = loginAt === node ? ["--user", USER, "--password-file", "password"] : [];
  const command = new CommandProcess(
    [...commandOf("cli"), "--addr", node.address, ...login, ...args],
    directory,
  );
  try {
    await attend(command);
    return await command.exitCode();
  } finally {
    await command.kill();
    output.push(`$ flotilla ${args.join(" ")}\n${command.out}${command.err}`);
  }
}
