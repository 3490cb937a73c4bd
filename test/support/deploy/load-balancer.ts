/**
 * `load-balancer.ts <file> <port>:<target port>...`: forwards each loopback connection to the next of the
 * addresses in the file.
 */
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";

const [file, ...mappings] = process.argv.slice(2);
let turn = 0;
for (const [port, targetPort] of mappings.map((mapping) => mapping.split(":").map(Number))) {
  const server = createServer({ noDelay: true }, (client) => {
    const targets = readFileSync(file!, "utf8").split(",");
    const target = connect({ port: targetPort!, host: targets[turn++ % targets.length]!, noDelay: true });
    client.on("error", () => target.destroy()).pipe(target);
    target.on("error", () => client.destroy()).pipe(client);
  });
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
}
console.log("listening");
