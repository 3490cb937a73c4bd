import type { TCPSocketListener } from "bun";

/**
 * A demo adds 10,000 for its HTTP ports, and even those stay below the ports that systems use for outgoing
 * connections.
 */
const PORT_LOW = 12_000;
const BLOCK_PORTS = 200;
const BLOCKS = 50;
/** The released nodes remember ports of this block, which `test/compatibility/map-ports.ts` redirects. */
const RELEASED_BLOCK = 17_400;
const CLAIMS_MAX = 2;
/** How many processes can hold ports at the same time. */
export const PORT_OWNERS_MAX = Math.floor((BLOCKS - 1) / CLAIMS_MAX);

/**
 * A process owns a block while it listens on the first port. It keeps its previous block too, whose ports a
 * test may still use.
 */
const claims: TCPSocketListener[] = [];
/** Not seeded, so that a new process rarely gets the ports of one that has just ended. */
let nextPort = PORT_LOW + BLOCK_PORTS * Math.floor(Math.random() * BLOCKS);

/**
 * Returns `count` consecutive ports that are free now, and that no other test process gets. The members of a
 * static cluster must know each other's ports before they start, so they cannot use port 0.
 */
export function freePorts(count: number): number[] {
  if (count >= BLOCK_PORTS) throw new RangeError(`a block has fewer than ${count} ports`);
  const ports: number[] = [];
  while (ports.length < count) {
    if (nextPort % BLOCK_PORTS === 0) claimBlock();
    const port = nextPort++;
    if (ports.at(-1) !== port - 1) ports.length = 0;
    const listener = tryListen(port);
    listener?.stop(true);
    if (listener !== undefined) ports.push(port);
  }
  return ports;
}

function claimBlock(): void {
  for (let attempt = 0; attempt < BLOCKS; attempt++, nextPort += BLOCK_PORTS) {
    if (nextPort === PORT_LOW + BLOCKS * BLOCK_PORTS) nextPort = PORT_LOW;
    const claim = nextPort === RELEASED_BLOCK ? undefined : tryListen(nextPort);
    if (claim === undefined) continue;
    claim.unref();
    if (claims.push(claim) > CLAIMS_MAX) claims.shift()!.stop(true);
    nextPort++;
    return;
  }
  throw new Error(`other processes hold all ${BLOCKS} blocks of test ports`);
}

function tryListen(port: number): TCPSocketListener | undefined {
  try {
    return Bun.listen({ hostname: "127.0.0.1", port, exclusive: true, socket: { data() {} } });
  } catch {
    return undefined;
  }
}
