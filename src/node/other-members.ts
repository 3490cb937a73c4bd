/** What a starting node concludes from the addresses of the other members. */
import type { NodeId } from "../../protocol/ids.ts";
import { parseAddress } from "../lib/address.ts";
import { faultOfLabels } from "../settings/cluster-settings.ts";
import { addressOf } from "../settings/config.ts";
import type { Services } from "./services.ts";

export interface KnownMember {
  readonly id: NodeId;
  readonly address: string;
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

/** A slow name server delays the start by at most this time. */
const RESOLVE_MS_MAX = 3_000;

/** The members whose addresses lead to this machine. A name that cannot be resolved does not. */
export async function onThisMachine(
  { env, enforcement }: Services,
  members: readonly KnownMember[],
): Promise<readonly KnownMember[]> {
  const timeout = Promise.withResolvers<readonly string[]>();
  const timer = env.clock.timer(RESOLVE_MS_MAX, () => timeout.resolve([]));
  const found = await Promise.all(
    members.map(({ address }) => Promise.race([env.transport.resolve(hostOf(address)), timeout.promise])),
  );
  timer.cancel();
  return members.filter((_, at) => found[at]!.length > 0 && found[at]!.every(enforcement.isOwnAddress));
}

/**
 * The labels of this node. Placement tells machines apart by the label `host`, or else by the advertised
 * host. So if another node of this machine goes by another name, this node takes that name as its label.
 * `members` includes this node, unless it is joining.
 */
export async function labelsAmong(
  services: Services,
  members: readonly KnownMember[],
): Promise<Readonly<Record<string, string>>> {
  const { id, labels = {} } = services.config;
  const ownName = hostOf(addressOf(services.config));
  if (labels.host !== undefined || members.every((member) => machineOf(member) === ownName)) return labels;
  const others = members.filter((member) => member.id !== id);
  const neighbors = await onThisMachine(services, others);
  if (neighbors.length === 0) return labels;
  const self = members.find((member) => member.id === id);
  const name = sharedName(self, neighbors);
  const labeled = { ...labels, host: name };
  return name === ownName || faultOfLabels(labeled) !== undefined ? labels : labeled;
}

/** Nodes that start together must choose the same name, and a restart must keep it. */
function sharedName(self: KnownMember | undefined, neighbors: readonly KnownMember[]): string {
  const chosen =
    neighbors.find((member) => self !== undefined && machineOf(member) === machineOf(self)) ??
    neighbors.find(({ labels }) => labels?.host !== undefined);
  if (chosen !== undefined) return machineOf(chosen);
  const [first] = [...neighbors, ...(self === undefined ? [] : [self])].sort((a, b) =>
    a.id < b.id ? -1 : 1,
  );
  return hostOf(first!.address);
}

function machineOf({ address, labels }: KnownMember): string {
  return labels?.host ?? hostOf(address);
}

function hostOf(address: string): string {
  return parseAddress(address)!.host;
}
