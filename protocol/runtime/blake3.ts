/**
 * 32-byte BLAKE3 hashing. Uses the native module if available, otherwise a JavaScript version that is about ten times
 * slower.
 */
import { createRequire } from 'node:module';
import { blake3 as portableBlake3 } from '@noble/hashes/blake3.js';

export const BLAKE3_BYTES = 32;

/** An incremental BLAKE3 hasher. `digest` finalises it. */
export interface Blake3 {
  update(bytes: Uint8Array): Blake3;
  digest(): Uint8Array;
}

interface NativeHasher {
  update(bytes: Uint8Array): unknown;
  digestBuffer(): Buffer;
}

interface Native {
  blake3(bytes: Uint8Array): Buffer;
  Blake3Hasher: new () => NativeHasher;
}

const native = loadNative();

/** The BLAKE3 implementation in use, for the startup log and benchmarks. */
export const blake3Engine: 'native' | 'portable' = native ? 'native' : 'portable';

export function blake3(bytes: Uint8Array): Uint8Array {
  return native ? native.blake3(bytes) : portableBlake3(bytes);
}

export function createBlake3(): Blake3 {
  return native ? new NativeBlake3(new native.Blake3Hasher()) : createPortableBlake3();
}

export function createPortableBlake3(): Blake3 {
  const hasher = portableBlake3.create();
  const self: Blake3 = {
    update(bytes) {
      hasher.update(bytes);
      return self;
    },
    digest: () => hasher.digest(),
  };
  return self;
}

class NativeBlake3 implements Blake3 {
  constructor(private readonly hasher: NativeHasher) {}

  update(bytes: Uint8Array): this {
    this.hasher.update(bytes);
    return this;
  }

  digest(): Uint8Array {
    return this.hasher.digestBuffer();
  }
}

/** Loads the native module. Returns undefined on platforms for which it has no binary. */
function loadNative(): Native | undefined {
  try {
    return createRequire(import.meta.url)('@napi-rs/blake-hash') as Native;
  } catch {
    return undefined;
  }
}
