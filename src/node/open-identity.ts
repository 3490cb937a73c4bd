import { requiredIn } from "../../protocol/requirements.ts";
import { type Identity, readIdentity, writeIdentity } from "../cluster/membership/identity.ts";
import { findCluster, joinCluster, metadataOfJoined } from "../cluster/membership/joining.ts";
import { addressOf } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";
import { isShortage } from "../storage/storage-error.ts";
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
  const identity = { ...known, promiseMs, lastStart: services.lastStart };
  if (known.promiseMs > promiseMs) await waitOutPromise(services, known.promiseMs);
  if (isNew || known.promiseMs !== promiseMs) writeIdentity(fs, directory, identity);
  else if (newSeeds.length > 0 || !Bun.deepEquals(known.lastStart, identity.lastStart)) {
    saveLastStart(services, identity);
  }
  return join(services, identity, isStopping);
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
        `--replaces has no effect, because ${node} has already joined as an additional node, which can cause a split. Before ${replaces} runs beside it and the Raft groups split, run: flotilla replace ${replaces} ${node}`,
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
  const request = {
    node,
    incarnation,
    address: addressOf(services.config),
    labels: services.config.labels ?? {},
    program: services.program,
    replaces: services.config.replaces,
  };
  const credentials = { token: services.config.joinToken, hasProof };
  services.options.onJoining?.();
  const cluster = await joinCluster(services.env, seeds, request, isStopping, credentials);
  if (cluster === undefined) throw new StartError(`${node} was stopped before it could join`);
  services.inherit(cluster.requires);
  const joined = { ...identity, metadata: metadataOfJoined(cluster, request), lastStart: services.lastStart };
  writeIdentity(services.env.fs, services.config.dataDirectory, joined);
  services.options.onJoined?.(cluster.explanation);
  return joined;
}
