/** What a node or a cluster can require of connections: authentication and TLS. */
import { oneOf, record, type Schema } from "./schema.ts";

/** The order is part of the wire format. */
export const REQUIREMENTS = ["auth", "tls"] as const;
export type Requirement = (typeof REQUIREMENTS)[number];

/**
 * `off` becomes `required` once all members enforce the requirement. An administrator changes that to
 * `lifted`, which suspends automatic recording, and becomes `off` once a member has stopped enforcing it.
 */
export type RequirementState = "off" | "required" | "lifted";
export type ClusterRequirements = Readonly<Record<Requirement, RequirementState>>;

export const NO_REQUIREMENTS: ClusterRequirements = { auth: "off", tls: "off" };

const state = oneOf("off", "required", "lifted");
export const requirementsSchema: Schema<ClusterRequirements> = record<ClusterRequirements>({
  auth: state,
  tls: state,
});

export function requiredIn(requirements: ClusterRequirements): readonly Requirement[] {
  return REQUIREMENTS.filter((name) => requirements[name] === "required");
}

/** The field for stored data, which omits the default. */
export function storedRequirements(requirements: ClusterRequirements): {
  readonly requirements?: ClusterRequirements;
} {
  return REQUIREMENTS.every((name) => requirements[name] === "off") ? {} : { requirements };
}
