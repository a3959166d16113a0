/** Datasets that hold one value as JSON: the outputs of expression tools, and the nulls of skipped workflow steps. */
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { getValuePeek } from '../../formats/datatypes/peek.js';

export const JSON_NULL_TEXT = 'null';
/** The datatype of a dataset that holds one value as JSON. */
export const JSON_VALUE_DATATYPE = 'expression.json';

/** Stores the text as a blob and returns the blob's id. */
export async function storeText(blobs: Pick<BlobStore, 'put'>, text: string): Promise<string> {
  async function* bytes() {
    yield Buffer.from(text);
  }
  return (await blobs.put(bytes())).blob;
}

export function storeJsonNullBlob(blobs: Pick<BlobStore, 'put'>): Promise<string> {
  return storeText(blobs, JSON_NULL_TEXT);
}

export function createJsonValueContent(blob: string, json: string): DatasetContent {
  const size = Buffer.byteLength(json);
  const files: DatasetContent['files'] = [{ role: 'primary', path: '', blob, size }];
  const peek = getValuePeek(json);
  return { state: 'ok', extension: JSON_VALUE_DATATYPE, files, size, peek, blurb: 'value', info: '', metadata: {} };
}

export function createSkippedOutputContent(blob: string): DatasetContent {
  return { ...createJsonValueContent(blob, JSON_NULL_TEXT), blurb: 'skipped' };
}
