/**
 * `bun run cluster`: runs a cluster on this machine. The rest of the program is loaded only once signals are
 * handled.
 */
import { StopRequests } from "../env/stop-requests.ts";

let killNodes = (): void => {};
const requests = new StopRequests((exitCode) => {
  killNodes();
  process.exit(exitCode);
});
const { runCluster } = await import("./run-cluster.ts");
killNodes = runCluster(process.argv.slice(2), requests);
