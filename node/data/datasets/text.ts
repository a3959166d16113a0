/** Reads the start of a dataset as text. */
import { pipeline } from 'node:stream';
import { constants, createGunzip } from 'node:zlib';
import { decodeFileStartAsText } from '../../formats/datatypes/text-encoding.js';

interface Content {
  facts: { extension: string };
  size: number;
  stream(range: { start: number; end: number }): AsyncIterable<Uint8Array>;
}

/** Returns up to `bytesMax` of text, truncated at a line break if possible. A gzipped datatype is decompressed. */
export async function readDatasetText(open: Content, bytesMax: number): Promise<{ text: string; truncated: boolean }> {
  if (open.size === 0) return { text: '', truncated: false };
  const stored = open.stream({ start: 0, end: Math.min(bytesMax, open.size) });
  // The loop below receives the pipeline's errors.
  const source = /(\.gz|bgzip)$/.test(open.facts.extension)
    ? pipeline(stored, createGunzip({ finishFlush: constants.Z_SYNC_FLUSH }), () => {})
    : stored;
  const chunks: Uint8Array[] = [];
  let size = 0;
  let truncated = open.size > bytesMax;
  try {
    for await (const chunk of source) {
      chunks.push(chunk);
      size += chunk.length;
      if (size > bytesMax) break;
    }
  } catch (error) {
    if (!(error as NodeJS.ErrnoException).code?.startsWith('Z_')) throw error;
    truncated = true;
  }
  truncated ||= size > bytesMax;
  const text = decodeFileStartAsText(Buffer.concat(chunks, Math.min(size, bytesMax)));
  const lastLine = truncated ? text.lastIndexOf('\n') : -1;
  return { text: lastLine > 0 ? text.slice(0, lastLine + 1) : text, truncated };
}
