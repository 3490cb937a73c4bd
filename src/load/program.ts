import type { QuorumLevel } from "../../protocol/messages.ts";
import { BinaryDriver } from "./binary-driver.ts";
import type { Driver, DriverDependencies } from "./driver.ts";
import { RespDriver } from "./resp-driver.ts";

/** A command that runs the load generator. */
export interface LoadProgram {
  readonly name: string;
  /** The default of `--key-prefix`. */
  readonly keyPrefix: string;
  /** Whether `--json` prints the text report too. */
  readonly alwaysPrintsText: boolean;
  /** The drivers, by the value of `--protocol`. */
  readonly drivers: Readonly<Record<string, (deps: DriverDependencies, options: DriverOptions) => Driver>>;
}

export interface DriverOptions {
  /** Connections per node for the binary protocol, in total for the others. */
  readonly connections: number;
  /** The name of a keyspace; `undefined`: the default one. */
  readonly keyspace: string | undefined;
  readonly level: QuorumLevel | undefined;
}

export const BENCH: LoadProgram = {
  name: "flotilla bench",
  keyPrefix: "flotilla-bench:",
  alwaysPrintsText: false,
  drivers: {
    binary: (deps, { connections, keyspace, level }) =>
      new BinaryDriver({ ...deps, connectionsPerNode: connections, keyspace, level }),
    resp: (deps, { connections }) => new RespDriver({ ...deps, connections }),
  },
};
