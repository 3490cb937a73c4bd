/**
 * Stops a node that would refuse the other members. Its operator learns the missing flag at once, and not
 * when the next restart of a rolling upgrade has cost the majority.
 */
import type { AccessStatus } from "../../protocol/messages.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { StartError } from "../settings/start-error.ts";
import { type KnownMember, onThisMachine } from "./other-members.ts";
import type { Services } from "./services.ts";

const PROOF = "--cluster-secret-file, or --tls-cert, --tls-key and --tls-ca";

/** Throws `StartError` if this node has no proof of its identity, and needs one for one of `others`. */
export async function requireProof(
  services: Services,
  others: readonly KnownMember[],
  hasUsers: boolean,
): Promise<void> {
  const { config, enforcement, hasProof } = services;
  if (hasProof || others.length === 0) return;
  if (hasUsers || enforcement.has("auth")) {
    throw new StartError(
      `in a cluster with logins, the nodes must authenticate each other; nothing was changed. Start ${config.id} with ${PROOF}`,
    );
  }
  if (config.allowAnonymous === true) return;
  const remote = await findRemote(services, others);
  if (remote === undefined) return;
  throw new StartError(
    `${config.id} would refuse ${remote.id}, because ${remote.address} is not on this machine and the nodes have no credentials; ` +
      `nothing was changed. To run a cluster that every machine may use, pass --allow-anonymous. To protect it, give all nodes ${PROOF}`,
  );
}

/**
 * Throws `StartError` if a member gets its first certificate or secret, and would refuse `others`, unless the
 * operator has said that they have theirs.
 */
export async function requirePlainChoice(
  services: Services,
  { lastStart, metadata }: Identity,
  others: readonly KnownMember[],
): Promise<void> {
  const { config, enforcement, options } = services;
  const before = lastStart?.security;
  if (before === undefined || metadata.clusterId === "" || others.length === 0) return;
  if (config.allowPlain === false || enforcement.has("tls") || before.tls !== undefined) return;
  const hasDefaultSecret = config.clusterSecretFile === undefined && options.secrets !== undefined;
  // With users, all nodes have a secret already.
  const hadSecret = before.clusterSecretFile !== undefined || hasDefaultSecret || metadata.users.length > 0;
  if (config.tls === undefined && (hadSecret || config.clusterSecretFile === undefined)) return;
  const flags = await missingFlags(services, hadSecret ? [] : others);
  if (flags === "") return;
  throw new StartError(
    `${config.id} would refuse the nodes that have no ${config.tls === undefined ? "secret" : "certificate"} yet; nothing was changed. ` +
      `Pass ${flags} until all nodes have one, or --no-allow-plain if they do`,
  );
}

/**
 * Throws `StartError` if only one side of a join has a secret, and would refuse the other. `seed` describes
 * the member that this node has asked. That member has refused a wrong secret already.
 */
export async function requireSameSecret(
  services: Services,
  seed: AccessStatus,
  others: readonly KnownMember[],
): Promise<void> {
  const { config, hasProof } = services;
  if (!hasProof && seed.requires.includes("secret"))
    throw new StartError(`the cluster has a secret: start ${config.id} with its --cluster-secret-file`);
  const flags = hasProof && seed.unproven === undefined ? await missingFlags(services, others) : "";
  if (flags === "") return;
  throw new StartError(
    `${config.id} would refuse the cluster's nodes, which have no secret: pass ${flags} until all nodes have one`,
  );
}

/** The flags that this node lacks to accept plain connections, and members without any credentials. */
async function missingFlags(services: Services, unproven: readonly KnownMember[]): Promise<string> {
  const { config, enforcement } = services;
  const flags = enforcement.refusesPlain || enforcement.requiresSecret ? ["--allow-plain"] : [];
  const isClosed = config.allowAnonymous !== true && unproven.length > 0;
  if (isClosed && (enforcement.has("auth") || (await findRemote(services, unproven)) !== undefined))
    flags.push("--allow-anonymous");
  return flags.join(" and ");
}

async function findRemote(
  services: Services,
  members: readonly KnownMember[],
): Promise<KnownMember | undefined> {
  const here = await onThisMachine(services, members);
  return members.find((member) => !here.includes(member));
}
