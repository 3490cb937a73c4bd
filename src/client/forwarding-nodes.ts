/**
 * Behind a forwarded port or a load balancer, a client cannot reach the addresses that the nodes advertise. A
 * node that redirects the client to such an address is asked to forward requests instead, as it does for
 * Redis clients.
 */
export class ForwardingNodes {
  /** Each connection is asked once. */
  readonly #asked = new Set<string>();
  readonly #setForwarding: (address: string, forward: boolean) => void;

  constructor(setForwarding: (address: string, forward: boolean) => void) {
    this.#setForwarding = setForwarding;
  }

  get isActive(): boolean {
    return this.#asked.size > 0;
  }

  enable(address: string): void {
    if (this.#asked.has(address)) return;
    this.#asked.add(address);
    this.#setForwarding(address, true);
  }

  /** A new connection starts with redirects again. */
  disconnected(address: string): void {
    this.#asked.delete(address);
  }

  disableAll(): void {
    for (const address of this.#asked) {
      this.#asked.delete(address);
      this.#setForwarding(address, false);
    }
  }
}
