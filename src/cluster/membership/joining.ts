import { reasonInText } from "../../../protocol/error-reasons.ts";
import type { ErrorName } from "../../../protocol/errors.ts";
import { FIRST_LEVEL } from "../../../protocol/feature-level.ts";
import type { AccessStatus, Join, JoinedCluster, Topology } from "../../../protocol/messages.ts";
import type { Requirement } from "../../../protocol/requirements.ts";
import { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import type { Env, Transport } from "../../env/env.ts";
import { formatAddress, parseAddress } from "../../lib/address.ts";
import { StartError } from "../../settings/start-error.ts";
import { JOINING_USER } from "../access/access-control.ts";
import { joinPasswordOf } from "../access/join-tokens.ts";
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

/** Makes the request for the cluster that the seeds lead to, or throws `StartError`. */
export type Applicant = (
  access: AccessStatus,
  nodes: Topology["nodes"],
) => Promise<Omit<Join, "kind" | "forwarded">>;

interface Credentials {
  readonly token: string | undefined;
  readonly secret?: string | undefined;
}

/**
 * Joins the cluster of the nodes at `seeds`, with a token if it has users. Tries again until the cluster
 * admits this node. Resolves with `undefined` once `isOver` returns true, and rejects with `StartError` if
 * the cluster refuses the node for good.
 */
export async function joinCluster(
  env: Pick<Env, "clock" | "random" | "transport" | "log">,
  seeds: readonly string[],
  apply: Applicant,
  isOver: () => boolean,
  credentials: Credentials,
): Promise<JoinedCluster | undefined> {
  let logged = "";
  let wasTokenRejected = false;
  while (!isOver()) {
    let pauseMs = PAUSE_MS;
    try {
      return await ask(env, seeds, apply, credentials);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      const isTokenRejected =
        error.code === "UNAUTHENTICATED" &&
        credentials.token !== undefined &&
        reasonInText(error.code, error.message) !== "needsTls";
      if (isTokenRejected && !wasTokenRejected) pauseMs = REJECTED_TOKEN_PAUSE_MS;
      else if (FINAL.has(error.code)) {
        throw new StartError(`this node can't join the cluster: ${explain(error)}`, {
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

function explain({ code, message }: FlotillaError): string {
  if (reasonInText(code, message) === "needsTls") {
    return `${message}; the cluster requires TLS, so start the new node with --tls-cert, --tls-key and --tls-ca`;
  }
  if (code !== "UNAUTHENTICATED" && code !== "DENIED") return message;
  return (
    `${message}; a new node needs the cluster's --cluster-secret-file or a certificate. If the cluster has users, ` +
    "also make a token with the command token create, and start this node with --join-token-file"
  );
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
  apply: Applicant,
  { token, secret }: Credentials,
): Promise<JoinedCluster> {
  const addresses = await resolveSeeds(env.transport, seeds);
  const password = token ?? (secret && joinPasswordOf(secret));
  const login = password === undefined ? {} : { user: JOINING_USER, password };
  const client = await Client.open({ addresses, requestTimeoutMs: ATTEMPT_MS, ...login }, env);
  try {
    const { access } = await client.status({ scope: "node" });
    const { nodes } = await client.topology();
    return await client.join(await apply(access, nodes));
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
