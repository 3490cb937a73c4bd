/** The languages of indexes and queries. A language decides how words are stemmed. */
import { readFileSync } from "node:fs";
import { stem as stemEnglish } from "porter2";
// The package's own entry point would load its WebAssembly at each start, from a path that a bundle lacks.
import { initSync, Languages, Stemmer } from "../../node_modules/multilingual-stemmer/dist/browser/index.js";
// @ts-expect-error The package declares the exports of this file, but the import gives its path.
import wasmFile from "../../node_modules/multilingual-stemmer/dist/browser/index_bg.wasm" with {
  type: "file",
};
import { bytesOfName, fromUtf8, nameOfBytes, utf8 } from "../lib/bytes.ts";
import { shown, unsupported } from "./errors.ts";
import type { Words } from "./words.ts";

export interface Language {
  readonly name: string;
  /** Takes and returns a byte string in lower case. */
  stemOf(word: string): string;
  /** Whether Chinese, Japanese and Korean text is divided into pairs of characters. */
  readonly hasPairs: boolean;
}

/** As in Redis, shorter words of a document are not stemmed. No language has longer words. */
export const STEMMED_BYTES = { min: 4, max: 192 } as const;
const ENGLISH_BYTES_MAX = 64;

export const ENGLISH: Language = {
  name: "english",
  stemOf: (word) => (word.length > ENGLISH_BYTES_MAX ? word : stemEnglish(word)),
  hasPairs: false,
};

/**
 * The other languages of Redis that Snowball covers. Another version of the library may give other stems, so
 * an update needs a feature level.
 */
const SNOWBALL = (
  "Arabic Armenian Basque Catalan Danish Dutch Finnish French German Greek Hindi Hungarian Indonesian Irish " +
  "Italian Lithuanian Nepali Norwegian Portuguese Romanian Russian Serbian Spanish Swedish Tamil Turkish Yiddish"
).split(" ") as (keyof typeof Languages)[];

export const LANGUAGES: readonly Language[] = [
  ENGLISH,
  { name: "chinese", stemOf: (word) => word, hasPairs: true },
  ...SNOWBALL.map(snowball),
];

/** Reads the argument of LANGUAGE. Throws `SearchError`. */
export function parseLanguage(words: Words): Language {
  const name = words.next();
  const language = LANGUAGES.find((known) => known.name === name.toLowerCase());
  if (language === undefined) throw unsupported(`the language ${shown(name)}`);
  return language;
}

function snowball(name: keyof typeof Languages): Language {
  let stemmer: Stemmer | undefined;
  const stemOf = (word: string): string => {
    if (word.length > STEMMED_BYTES.max) return word;
    if (stemmer === undefined) {
      initSync({ module: readFileSync(new URL(wasmFile, import.meta.url)) });
      stemmer = new Stemmer(Languages[name]);
    }
    const text = fromUtf8(bytesOfName(word));
    // Different invalid bytes would get the same stem.
    return text.includes("\ufffd") ? word : nameOfBytes(utf8(stemmer.stem(text))) || word;
  };
  return { name: name.toLowerCase(), stemOf, hasPairs: false };
}
