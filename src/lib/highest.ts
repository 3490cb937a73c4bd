/** Returns the items that have the highest score, in their original order. */
export function highest<Item>(items: readonly Item[], scoreOf: (item: Item) => number): Item[] {
  const best = Math.max(...items.map(scoreOf));
  return items.filter((item) => scoreOf(item) === best);
}
