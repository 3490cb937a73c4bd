/** `from` must come before `to` in any serial order. */
export interface Dependency<Node> {
  readonly from: Node;
  readonly to: Node;
  readonly reason: string;
}

export class DependencyGraph<Node> {
  readonly #outgoing = new Map<Node, Map<Node, Dependency<Node>>>();

  /** Keeps the first reason for each pair of nodes. */
  add(from: Node, to: Node, reason: string): void {
    const outgoing = this.#outgoing.get(from) ?? new Map<Node, Dependency<Node>>();
    this.#outgoing.set(from, outgoing);
    if (!outgoing.has(to)) outgoing.set(to, { from, to, reason });
  }

  /** Returns a short cycle, or `undefined` if the graph has none. */
  findCycle(): readonly Dependency<Node>[] | undefined {
    return this.#nodesOfAnyCycle()
      .map((node) => this.#shortestCycleThrough(node))
      .sort((a, b) => a.length - b.length)[0];
  }

  /** A depth-first search without recursion, because paths are as long as the history. */
  #nodesOfAnyCycle(): readonly Node[] {
    const finished = new Set<Node>();
    const visited = new Set<Node>();
    const path: Node[] = [];
    const successors: Iterator<Node>[] = [this.#outgoing.keys()];
    for (;;) {
      const { done, value: node } = successors.at(-1)!.next();
      if (done) {
        if (path.length === 0) return [];
        finished.add(path.pop()!);
        successors.pop();
      } else if (!visited.has(node)) {
        visited.add(node);
        path.push(node);
        successors.push(this.#outgoing.get(node)?.keys() ?? [].values());
      } else if (!finished.has(node)) return path.slice(path.indexOf(node));
    }
  }

  /** A breadth-first search from `start`, which must lie on a cycle. */
  #shortestCycleThrough(start: Node): readonly Dependency<Node>[] {
    const reachedBy = new Map<Node, Dependency<Node>>();
    const queue = [start];
    for (let at = 0; !reachedBy.has(start); at++) {
      for (const [next, dependency] of this.#outgoing.get(queue[at]!) ?? []) {
        if (reachedBy.has(next)) continue;
        reachedBy.set(next, dependency);
        queue.push(next);
      }
    }
    const cycle = [reachedBy.get(start)!];
    while (cycle[0]!.from !== start) cycle.unshift(reachedBy.get(cycle[0]!.from)!);
    return cycle;
  }
}
