/**
 * A node that requires a login must let its operator create the first user. A client's address proves
 * nothing, because a proxy on the node's machine makes every client local. So the operator shows a password
 * from the data directory.
 */
import { randomId } from "../cluster/membership/identity.ts";
import { utf8 } from "../lib/bytes.ts";
import { isShortage } from "../storage/storage-error.ts";
import type { Services } from "./services.ts";

const FILE = "initial-password";

/** Deletes the password of the last start, and creates a new one if `isNeeded`. */
export function renewInitialPassword({ access, config, env }: Services, isNeeded: boolean): void {
  const path = `${config.dataDirectory}/${FILE}`;
  if (env.fs.exists(path)) env.fs.remove(path);
  if (!isNeeded) return;
  const password = randomId(env.random) + randomId(env.random);
  const bytes = utf8(`${password}\n`);
  try {
    const file = env.fs.open(path, "create");
    try {
      file.write(bytes, 0, bytes.length, 0);
    } finally {
      file.close();
    }
  } catch (error) {
    if (!isShortage(error)) throw error;
    env.log.warn("cannot save the password for creating the first user: free some space, and restart", {
      error,
    });
    return;
  }
  access.acceptInitialPassword(password);
  env.log.info(
    `to create the first user, run: flotilla --password-file ${path} user set admin --new-password allkeys allchannels +@all`,
  );
}
