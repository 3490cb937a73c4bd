/**
 * The runtime's binding of llhttp, the HTTP parser of Node.js. Callbacks are assigned to the indexes
 * `kOn...`.
 */
declare module "node:_http_common" {
  export const methods: readonly string[];
  export class HTTPParser {
    static readonly REQUEST: number;
    static readonly kOnHeaders: number;
    static readonly kOnHeadersComplete: number;
    static readonly kOnBody: number;
    static readonly kOnMessageComplete: number;
    [event: number]: (...args: never[]) => unknown;
    initialize(type: number, resource: object, headBytesMax: number): void;
    /** Returns the number of bytes consumed. */
    execute(bytes: Uint8Array): number | { readonly code: string; readonly reason: string };
    close(): void;
  }
}
