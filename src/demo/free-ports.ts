import { DEFAULT_HOST } from "../settings/config.ts";

/** Whether this process could listen on a loopback port now. */
export function isFree(port: number): boolean {
  try {
    Bun.listen({ hostname: DEFAULT_HOST, port, socket: { data() {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
}
