import type { KeyspaceId } from "../../../protocol/ids.ts";

/**
 * The places in line of the waiting writes that were returned to their senders. At the end of the line, a
 * write that is sent again might never reach the front before it is returned once more.
 *
 * The queue cannot recognize such a write, but its sender repeats it at once. So the next writes that must
 * wait for room take the vacated places.
 */
export class VacatedPlaces {
  /** By keyspace, in the order in which they were vacated. */
  readonly #places = new Map<KeyspaceId | undefined, number[]>();

  add(keyspace: KeyspaceId | undefined, place: number): void {
    if (!this.#places.get(keyspace)?.push(place)) this.#places.set(keyspace, [place]);
  }

  take(keyspace: KeyspaceId | undefined): number | undefined {
    const places = this.#places.get(keyspace);
    if (places?.length === 1) this.#places.delete(keyspace);
    return places?.shift();
  }
}
