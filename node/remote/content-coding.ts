/** Removes the compression that a server applied for the transfer (`Content-Encoding`, RFC 9110, 8.4). */
import { pipeline, Readable, type Transform } from 'node:stream';
import { createBrotliDecompress, createGunzip, createInflate } from 'node:zlib';

const DECODERS = new Map<string, () => Transform>([
  ['gzip', createGunzip],
  ['x-gzip', createGunzip],
  ['deflate', createInflate],
  ['br', createBrotliDecompress],
]);
const UNSUPPORTED = ['zstd', 'compress', 'x-compress'];
const CODINGS_MAX = 3;

/** Removes a response's content codings. Like browsers, ignores unknown labels such as a misconfigured `UTF-8`. */
export function decodeContentEncoding(bytes: AsyncIterable<Buffer>, codings: readonly string[]): AsyncIterable<Buffer> {
  if (codings.length > CODINGS_MAX || codings.some((coding) => UNSUPPORTED.includes(coding))) {
    throw new Error(`its server uses an unsupported content encoding (${codings.join(', ').slice(0, 100)})`);
  }
  const decoders = codings.flatMap((coding) => DECODERS.get(coding)?.() ?? []);
  return decoders.reduceRight(pipeThroughDecoder, bytes);
}

/** Pipes a stream through a decoder, propagating errors from both to the reader. */
export function pipeThroughDecoder(bytes: AsyncIterable<Buffer>, decoder: Transform): AsyncIterable<Buffer> {
  return pipeline(Readable.from(bytes, { objectMode: false }), decoder, () => {});
}
