import { nodeId } from "../../protocol/ids.ts";
import { requiredIn } from "../../protocol/requirements.ts";
import { type Identity, readIdentity, writeIdentity } from "../cluster/membership/identity.ts";
import { type Applicant, findCluster, joinCluster, metadataOfJoined } from "../cluster/membership/joining.ts";
import { UNPROVEN_CAUSE, UNPROVEN_REMEDY } from "../health/unproven-nodes.ts";
import { addressOf } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";
import { isShortage } from "../storage/storage-error.ts";
import { renewInitialPassword } from "./initial-password.ts";
import { requirePlainChoice, requireProof, requireSameSecret } from "./lockout.ts";
import { type KnownMember, labelsAmong } from "./other-members.ts";
import { requireLog } from "./require-log.ts";
import type { Services } from "./services.ts";

/**
 * Reads or creates the node's identity file, and joins a cluster if the node is new. The caller holds the
 * directory's lock.
 */
export async function openIdentity(services: Services, isStopping: () => boolean): Promise<Identity> {
  const { fs } = services.env;
  const directory = services.config.dataDirectory;
  const { identity: known, isNew, newSeeds } = readIdentity(services.env, services.config);
  requireLog(fs, directory, known);
  const { promiseMs } = services.timings;
  // The port is open already, so the saved protection must apply before the first `await`.
  services.inherit(requiredIn(known.metadata.requirements));
  services.access.learn(known.metadata.users, false);
  await refuseOtherCluster(services, known, newSeeds);
  const members = membersOf(services, known);
  const others = members.filter(({ id }) => id !== known.node);
  const hasUsers = known.metadata.users.length > 0;
  await requireProof(services, others, hasUsers);
  await requirePlainChoice(services, known, others);
  services.labels = await labelsAmong(services, members);
  const identity = { ...known, promiseMs, lastStart: services.lastStart };
  if (known.promiseMs > promiseMs) await waitOutPromise(services, known.promiseMs);
  if (isNew || known.promiseMs !== promiseMs) writeIdentity(fs, directory, identity);
  else if (newSeeds.length > 0 || !Bun.deepEquals(known.lastStart, identity.lastStart)) {
    saveLastStart(services, identity);
  }
  const expectsUsers = hasUsers || services.config.joinToken !== undefined;
  renewInitialPassword(services, services.enforcement.has("auth") && !expectsUsers);
  return join(services, identity, isStopping);
}

/** The members that this node knows before it reads its logs. `--peers` has their newest addresses. */
function membersOf({ config }: Services, { initialMembers, metadata }: Identity): readonly KnownMember[] {
  const current = Object.entries(metadata.nodes)
    .filter(([, { state }]) => state !== "removed")
    .map(([id, { address, labels }]) => ({ id: nodeId(id), address, labels }));
  return (current.length > 0 ? current : initialMembers).map((member) => {
    const listed = config.members.find(({ id }) => id === member.id)?.address ?? member.address;
    return { ...member, address: member.id === config.id ? addressOf(config) : listed };
  });
}

/** A full disk must not prevent a start, so a lack of space is only a warning. */
function saveLastStart(services: Services, identity: Identity): void {
  try {
    writeIdentity(services.env.fs, services.config.dataDirectory, identity);
  } catch (error) {
    if (!isShortage(error)) throw error;
    services.env.log.warn(
      "cannot save the address, labels and security settings now: repeat their flags at the next start",
      { error },
    );
  }
}

/**
 * `--join` with an address that this node does not know must lead to its own cluster. Nodes that do not
 * answer may be down.
 */
async function refuseOtherCluster(
  services: Services,
  { metadata }: Identity,
  newSeeds: readonly string[],
): Promise<void> {
  const known = Object.values(metadata.nodes).map(({ address }) => address);
  const unknown = newSeeds.filter((seed) => !known.includes(seed));
  if (metadata.clusterId === "" || unknown.length === 0) return;
  const found = await findCluster(services.env, unknown);
  if (found === undefined || found.clusterId === "" || found.clusterId === metadata.clusterId) return;
  throw new StartError(
    `the data directory ${services.config.dataDirectory} belongs to cluster ${metadata.clusterId}, but --join ${unknown.join(",")} leads to cluster ` +
      `${found.clusterId}; nothing was changed. Omit --join, or name another directory with --data`,
  );
}

/** With its former settings the node promised leaders a longer lease, which they may still rely on. */
async function waitOutPromise(services: Services, promiseMs: number): Promise<void> {
  await new Promise<void>((resolve) => services.env.clock.timer(2 * promiseMs, resolve));
}

/** Asks a cluster to admit this node, if it neither belongs to one nor bootstraps one. */
async function join(services: Services, identity: Identity, isStopping: () => boolean): Promise<Identity> {
  const { node, incarnation, seeds, initialMembers, metadata } = identity;
  if (initialMembers.length > 0 || metadata.clusterId !== "") {
    const { replaces } = services.config;
    if (
      replaces &&
      metadata.nodes[replaces]?.state === "member" &&
      metadata.nodes[node]?.replaces !== replaces
    )
      services.env.log.warn(
        `--replaces has no effect, because ${node} has already joined as an additional node. To complete the replacement, run: flotilla replace ${replaces} ${node}`,
      );
    return identity;
  }
  const { hasProof } = services;
  if (services.config.joinToken !== undefined && !hasProof) {
    throw new StartError(
      "a cluster with users admits only nodes that prove their identity: also start this one with --tls-cert, --tls-key and " +
        "--tls-ca, or with --cluster-secret-file",
    );
  }
  const { config, env, options, program } = services;
  const apply: Applicant = async (access, nodes) => {
    const others = nodes.filter(({ id, standing }) => id !== node && standing !== "removed");
    await requireSameSecret(services, access, others);
    await requireProof(services, others, false);
    if (!hasProof && access.unproven !== undefined)
      env.log.warn(`${node} ${UNPROVEN_CAUSE}. ${UNPROVEN_REMEDY}`);
    services.labels = await labelsAmong(services, others);
    const { labels } = services;
    return { node, incarnation, address: addressOf(config), labels, program, replaces: config.replaces };
  };
  // A node with a certificate uses TLS, and proves its identity with that.
  const secret = config.tls === undefined ? options.secrets?.()[0] : undefined;
  const credentials = { token: config.joinToken, secret };
  services.options.onJoining?.();
  const cluster = await joinCluster(services.env, seeds, apply, isStopping, credentials);
  if (cluster === undefined) throw new StartError(`${node} was stopped before it could join`);
  services.inherit(cluster.requires);
  const joined = {
    ...identity,
    metadata: metadataOfJoined(cluster, { node, replaces: config.replaces }),
    lastStart: services.lastStart,
  };
  writeIdentity(services.env.fs, services.config.dataDirectory, joined);
  services.options.onJoined?.(cluster.explanation);
  return joined;
}
