import { join } from "node:path";

/** The script and the styles of the web console, safe to embed in HTML. */
export interface ConsoleBundle {
  readonly script: string;
  readonly styles: string;
}

/** Builds `src/console` with its libraries. Works only in a checkout. */
export async function bundleConsole({
  minify = true,
}: {
  readonly minify?: boolean;
} = {}): Promise<ConsoleBundle> {
  const { outputs } = await Bun.build({
    entrypoints: [join(import.meta.dir, "../../console/console.tsx")],
    target: "browser",
    minify,
    jsx: { runtime: "automatic", importSource: "preact", development: false },
  });
  const textOf = (extension: string): Promise<string> =>
    outputs.find(({ path }) => path.endsWith(extension))!.text();
  return {
    script: (await textOf(".js")).replace(/<(?=\/script|!--)/gi, "\\x3c"),
    styles: await textOf(".css"),
  };
}
