/**
 * Divides Chinese, Japanese and Korean text into overlapping pairs of characters, as Lucene's CJK analyzer
 * does: `中文搜索` has the words `中文`, `文搜`, `搜索` and `索`. Unlike in Lucene, the last character of a run is a
 * word too. So each character begins one word, and the pairs of two runs are never adjacent. The ranges are
 * listed here, because Unicode's properties and `Intl.Segmenter` change with the runtime.
 */
import { fromUtf8 } from "../lib/bytes.ts";
import { lowerCase, Tokenizer } from "./text.ts";

const [OTHER, PAIRED, SEPARATOR] = [0, 1, 2];
/** The first and the last code point, and their class. The first range that has a code point applies. */
const RANGES = [
  [0x1100, 0x11ff, PAIRED], // Hangul letters
  [0x2000, 0x206f, SEPARATOR], // general punctuation
  [0x3005, 0x3007, PAIRED], // iteration marks, and zero
  [0x3000, 0x303f, SEPARATOR], // CJK punctuation
  [0x30fb, 0x30fb, SEPARATOR], // middle dot
  [0x3040, 0x31ff, PAIRED], // kana, Bopomofo and Hangul
  [0x3400, 0x9fff, PAIRED], // ideographs
  [0xac00, 0xd7ff, PAIRED], // Hangul syllables
  [0xf900, 0xfaff, PAIRED], // compatibility ideographs
  [0xfe10, 0xfe6f, SEPARATOR], // vertical and small punctuation
  [0xff5f, 0xff65, SEPARATOR], // halfwidth punctuation
  [0xff66, 0xffdc, PAIRED], // halfwidth kana and Hangul
  [0x20000, 0x3ffff, PAIRED], // rare ideographs
] as const;
/** The fullwidth forms of ASCII count as ASCII. */
const FULLWIDTH = { first: 0xff01, last: 0xff5e, offset: 0xfee0 } as const;
const BACKSLASH = 0x5c;

export class PairTokenizer implements Pick<Tokenizer, keyof Tokenizer> {
  word = new Uint8Array(64);
  length = 0;
  start = 0;
  end = 0;
  #text: Uint8Array = this.word;
  /** Where the next word may begin. After a pair, that is at its second character. */
  #at = 0;
  /** The length of the character that `#read` has seen. */
  #bytes = 0;

  begin(text: Uint8Array): void {
    this.#text = text;
    this.#at = 0;
  }

  next(): boolean {
    const text = this.#text;
    for (let at = this.#at; at < text.length; at = this.#at) {
      const kind = classOf(this.#read(at));
      const second = at + this.#bytes;
      this.#at = second;
      if (kind === OTHER) return this.#takeWord(at);
      if (kind === SEPARATOR) continue;
      const isPair = second < text.length && classOf(this.#read(second)) === PAIRED;
      [this.start, this.end] = [at, isPair ? second + this.#bytes : second];
      return this.#take(text.subarray(at, this.end));
    }
    return false;
  }

  #takeWord(start: number): boolean {
    const text = this.#text;
    const bytes: number[] = [];
    let at = start;
    while (at < text.length) {
      const isEscaped = text[at] === BACKSLASH;
      if (isEscaped && ++at === text.length) break;
      const point = this.#read(at);
      if (!isEscaped && classOf(point) !== OTHER) break;
      if (point < 0x80) bytes.push(point);
      else bytes.push(...text.subarray(at, at + this.#bytes));
      at += this.#bytes;
    }
    [this.start, this.end, this.#at] = [start, at, at];
    return this.#take(lowerCase(Uint8Array.from(bytes)));
  }

  #take(word: Uint8Array): boolean {
    if (word.length > this.word.length) this.word = new Uint8Array(word.length);
    this.word.set(word);
    this.length = word.length;
    return word.length > 0;
  }

  /**
   * Returns the code point at a place. All of `RANGES` have three or four bytes, so others count bytewise.
   */
  #read(at: number): number {
    const text = this.#text;
    const first = text[at]!;
    const bytes = first < 0xe0 ? 1 : first < 0xf0 ? 3 : 4;
    let point = first & (0x7f >> bytes);
    this.#bytes = 1;
    for (let next = at + 1; next < at + bytes; next++) {
      if (text[next]! >> 6 !== 2) return first;
      point = (point << 6) | (text[next]! & 0x3f);
    }
    if (bytes === 1 || point < 0x800) return first;
    this.#bytes = bytes;
    return isFullwidth(point) ? point - FULLWIDTH.offset : point;
  }
}

function classOf(point: number): number {
  if (point < 0x80) return point === BACKSLASH || /\w/.test(String.fromCharCode(point)) ? OTHER : SEPARATOR;
  for (const [first, last, kind] of RANGES) if (point >= first && point <= last) return kind;
  return OTHER;
}

export type AnyTokenizer = Tokenizer | PairTokenizer;

export function tokenizerFor({ hasPairs }: { readonly hasPairs: boolean }): AnyTokenizer {
  return hasPairs ? new PairTokenizer() : new Tokenizer();
}

/** How many characters of a word are divided into pairs. */
export function pairedIn(word: Uint8Array): number {
  return pointsOf(word).reduce((count, point) => count + Number(classOf(point) === PAIRED), 0);
}

/** Whether `PairTokenizer` reads a word in another way than `Tokenizer`. */
export function hasSpecialCharacters(word: Uint8Array): boolean {
  return pointsOf(word).some((point) => isFullwidth(point) || (point > 0x7f && classOf(point) !== OTHER));
}

function* pointsOf(word: Uint8Array): Generator<number> {
  for (const character of fromUtf8(word)) yield character.codePointAt(0)!;
}

function isFullwidth(point: number): boolean {
  return point >= FULLWIDTH.first && point <= FULLWIDTH.last;
}
