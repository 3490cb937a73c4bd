/**
 * Whether the cluster requires authentication and TLS. The leader of the system group records a requirement
 * once all members enforce it. From then on every node enforces it regardless of its flags, until an
 * administrator lifts it. Lifting opens no node: each one keeps the requirement until it is restarted with
 * the flag that turns it off.
 */
import { errorResponse } from "../../../protocol/errors.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import type { ChangeRequirement, ClientResponse } from "../../../protocol/messages.ts";
import { REQUIREMENTS, type Requirement, type RequirementState } from "../../../protocol/requirements.ts";
import type { ClusterMetadata, SystemCommand } from "../system/cluster-metadata.ts";
import type { Proposal } from "../system/system-requests.ts";

export interface RequirementsDependencies {
  readonly metadata: () => ClusterMetadata;
  /** What a member enforces; `undefined`: it is not connected. */
  readonly enforcedBy: (node: NodeId) => readonly string[] | undefined;
  readonly hasAdministrator: () => boolean;
}

const DONE: ClientResponse = { kind: "boolean", value: true };
const CONFLICT = errorResponse("UNAVAILABLE", "the requirement was changed concurrently; try again");

export class Requirements {
  readonly #deps: RequirementsDependencies;

  constructor(deps: RequirementsDependencies) {
    this.#deps = deps;
  }

  /**
   * What a joining node must enforce: the recorded requirements, and those that every member with a known
   * setting enforces.
   */
  get inherited(): readonly Requirement[] {
    const { requirements } = this.#deps.metadata();
    return REQUIREMENTS.filter(
      (name) => requirements[name] === "required" || (this.isEnforcedByAny(name) && !this.#isOffOnAny(name)),
    );
  }

  isEnforcedByAny(name: Requirement): boolean {
    return this.#members.some((node) => this.#deps.enforcedBy(node)?.includes(name));
  }

  /**
   * The commands that bring the record up to date with the members. The leader of the system group proposes
   * them.
   */
  commands(): readonly SystemCommand[] {
    if (this.#members.length === 0) return [];
    const { requirements } = this.#deps.metadata();
    return REQUIREMENTS.flatMap((name): SystemCommand[] => {
      const [from, to] = [requirements[name], this.#nextState(name)];
      return from === to ? [] : [{ kind: "changeRequirement", name, from, to }];
    });
  }

  /** Handles an administrator's request on the leader of the system group. */
  decide({ name, isRequired }: ChangeRequirement): ClientResponse | Proposal {
    const state = () => this.#deps.metadata().requirements[name];
    const to = isRequired ? "required" : "lifted";
    if (state() === to) return DONE;
    const error = isRequired ? this.#validate(name) : undefined;
    if (error !== undefined) return errorResponse("BAD_REQUEST", `cannot require ${name}: ${error}`);
    return {
      kind: "proposal",
      command: { kind: "changeRequirement", name, from: state(), to },
      answer: () => undefined,
      fault: () => ((state() === "required") === isRequired ? undefined : CONFLICT),
      whenApplied: DONE,
    };
  }

  #nextState(name: Requirement): RequirementState {
    const state = this.#deps.metadata().requirements[name];
    if (state === "off" && this.#validate(name) === undefined) return "required";
    return state === "lifted" && this.#isOffOnAny(name) ? "off" : state;
  }

  #isOffOnAny(name: Requirement): boolean {
    return this.#members.some((node) => this.#deps.enforcedBy(node)?.includes(name) === false);
  }

  /** Why the requirement cannot be recorded now, or `undefined`. */
  #validate(name: Requirement): string | undefined {
    const { enforcedBy, hasAdministrator } = this.#deps;
    const missing = this.#members.filter((node) => enforcedBy(node)?.includes(name) !== true);
    if (missing.length > 0) return `${missing.join(", ")} must be running with --require-${name}`;
    // Without an administrator, the requirement could never be lifted.
    return name === "auth" && !hasAdministrator() ? "create an administrator first" : undefined;
  }

  get #members(): readonly NodeId[] {
    const { nodes } = this.#deps.metadata();
    return Object.keys(nodes)
      .filter((node) => nodes[node]!.state !== "removed")
      .map(nodeId);
  }
}
