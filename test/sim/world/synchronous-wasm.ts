/**
 * Until it is disposed of, WebAssembly is compiled on the calling thread. Backups instantiate their checksum
 * on demand, and the virtual clock would otherwise run on for as long as another thread takes.
 */
export function synchronousWasm(): Disposable {
  const { instantiate } = WebAssembly;
  const atOnce = async (bytes: Uint8Array<ArrayBuffer>, imports?: Bun.WebAssembly.Imports) => {
    const module = new WebAssembly.Module(bytes);
    return { module, instance: new WebAssembly.Instance(module, imports) };
  };
  Object.assign(WebAssembly, { instantiate: atOnce });
  return { [Symbol.dispose]: () => void Object.assign(WebAssembly, { instantiate }) };
}
