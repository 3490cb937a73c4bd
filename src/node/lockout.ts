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
  const here = await onThisMachine(services, others);
  const remote = others.find((member) => !here.includes(member));
  if (remote === undefined) return;
  throw new StartError(
    `${config.id} would refuse ${remote.id}, because ${remote.address} is not on this machine and the nodes have no credentials; ` +
      `nothing was changed. To run a cluster that every machine may use, pass --allow-anonymous. To protect it, give all nodes ${PROOF}`,
  );
}

/**
 * Throws `StartError` if a member gets its first certificate or secret, and the operator has not said whether
 * the other members have theirs.
 */
export function requirePlainChoice(
  { config, enforcement }: Services,
  { lastStart, metadata }: Identity,
): void {
  const before = lastStart?.security;
  if (before === undefined || metadata.clusterId === "") return;
  if (config.allowPlain !== undefined || enforcement.has("tls")) return;
  const isNew =
    config.tls === undefined
      ? // With users, all nodes have a secret already.
        config.clusterSecretFile !== undefined && !before.clusterSecretFile && metadata.users.length === 0
      : before.tls === undefined;
  if (!isNew) return;
  throw new StartError(
    `${config.id} would refuse the nodes that have no ${config.tls === undefined ? "secret" : "certificate"} yet; nothing was changed. ` +
      "Pass --allow-plain until all nodes have one, or --no-allow-plain if they do",
  );
}

/**
 * Throws `StartError` if only one side of a join has a secret, and enforces it. `seed` describes the member
 * that this node has asked. That member has refused a wrong secret already.
 */
export function requireSameSecret({ config, enforcement, hasProof }: Services, seed: AccessStatus): void {
  if (!hasProof && seed.requires.includes("secret"))
    throw new StartError(`the cluster has a secret: start ${config.id} with its --cluster-secret-file`);
  if (enforcement.requiresSecret && seed.unproven === undefined) {
    throw new StartError(
      `${config.id} would refuse the cluster's nodes, which have no secret: pass --allow-plain until all nodes have one`,
    );
  }
}
