import { reasonInText } from "../../../protocol/error-reasons.ts";
import type { ErrorName } from "../../../protocol/errors.ts";
import { FIRST_LEVEL } from "../../../protocol/feature-level.ts";
import type { Join, JoinedCluster, Topology } from "../../../protocol/messages.ts";
import type { Requirement } from "../../../protocol/requirements.ts";
import { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import { ConnectError, type ConnectionHandler, type Env, type Transport } from "../../env/env.ts";
import { UNPROVEN_CAUSE, UNPROVEN_REMEDY } from "../../health/unproven-nodes.ts";
import { formatAddress, parseAddress } from "../../lib/address.ts";
import { StartError } from "../../settings/start-error.ts";
import { JOINING_USER } from "../access/access-control.ts";
import { METADATA_AGE_MS_MAX, type NodeFact } from "../system/cluster-metadata.ts";
import type { SavedMetadata } from "./membership.ts";

const ATTEMPT_MS = 3_000;
const PAUSE_MS = 250;
/**
 * A member may reject a token that is newer than its metadata. After this time, the member has either learned
 * the token, or knows that it is behind.
 */
const REJECTED_TOKEN_PAUSE_MS = METADATA_AGE_MS_MAX + 1000;

/** Another attempt would get the same error. */
const FINAL: ReadonlySet<ErrorName> = new Set<ErrorName>([
  "BAD_REQUEST",
  "WRONG_INCARNATION",
  "REMOVED",
  "UNSUPPORTED_VERSION",
  "UNAUTHENTICATED",
  "DENIED",
]);

interface Credentials {
  readonly token: string | undefined;
  /** Whether the node has a certificate or a secret. */
  readonly hasProof: boolean;
}

/**
 * Joins the cluster of the nodes at `seeds`, with a token if it has users. Tries again until the cluster
 * admits this node. Resolves with `undefined` once `isOver` returns true, and rejects with `StartError` if
 * the cluster refuses the node for good.
 */
export async function joinCluster(
  env: Pick<Env, "clock" | "random" | "transport" | "log">,
  seeds: readonly string[],
  node: Omit<Join, "kind" | "forwarded">,
  isOver: () => boolean,
  credentials: Credentials,
): Promise<JoinedCluster | undefined> {
  const hasCertificate = env.transport.certificate !== undefined;
  let logged = "";
  let wasTokenRejected = false;
  // The token should not be seen on its way. But nodes without a certificate take no TLS, so the attempt
  // after a failed handshake is as the transport was told.
  let isEncrypted = hasCertificate;
  while (!isOver()) {
    const handshakes = { succeeded: 0, failed: 0 };
    let pauseMs = PAUSE_MS;
    try {
      const { clock, log, random, transport } = env;
      const used = isEncrypted ? encrypting(transport, handshakes) : transport;
      return await ask({ clock, log, random, transport: used }, seeds, node, credentials);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      const isUnknown = error.code === "UNAUTHENTICATED";
      const isTokenRejected =
        isUnknown &&
        credentials.token !== undefined &&
        reasonInText(error.code, error.message) !== "needsTls";
      const isTlsMissing = isUnknown && !isTokenRejected && hasCertificate && !isEncrypted;
      isEncrypted = hasCertificate && (handshakes.failed === 0 || handshakes.succeeded > 0);
      if (isTokenRejected && !wasTokenRejected) pauseMs = REJECTED_TOKEN_PAUSE_MS;
      else if (FINAL.has(error.code) && !isTlsMissing) {
        throw new StartError(`${node.node} can't join the cluster: ${error.message}${adviceOn(error)}`, {
          cause: error,
          refusal: error.code,
        });
      }
      wasTokenRejected ||= isTokenRejected;
      // Each reason is logged once, not at each attempt.
      if (error.message !== logged) {
        env.log.warn("cannot join the cluster yet; trying again", { reason: error.message });
      }
      logged = error.message;
    }
    await new Promise<void>((resolve) => env.clock.timer(pauseMs, resolve));
  }
  return undefined;
}

function adviceOn({ code, message }: FlotillaError): string {
  if (reasonInText(code, message) === "needsTls") {
    return "; the cluster requires TLS, so start the new node with --tls-cert, --tls-key and --tls-ca";
  }
  if (code !== "UNAUTHENTICATED" && code !== "DENIED") return "";
  return "; make a token with the command token create, and start this node with --join-token-file";
}

/** Connects with TLS, and counts the results of the handshakes. */
function encrypting(transport: Transport, handshakes: { succeeded: number; failed: number }): Transport {
  const counting = (handler: ConnectionHandler): ConnectionHandler => ({
    opened: (connection) => {
      handshakes.succeeded++;
      handler.opened(connection);
    },
    received: handler.received.bind(handler),
    ...(handler.drained && { drained: handler.drained.bind(handler) }),
    ...(handler.ended && { ended: handler.ended.bind(handler) }),
    closed: (connection, error) => {
      if (error instanceof ConnectError && error.code === "EPROTO") handshakes.failed++;
      handler.closed(connection, error);
    },
  });
  return {
    ...transport,
    connect: (host, port, handler) => transport.connect(host, port, counting(handler), true),
  };
}

/** Asks the nodes at `addresses` once for the topology. Resolves with `undefined` if none answers. */
export async function findCluster(
  env: Pick<Env, "clock" | "random" | "transport">,
  addresses: readonly string[],
): Promise<Pick<Topology, "clusterId" | "nodes"> | undefined> {
  try {
    const client = await Client.open({ addresses, requestTimeoutMs: ATTEMPT_MS }, env);
    return await client.topology().finally(() => client.close());
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    return undefined;
  }
}

async function ask(
  env: Pick<Env, "clock" | "random" | "transport" | "log">,
  seeds: readonly string[],
  node: Omit<Join, "kind" | "forwarded">,
  { token, hasProof }: Credentials,
): Promise<JoinedCluster> {
  const addresses = await resolveSeeds(env.transport, seeds);
  const login = token === undefined ? {} : { user: JOINING_USER, password: token };
  const client = await Client.open({ addresses, requestTimeoutMs: ATTEMPT_MS, ...login }, env);
  try {
    const { access } = await client.status({ scope: "node" });
    const cluster = await client.join(node);
    if (!hasProof && access.unproven !== undefined)
      env.log.warn(`${node.node} ${UNPROVEN_CAUSE}. ${UNPROVEN_REMEDY}`);
    return cluster;
  } finally {
    client.close();
  }
}

/**
 * Resolves the host names of the seeds to all their addresses. One name may stand for all nodes, this one
 * included. By name alone this node might connect to itself each time.
 */
export async function resolveSeeds(
  transport: Pick<Transport, "resolve">,
  seeds: readonly string[],
): Promise<readonly string[]> {
  const addresses = new Set<string>();
  for (const seed of seeds) {
    const address = parseAddress(seed);
    const found = address === undefined ? [] : await transport.resolve(address.host);
    if (found.length === 0) addresses.add(seed);
    for (const host of found) addresses.add(formatAddress({ ...address!, host }));
  }
  return [...addresses];
}

/** The metadata of a node that has just joined, until it receives that of the system group. */
export function metadataOfJoined(
  { clusterId, nodes, shards, replicas, virtualNodes, requires }: JoinedCluster,
  { node, replaces }: Pick<Join, "node" | "replaces">,
): SavedMetadata {
  const stateOf = (name: Requirement) => (requires.includes(name) ? "required" : "off");
  const known = nodes.map(({ id, address }): [string, NodeFact] => [
    id,
    { address, labels: {}, state: "member", successor: "", ...(id === node && replaces && { replaces }) },
  ]);
  return {
    version: 0,
    clusterId,
    settings: { shards, replicas, virtualNodes },
    incarnations: {},
    nodes: Object.fromEntries(known),
    featureLevel: FIRST_LEVEL,
    users: [],
    requirements: { auth: stateOf("auth"), tls: stateOf("tls") },
    initialVoters: [],
  };
}
