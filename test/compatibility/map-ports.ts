/**
 * Preloaded into the processes of released nodes. A cluster remembers its ports, but a test must use free
 * ones. `PORTS` says which port stands for which: `17411=20123,17412=...`.
 */
const ports = new Map(
  process.env.PORTS!.split(",").map((pair) => pair.split("=").map(Number) as [number, number]),
);
const { connect, listen } = Bun;
const mapped = <T extends { port: number }>(options: T): T => ({
  ...options,
  port: ports.get(options.port) ?? options.port,
});
Object.assign(Bun, {
  connect: (options: Bun.TCPSocketConnectOptions) => connect(mapped(options)),
  listen: (options: Bun.TCPSocketListenOptions) => listen(mapped(options)),
});
