/** The content of the datasets that a skipped workflow step leaves: `null`, as JSON. */
import type { Content } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';

export const NULL_TEXT = 'null';
/** The datatype of a dataset that holds one value as JSON. */
export const VALUE_TYPE = 'expression.json';

/** Stores `NULL_TEXT`, and returns the id of its blob. */
export async function storeNull(blobs: Pick<BlobStore, 'put'>): Promise<string> {
  async function* bytes() {
    yield Buffer.from(NULL_TEXT);
  }
  return (await blobs.put(bytes())).blob;
}

export function nullContent(blob: string): Content {
  const size = NULL_TEXT.length;
  const files: Content['files'] = [{ role: 'primary', path: '', blob, size }];
  return { state: 'ok', extension: VALUE_TYPE, files, size, peek: NULL_TEXT, blurb: 'skipped', info: '', metadata: {} };
}
