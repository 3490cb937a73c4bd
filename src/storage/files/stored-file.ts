/** A file whose first `bytes` are durable, and do not change while the file is in use. */
export type StoredFile = { readonly path: string; readonly number: number; readonly bytes: number } & (
  | { readonly kind: "table" }
  | { readonly kind: "records"; readonly magic: string }
  /** The file `CURRENT`, which is checked as a whole. */
  | { readonly kind: "current" }
);
