/** Limits the memory of the WebAssembly libraries that read users' files. */
const PAGE_BYTES = 64 * 1024;

interface Memory {
  buffer: ArrayBuffer;
  grow(pages: number): number;
}

/** Declared locally, because Node's type definitions do not include WebAssembly. */
declare const WebAssembly: { Memory: { prototype: Memory } };

/** Applies to the whole thread. The libraries have no such option, and a thread's resource limits omit WebAssembly. */
export function limitWasmMemory(bytesMax: number): void {
  const { prototype } = WebAssembly.Memory;
  const { grow } = prototype;
  prototype.grow = function (this: Memory, pages) {
    if (this.buffer.byteLength + pages * PAGE_BYTES > bytesMax) throw new RangeError('out of memory');
    return grow.call(this, pages);
  };
}
