/** Finds the datatype of a sample without content, which detection cannot tell from the file itself. */
import { readFileSync, statSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { stripCompressionSuffix } from '../../../node/formats/datatypes/metadata-names.js';

/** An empty gzip file has little more than a header, which may hold its former name. */
const EMPTY_GZIP_BYTES_MAX = 1024;

/** Returns how an empty file is stored, or undefined if the file has content. */
export function classifyEmptyFile(path: string): 'plain' | 'gzip' | undefined {
  const { size } = statSync(path);
  if (size === 0) return 'plain';
  if (size > EMPTY_GZIP_BYTES_MAX) return undefined;
  try {
    return gunzipSync(readFileSync(path)).length === 0 ? 'gzip' : undefined;
  } catch {
    // The file is not gzip, so its bytes are its content.
    return undefined;
  }
}

/** Returns the datatype that a collection's other files have apart from compression, in the form that fits `kind`. */
export function chooseEmptyFileDatatype(kind: 'plain' | 'gzip', others: readonly string[]): string | undefined {
  const [shared, ...different] = new Set(others.map(stripCompressionSuffix));
  if (shared === undefined || different.length > 0) return undefined;
  if (kind === 'plain') return shared;
  // An upload decompresses a file whose datatype is text.
  return [`${shared}.gz`, shared].find((one) => others.includes(one));
}
