/** Reads the start of a dataset as text. */
import { UnreadableArchiveError } from '../../formats/archives/unreadable-archive-error.js';
import { decodeFileStartAsText } from '../../formats/datatypes/text-encoding.js';

/** Returns up to `bytesMax` of text, truncated at a line break if possible. A damaged compressed file ends early. */
export async function readDatasetText(
  source: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<{ text: string; truncated: boolean }> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  let truncated = false;
  try {
    for await (const chunk of source) {
      chunks.push(chunk);
      size += chunk.length;
      truncated = size > bytesMax;
      if (truncated) break;
    }
  } catch (error) {
    if (!(error instanceof UnreadableArchiveError)) throw error;
    truncated = true;
  }
  const text = decodeFileStartAsText(Buffer.concat(chunks, Math.min(size, bytesMax)));
  const lastLine = truncated ? text.lastIndexOf('\n') : -1;
  return { text: lastLine > 0 ? text.slice(0, lastLine + 1) : text, truncated };
}
