/**
 * Hashes a page's identity to a 32-bit integer, the fastest kind of map key. Pages of one collection never
 * collide, and pages of different collections rarely do.
 */
export function hashOfPage(keyspaceShard: number, id: number, page: number): number {
  return (Math.imul(Math.imul(keyspaceShard, 0x85eb_ca6b) ^ id, 0x9e37_79b1) + page) | 0;
}
