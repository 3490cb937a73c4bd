import { networkInterfaces } from "node:os";
import { isLoopback } from "../lib/address.ts";

/** Interfaces gain and lose addresses, but listing them is too expensive for every request. */
const CACHE_MS = 1_000;

let addresses: ReadonlySet<string> = new Set();
let listedAtMs = Number.NEGATIVE_INFINITY;

/** Whether an IP address belongs to a network interface of this machine, or of this container. */
export function isOwnAddress(ip: string): boolean {
  if (isLoopback(ip)) return true;
  if (performance.now() - listedAtMs > CACHE_MS) {
    listedAtMs = performance.now();
    addresses = listAddresses();
  }
  return addresses.has(ip.replace(/^::ffff:(?=\d+\.)/, ""));
}

function listAddresses(): ReadonlySet<string> {
  try {
    const all = Object.values(networkInterfaces()).flatMap((entries) => entries ?? []);
    // A machine on another link may have the same link-local address.
    return new Set(all.map(({ address }) => address).filter((address) => !address.startsWith("fe80:")));
  } catch {
    // A sandbox may forbid the listing, and the process may be out of file descriptors.
    return new Set();
  }
}
