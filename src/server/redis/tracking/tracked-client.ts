/** What tracking needs from a connection and its server. */

import type { RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { Keyspace } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import type { Access } from "../../../net/access.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import type { Subscriber } from "../pubsub/subscriptions.ts";

/** A connection that gets invalidations. */
export interface Receiver extends Subscriber {
  readonly isSubscribed: boolean;
}

export interface TrackedClient extends Receiver {
  readonly server: ReceiverServer;
  readonly database: Keyspace | undefined;
  readonly transaction:
    | { readonly commands: readonly { readonly command: Command; readonly args: Arguments }[] }
    | undefined;
  quit(): void;
}

export interface ReceiverServer {
  readonly cluster: Pick<ClusterMap, "self" | "topology">;
  readonly access: Pick<Access, "isOpen" | "permissionsOf">;
  readonly handler: RequestHandler;
  readonly later: Clock["endOfTurn"];
  connection(id: number): Receiver | undefined;
}
