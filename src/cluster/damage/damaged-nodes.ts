/** Which nodes have damaged tables, according to their own messages and to the cluster metadata. */
import type { NodeId } from "../../../protocol/ids.ts";
import {
  FLAG_DAMAGED,
  FLAG_LEADERLESS_DAMAGED,
  FLAG_OLDER_THAN_SALVAGE,
  FLAG_SALVAGED,
  FLAG_WANTS_REBUILD,
} from "../../../protocol/peer/peer-codec.ts";
import type { Membership } from "../membership/membership.ts";
import { afterDamageNote, type NoteDamage } from "../system/damage-commands.ts";

export class DamagedNodes {
  readonly #self: NodeId;
  readonly #membership: Pick<Membership, "metadata">;
  readonly #ownFlags: () => number;
  /** The flags of the last frame of each connected peer. */
  readonly #heard = new Map<NodeId, number>();

  constructor(self: NodeId, membership: Pick<Membership, "metadata">, ownFlags: () => number) {
    this.#self = self;
    this.#membership = membership;
    this.#ownFlags = ownFlags;
  }

  flagsFor(peer: NodeId): number {
    const isOlder = this.#membership.metadata.olderThanSalvage?.includes(peer);
    return this.#ownFlags() | (isOlder ? FLAG_OLDER_THAN_SALVAGE : 0);
  }

  heard(node: NodeId, flags: number): void {
    this.#heard.set(node, flags);
  }

  disconnected(node: NodeId): void {
    this.#heard.delete(node);
  }

  /** A node's own word counts, because the metadata follows only a moment later. */
  readonly isDamaged = (node: NodeId): boolean => {
    const flags = node === this.#self ? this.#ownFlags() : this.#heard.get(node);
    if (flags === undefined) return this.#membership.metadata.damagedNodes?.includes(node) === true;
    return (flags & FLAG_DAMAGED) !== 0;
  };

  /** Whether a connected peer's leaderless engine is damaged or refilling. */
  readonly isLeaderlessDamaged = (node: NodeId): boolean =>
    ((this.#heard.get(node) ?? 0) & FLAG_LEADERLESS_DAMAGED) !== 0;

  /** Whether another member has been salvaged since this node has joined, and so may lack its data. */
  readonly isOlderThanSalvage = (): boolean =>
    this.#membership.metadata.olderThanSalvage?.includes(this.#self) === true ||
    this.#heard.values().some((flags) => (flags & (FLAG_SALVAGED | FLAG_OLDER_THAN_SALVAGE)) !== 0);

  /** The commands with which the leader of the system group brings the metadata up to date. */
  commands(): readonly NoteDamage[] {
    const { metadata } = this.#membership;
    return [...this.#heard, [this.#self, this.#ownFlags()] as const]
      .map(([node, flags]): NoteDamage => {
        const [isDamaged, wantsRebuild] = [(flags & FLAG_DAMAGED) !== 0, (flags & FLAG_WANTS_REBUILD) !== 0];
        return {
          kind: "noteDamage",
          node,
          isDamaged,
          wantsRebuild,
          isSalvaged: (flags & FLAG_SALVAGED) !== 0,
        };
      })
      .filter(
        (note) => Object.hasOwn(metadata.nodes, note.node) && afterDamageNote(metadata, note) !== metadata,
      );
  }
}
