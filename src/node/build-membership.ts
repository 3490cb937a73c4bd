/** Puts together the parts with which a node knows its cluster. */
import { requiredIn } from "../../protocol/requirements.ts";
import { DamagedNodes } from "../cluster/damage/damaged-nodes.ts";
import { Bootstrap } from "../cluster/membership/bootstrap.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { IdentityFile } from "../cluster/membership/identity-file.ts";
import { Membership } from "../cluster/membership/membership.ts";
import { StartHistory } from "../cluster/membership/start-history.ts";
import { initialReplicaSets } from "../cluster/placement/placement.ts";
import { SystemMachine } from "../cluster/system/system-machine.ts";
import { addressOf } from "../settings/config.ts";
import type { Later, Parts } from "./components.ts";
import type { Services } from "./services.ts";

export function buildMembership(
  services: Services,
  identity: Identity,
  later: Later<"host" | "rebuild" | "keyspaces">,
): Pick<Parts, "identityFile" | "starts" | "bootstrap" | "membership" | "damagedNodes" | "systemMachine"> {
  const { env } = services;
  const { id, dataDirectory, members } = services.config;
  const { leaseMs, promiseMs } = services.timings;
  const initialMembers = identity.initialMembers.map((member) => member.id);
  const identityFile = new IdentityFile(env, dataDirectory, identity, services.options.onFatal);
  const starts = new StartHistory(env, dataDirectory, services.runId, services.config.supersedeStart);
  const bootstrap = new Bootstrap({
    self: id,
    initialMembers,
    state: identity.bootstrap,
    log: env.log,
    write: (state) => identityFile.saveBootstrap(state),
  });
  const membership = new Membership({
    self: id,
    incarnation: identity.incarnation,
    address: addressOf(services.config),
    labels: services.labels,
    initialMembers: identity.initialMembers,
    bootstrap,
    listed: members,
    settings: identity.settings,
    splitsOnRequest: identity.settings.groups === "auto" && services.config.groups === undefined,
    metadata: identity.metadata,
    lost: identity.lost,
    place: initialReplicaSets,
    lease: { leaseMs, promiseMs },
    isInGroup: (node) => later.host().replicas.some((replica) => replica.membership.includes(node)),
    program: services.program,
  });
  services.access.learn(membership.metadata.users, membership.knowsUsers);
  const damagedNodes = new DamagedNodes(id, membership, () => later.rebuild().flags);
  const systemMachine = buildSystemMachine(services, { identityFile, membership }, later);
  return { identityFile, starts, bootstrap, membership, damagedNodes, systemMachine };
}

/** The state machine of the system group passes each new version of the metadata to the parts that use it. */
function buildSystemMachine(
  services: Services,
  { identityFile, membership }: Pick<Parts, "identityFile" | "membership">,
  later: Later<"keyspaces">,
): SystemMachine {
  const { env } = services;
  return new SystemMachine((metadata) => {
    later.keyspaces().learn(metadata.keyspaces);
    // FUNCTION LOAD replies once the router has seen the new functions. Tell the router in this turn, so that
    // the reply does not wait for the next tick.
    const haveIndexesChanged = metadata.indexes !== membership.metadata.indexes;
    if (haveIndexesChanged || metadata.functions !== membership.metadata.functions)
      env.clock.endOfTurn(() => services.components?.router.metadataChanged());
    if (haveIndexesChanged) env.clock.endOfTurn(() => services.components?.searches.maintain());
    if (membership.learn(metadata)) identityFile.saveMetadata(membership.savedMetadata);
    if (membership.knowsUsers && services.inherit(requiredIn(membership.metadata.requirements))) {
      identityFile.saveLastStart(services.lastStart);
    }
    services.access.joinTokens.learn(membership.metadata.tokens);
    const haveUsersChanged = services.access.learn(membership.metadata.users, membership.knowsUsers);
    if (haveUsersChanged) env.clock.endOfTurn(() => services.server.sweep());
  });
}
