/** A client that has left never takes its place again, so the oldest names are forgotten. */
const NAMES_MAX = 10_000;

/**
 * The places in line of the waiting writes that were returned to their senders. At the end of the line, a
 * write that is sent again might never reach the front before it is returned once more.
 *
 * Such a write has no id that survives, but its sender repeats it at once. So a queue names it by something
 * that stays the same, such as its keyspace. The next writes of that name take the vacated places.
 */
export class VacatedPlaces<Name> {
  /** By name, in the order in which they were vacated. */
  readonly #places = new Map<Name, number[]>();

  add(name: Name, place: number): void {
    if (!this.#places.get(name)?.push(place)) this.#places.set(name, [place]);
    if (this.#places.size > NAMES_MAX) this.#places.delete(this.#places.keys().next().value!);
  }

  take(name: Name): number | undefined {
    const places = this.#places.get(name);
    if (places?.length === 1) this.#places.delete(name);
    return places?.shift();
  }
}
