/**
 * Makes zlib's callback functions run synchronously during a simulation. Virtual time does not wait for the thread
 * pool, so their results would arrive at a simulated time that depends on the machine's load.
 */
import { syncBuiltinESMExports } from 'node:module';
import zlib, { type CompressCallback, type InputType, type ZlibOptions } from 'node:zlib';

export function installSynchronousZlib(): () => void {
  const { gzip, gunzip, brotliCompress, brotliDecompress } = zlib;
  Object.assign(zlib, {
    gzip: withCallback(zlib.gzipSync),
    gunzip: withCallback(zlib.gunzipSync),
    brotliCompress: withCallback(zlib.brotliCompressSync),
    brotliDecompress: withCallback(zlib.brotliDecompressSync),
  });
  syncBuiltinESMExports();
  return () => {
    Object.assign(zlib, { gzip, gunzip, brotliCompress, brotliDecompress });
    syncBuiltinESMExports();
  };
}

function withCallback(convert: typeof zlib.gzipSync) {
  return (input: InputType, ...rest: [CompressCallback] | [ZlibOptions, CompressCallback]) => {
    const [options, answer] = rest.length === 1 ? [{}, rest[0]] : rest;
    try {
      process.nextTick(answer, null, convert(input, options));
    } catch (error) {
      process.nextTick(answer, error);
    }
  };
}
