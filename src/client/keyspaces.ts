/** Requests about keyspaces. */

import type { SizeLimit } from "../../protocol/client/keyspaces.ts";
import { isDatabase, isDefaultKeyspace } from "../../protocol/databases.ts";
import { isKeyspaceName, type KeyspaceId, keyspaceId } from "../../protocol/ids.ts";
import type { Consistency, Keyspace, QuorumSettings } from "../../protocol/messages.ts";
import { BOOLEAN, INTEGER, KEYSPACES } from "./answers.ts";
import { FlotillaError } from "./errors.ts";
import type { RequestRunner } from "./request-runner.ts";

/** How long `findKeyspace` waits for the system group before it also asks a single node. */
const STALE_AFTER_MS = 500;

/** The created keyspaces, sorted by id. `default` is not among them. */
export function listKeyspaces(
  runner: RequestRunner,
  consistency: Consistency = "linearizable",
): Promise<readonly Keyspace[]> {
  return runner.run({ kind: "listKeyspaces", consistency, forwarded: false }, KEYSPACES, "any");
}

/**
 * Resolves a name for requests on keys. Rejects with NO_KEYSPACE if there is no such keyspace.
 *
 * Leaderless keyspaces and stale reads work while the system group has no majority, so the list of a single
 * node is the fallback. That is safe because ids are never reused. Only the system group can tell that a
 * keyspace does not exist.
 */
export function findKeyspace(runner: RequestRunner, name: string): Promise<Keyspace> {
  return new Promise((resolve, reject) => {
    const askOneNode = (): Promise<void> => lookUp(runner, name, "stale").then(resolve, () => undefined);
    const timer = runner.timer(Math.min(STALE_AFTER_MS, runner.requestTimeoutMs / 2), askOneNode);
    lookUp(runner, name, "linearizable")
      .finally(() => timer.cancel())
      .then(resolve, reject);
  });
}

async function lookUp(runner: RequestRunner, name: string, consistency: Consistency): Promise<Keyspace> {
  const found = (await listKeyspaces(runner, consistency)).find((keyspace) => keyspace.name === name);
  if (found !== undefined) return found;
  throw new FlotillaError("NO_KEYSPACE", `there is no keyspace ${JSON.stringify(name)}`, "notDone");
}

export async function createKeyspace(
  runner: RequestRunner,
  name: string,
  settings: Pick<Keyspace, "mode" | "quorum" | "colocated" | "redeliver">,
): Promise<Keyspace> {
  if (!isKeyspaceName(name)) {
    throw new FlotillaError(
      "BAD_REQUEST",
      `invalid keyspace name ${JSON.stringify(name)}: use 1 to 64 characters from A-Z a-z 0-9 . _ -, and begin with a letter or a digit`,
      "notDone",
    );
  }
  const token = runner.drawToken();
  const id = await runner.run(
    { kind: "createKeyspace", name, ...settings, token, forwarded: false },
    INTEGER,
    "any",
  );
  return {
    id: keyspaceId(Number(id)),
    name,
    ...(settings.mode === "raft" && { redeliver: true }),
    ...settings,
  };
}

export async function dropKeyspace(runner: RequestRunner, name: string): Promise<void> {
  const { id } = await lookUp(runner, name, "linearizable");
  await runner.run({ kind: "dropKeyspace", id, forwarded: false }, INTEGER, "any");
}

export async function limitKeyspace(
  runner: RequestRunner,
  name: string,
  bytes: number,
  whenFull: SizeLimit["whenFull"],
): Promise<void> {
  const id = await idForChange(runner, name);
  await runner.run({ kind: "limitKeyspace", id, bytes, whenFull, forwarded: false }, BOOLEAN, "any");
}

export async function setRedelivery(runner: RequestRunner, name: string, isOn: boolean): Promise<void> {
  const id = await idForChange(runner, name);
  await runner.run({ kind: "setRedelivery", id, isOn, forwarded: false }, BOOLEAN, "any");
}

/** Returns `undefined` for the default keyspace. Like SELECT, it creates a database at its first use. */
async function idForChange(runner: RequestRunner, name: string): Promise<KeyspaceId | undefined> {
  // Another client may create the database at the same time.
  if (isDatabase(name) && !(await listKeyspaces(runner)).some((keyspace) => keyspace.name === name))
    await createKeyspace(runner, name, { mode: "raft", colocated: true }).catch(() =>
      lookUp(runner, name, "linearizable"),
    );
  return isDefaultKeyspace(name) ? undefined : (await lookUp(runner, name, "linearizable")).id;
}

export async function changeKeyspace(
  runner: RequestRunner,
  name: string,
  levels: Partial<Pick<QuorumSettings, "read" | "write">>,
): Promise<Keyspace> {
  const keyspace = await lookUp(runner, name, "linearizable");
  const { id, quorum } = keyspace;
  const read = levels.read ?? quorum?.read ?? "quorum";
  const write = levels.write ?? quorum?.write ?? "quorum";
  await runner.run({ kind: "changeKeyspace", id, read, write, forwarded: false }, INTEGER, "any");
  return { ...keyspace, quorum: { conflicts: "lww", ...quorum, read, write } };
}
