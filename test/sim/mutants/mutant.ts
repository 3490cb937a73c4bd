/**
 * A bug that is planted in a copy of the source tree, to show that its detector (`detectors.ts`) catches it.
 */
export interface Mutant {
  readonly name: string;
  readonly file: string;
  /** Each `find` text must occur exactly once in the file. */
  readonly edits: readonly { readonly find: string; readonly replace: string }[];
}

/** A mutant with one edit. */
export function mutant(name: string, file: string, find: string, replace: string): Mutant {
  return { name, file, edits: [{ find, replace }] };
}

/** Returns the file's text with the bug in it. Throws if an edit does not apply exactly once. */
export function plant({ name, file, edits }: Mutant, text: string): string {
  let changed = text;
  for (const { find, replace } of edits) {
    const places = changed.split(find).length - 1;
    if (places !== 1)
      throw new Error(`mutant ${name}: ${file} has ${places} places of ${JSON.stringify(find)}`);
    changed = changed.replace(find, () => replace);
  }
  return changed;
}
