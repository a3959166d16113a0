/** Datasets that hold one value as JSON: the outputs of expression tools, and the nulls of skipped workflow steps. */
import type { Content } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';

export const NULL_TEXT = 'null';
/** The datatype of a dataset that holds one value as JSON. */
export const VALUE_TYPE = 'expression.json';

const PEEK_CHARS_MAX = 1024;

/** Stores the text as a blob and returns the blob's id. */
export async function storeText(blobs: Pick<BlobStore, 'put'>, text: string): Promise<string> {
  async function* bytes() {
    yield Buffer.from(text);
  }
  return (await blobs.put(bytes())).blob;
}

export function storeNull(blobs: Pick<BlobStore, 'put'>): Promise<string> {
  return storeText(blobs, NULL_TEXT);
}

export function valueContent(blob: string, json: string): Content {
  const size = Buffer.byteLength(json);
  const files: Content['files'] = [{ role: 'primary', path: '', blob, size }];
  const peek = json.slice(0, PEEK_CHARS_MAX);
  return { state: 'ok', extension: VALUE_TYPE, files, size, peek, blurb: 'value', info: '', metadata: {} };
}

export function nullContent(blob: string): Content {
  return { ...valueContent(blob, NULL_TEXT), blurb: 'skipped' };
}
