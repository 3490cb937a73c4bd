/**
 * `bun run load`: `flotilla bench` for comparisons, with a driver for etcd and 16-byte keys without a prefix.
 */

import { runBench } from "../src/bin/run-bench.ts";
import { BENCH, type LoadProgram } from "../src/load/program.ts";
import { EtcdDriver } from "./load/etcd-driver.ts";

const LOAD: LoadProgram = {
  name: "bun run load",
  keyPrefix: "",
  alwaysPrintsText: true,
  drivers: { ...BENCH.drivers, etcd: (parts, { connections }) => new EtcdDriver({ ...parts, connections }) },
};

const args = process.argv.slice(2);
// The target may be another product, so the variables of a Flotilla client apply only with an explicit login.
process.exit(await runBench(args, LOAD, args.some((arg) => /^--user\b/.test(arg)) ? process.env : {}));
