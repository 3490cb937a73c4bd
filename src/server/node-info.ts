import type { NodeId } from "../../protocol/ids.ts";

/** Facts about the node that its server reports to clients. */
export interface NodeInfo {
  readonly node: NodeId;
  /** Flotilla's version. */
  readonly version: string;
  readonly processId: number;
  /** The node's label `zone`. */
  readonly zone?: string | undefined;
  /** CLUSTER is refused, and INFO reports `cluster_enabled:0`. */
  readonly isStandalone?: boolean | undefined;
}
