import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A new, empty directory, which `using` removes. */
export function temporaryDirectory(): Disposable & { readonly path: string } {
  return mkdtempDisposableSync(join(tmpdir(), "flotilla-test-"));
}
