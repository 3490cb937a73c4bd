/** A restore must not put data into a cluster that admits clients which the original refused. */
import { requiredIn } from "../../../protocol/requirements.ts";
import type { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import { JobError } from "../../migration/job.ts";
import { DEFAULT_USER_NAME } from "../../security/user.ts";
import { restrictedDefault, userNamed } from "../../security/user-facts.ts";
import { type Catalog, PROTECTIONS, type Protection, protectionsOf } from "../format/catalog.ts";

const REMEDIES: Readonly<Record<Protection, string>> = {
  auth: "required a login: start % with --require-auth, create an administrator, and restore as that user",
  tls: "required TLS: start % with certificates, and without --allow-plain",
  remote: "refused other machines without a login: start % without --allow-anonymous",
};

/**
 * Throws `JobError` if a running node lacks a protection of the original. A restore of some keys brings no
 * users, so it passes `original`, the id of the backup's cluster. That cluster itself is accepted, because
 * its operator may have opened it since the backup.
 */
export async function expectProtection(client: Client, saved: Catalog, original?: string): Promise<void> {
  const status = await client.status().catch((error: unknown) => {
    // A restore of some keys needs no permission for INFO, and a cluster that denies it is not open.
    if (!(error instanceof FlotillaError) || error.code !== "DENIED") throw error;
  });
  if (status === undefined || status.clusterId === original) return;
  const needed: string[] = [...requiredIn(saved.requirements), ...(saved.protections ?? [])];
  // If every user has a password, even a node with --allow-anonymous demands a login.
  const users = [userNamed(saved.users, DEFAULT_USER_NAME)!, ...saved.users];
  if (!users.some(({ isOn, needsPassword }) => isOn && !needsPassword)) needed.push("remote");
  const losesUsers = original !== undefined && restrictedDefault(saved.users) !== undefined;
  const faults = PROTECTIONS.flatMap((name) => {
    const lacking = status.nodes.filter(
      ({ status }) =>
        status !== null &&
        !protectionsOf(status).includes(name) &&
        (needed.includes(name) || (name === "auth" && losesUsers && status.access.isOpen)),
    );
    const ids = lacking.map(({ id }) => id).join(", ");
    return ids === "" ? [] : `The original ${REMEDIES[name].replace("%", ids)}.`;
  });
  if (faults.length === 0) return;
  throw new JobError(
    "UNPROTECTED",
    `this cluster would not protect the data; nothing was changed. ${faults.join(" ")} To restore without that protection, add --skip-users`,
  );
}
