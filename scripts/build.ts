/**
 * `bun run build`: makes one executable with all commands, for this machine's system or for `--target
 * bun-linux-arm64` and the like. `--runtime` is the path of Bun for that target.
 */
import { parseArgs } from "node:util";
import { compile } from "./bundle.ts";

const { values } = parseArgs({
  options: {
    outfile: { type: "string", default: "build/flotilla" },
    target: { type: "string" },
    runtime: { type: "string" },
  },
});
await compile("src/bin/flotilla.ts", values.outfile, values.target, values.runtime);
console.log(`made ${values.outfile}`);
