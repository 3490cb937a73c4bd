import { ProtocolError } from "../../protocol/errors.ts";
import type { Frame } from "../../protocol/frame.ts";
import type { NodeId } from "../../protocol/ids.ts";
import { decodeHello, PEER_TYPES } from "../../protocol/peer/peer-codec.ts";
import type { PeerHello } from "../../protocol/peer/peer-messages.ts";
import type { Connection, Encryption } from "../env/env.ts";
import { parseAddress } from "../lib/address.ts";
import type { PeersDependencies, Refusal } from "./peers-dependencies.ts";

/** Decodes the hello, which must be the first frame. Throws `ProtocolError`. */
export function expectHello(frame: Frame): PeerHello {
  if (frame.type !== PEER_TYPES.hello) {
    throw new ProtocolError("BAD_REQUEST", `a frame of type ${frame.type} came before the hello`);
  }
  return decodeHello(frame);
}

/**
 * Why the node can't be a peer of this one, or `undefined`. `knowsSecret`: it has proven that it knows the
 * secret of the cluster.
 */
export function checkHello(
  deps: PeersDependencies,
  hello: PeerHello,
  connection: Connection,
  knowsSecret: boolean,
): Refusal | undefined {
  // Admitting the connection would replace the working one of the same peer.
  if (hello.to !== undefined && hello.to !== deps.self) {
    return { error: "UNAVAILABLE", message: `the node at this address is ${deps.self}, not ${hello.to}` };
  }
  if (hello.node === deps.self) {
    return { error: "WRONG_CLUSTER", message: `${deps.self} can't connect to itself` };
  }
  const fault = validateProof(deps, hello.node, connection, knowsSecret);
  if (fault !== undefined) return { error: "UNAUTHENTICATED", message: fault };
  if (!deps.addresses.has(hello.node)) {
    return deps.refusalOfUnknown(hello);
  }
  return deps.admit(hello);
}

/** Why the other side of the connection does not count as `node`, or `undefined`. */
export function validateProof(
  deps: PeersDependencies,
  node: NodeId,
  { encryption, remote, remoteIp }: Connection,
  knowsSecret: boolean,
): string | undefined {
  if (encryption !== undefined) return faultOfCertificate(node, encryption);
  return knowsSecret ? undefined : deps.validateUnproven(node, remoteIp ?? parseAddress(remote)?.host ?? "");
}

/** On an encrypted connection, a node must have the certificate that is made for it. */
function faultOfCertificate(node: NodeId, { names, fault }: Encryption): string | undefined {
  const wanted = `flotilla:node:${node}`;
  if (names.includes(wanted)) return undefined;
  if (fault !== undefined) return `the certificate of ${node} does not count: ${fault}`;
  if (names.length === 0) return `${node} has shown no certificate for ${wanted}`;
  return `${node} has shown the certificate of ${names.join(", ")}, not of ${wanted}`;
}
