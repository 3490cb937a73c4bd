/** What the programs share. Their arguments are the addresses of the nodes. */
const DEFAULT_ADDRESSES = ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"];

const addresses = process.argv.length > 2 ? process.argv.slice(2) : DEFAULT_ADDRESSES;

/** Every node is also a sentinel, so the client finds another node when its own dies. */
export const connection = {
  name: "mymaster",
  sentinels: addresses.map((address) => {
    const [host, port] = address.split(":");
    return { host: host!, port: Number(port) };
  }),
};

export const QUEUE = "numbers";

export interface Task {
  readonly n: number;
}

export function logError(error: Error): void {
  console.error(error.message);
}
