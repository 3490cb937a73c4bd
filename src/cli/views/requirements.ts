import pc from "picocolors";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { REQUIREMENTS } from "../../../protocol/requirements.ts";
import type { Look } from "../look.ts";

const LABELS = { auth: "authentication", tls: "TLS" } as const;

/** A line of `status` for each requirement that the cluster or one of its nodes has. */
export function requirementsText(
  { nodes, requirements }: ClusterStatus,
  look: Pick<Look, "colors">,
): readonly string[] {
  const { yellow } = pc.createColors(look.colors);
  return REQUIREMENTS.flatMap((name) => {
    if (requirements[name] === "required") return `${LABELS[name]}: required by the cluster`;
    const nodesWith = (isEnforced: boolean | undefined) =>
      nodes.filter(({ status }) => status?.access.requires.includes(name) === isEnforced).map(({ id }) => id);
    const [enforcing, open] = [nodesWith(true).join(", "), nodesWith(false).join(", ")];
    if (enforcing === "") return [];
    const unknown = nodesWith(undefined).join(", ");
    if (open === "" && unknown !== "")
      return yellow(`${LABELS[name]}: required by ${enforcing}; unknown for ${unknown}`);
    return yellow(`${LABELS[name]}: required by ${enforcing}, but not by ${open || "the cluster"}`);
  });
}
