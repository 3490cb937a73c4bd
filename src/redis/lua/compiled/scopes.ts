/** A local variable of a script. */
export interface Variable {
  /** Its name in the generated code, which owes nothing to its name in the script. */
  readonly name: string;
  readonly frame: Frame;
  /** Whether a function other than its own assigns it. */
  isAssignedByClosure: boolean;
  /** Whether it is the left operand of an operation whose right operand calls a function. */
  isReadAroundCall: boolean;
}

/** The function that is being translated. */
export interface Frame {
  readonly temporaries: string[];
  /** The temporary for the left operands of `and` and `or`. Each is read at once, so they can share it. */
  operand?: string;
  /** The number of its variables and temporaries. */
  size: number;
  /** The number of its syntax nodes, without those of its inner functions. */
  nodes: number;
  /** The values that unfinished lists hold at the current place, and the most that they have held. */
  held: number;
  heldMax: number;
}

/** The variables that are visible at the current place of a translation. */
export class Scopes {
  frame = newFrame();
  readonly #all: Variable[] = [];
  /** By name in the script. `null` hides a name that has no translation. */
  readonly #blocks: Map<string, Variable | null>[] = [];
  #names = 0;

  /**
   * Whether the script could notice when an operand is read. In `n + f()`, Lua reads a local variable after
   * the call, and JavaScript before it.
   */
  get dependsOnOrderOfReads(): boolean {
    return this.#all.some(
      ({ isAssignedByClosure, isReadAroundCall }) => isAssignedByClosure && isReadAroundCall,
    );
  }

  inBlock<Result>(translate: () => Result): Result {
    this.#blocks.push(new Map());
    const result = translate();
    this.#blocks.pop();
    return result;
  }

  inFunction<Result>(translate: (frame: Frame) => Result): Result {
    const outer = this.frame;
    this.frame = newFrame();
    const result = this.inBlock(() => translate(this.frame));
    this.frame = outer;
    return result;
  }

  /** Returns the name for the generated code. */
  declare(name: string): string {
    const { frame } = this;
    const variable = {
      name: `v${this.#names++}`,
      frame,
      isAssignedByClosure: false,
      isReadAroundCall: false,
    };
    frame.size++;
    this.#all.push(variable);
    this.#blocks.at(-1)!.set(name, variable);
    return variable.name;
  }

  hide(name: string): void {
    this.#blocks.at(-1)!.set(name, null);
  }

  temporary(): string {
    const name = `t${this.#names++}`;
    this.frame.temporaries.push(name);
    this.frame.size++;
    return name;
  }

  /** Returns `undefined` for a global name, and `null` for a hidden one. */
  find(name: string): Variable | null | undefined {
    return this.#blocks.findLast((block) => block.has(name))?.get(name);
  }
}

function newFrame(): Frame {
  return { temporaries: [], size: 0, nodes: 0, held: 0, heldMax: 0 };
}
