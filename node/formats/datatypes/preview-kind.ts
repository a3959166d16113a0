/** Decides how a datatype is shown in a browser. */
import type { Datatypes } from './datatypes.js';
import { getBaseExtension } from './datatypes.js';
import { stripCompressionSuffix } from './metadata-names.js';

/**
 * `text` includes compressed text. `image`, `pdf` and `html` are rendered by the browser, whereas `tiff` and `bam` are
 * decoded by the node.
 */
export type PreviewKind = 'text' | 'html' | 'image' | 'pdf' | 'tiff' | 'bam';

const KINDS_BY_MIMETYPE: ReadonlyMap<string, PreviewKind> = new Map([
  ['text/html', 'html'],
  ['application/pdf', 'pdf'],
  ['image/png', 'image'],
  ['image/jpeg', 'image'],
  ['image/gif', 'image'],
  ['image/bmp', 'image'],
  ['image/svg+xml', 'image'],
  ['image/tiff', 'tiff'],
]);
/** Compressed datatypes that usually hold text, although no uncompressed datatype says so. */
const COMPRESSED_TEXT = /^(gz|bz2|bgzip|gwas_bgzip|gwas_tabix\.gz|warc\.gz)$/;

export function isBamDatatype(extension: string): boolean {
  return /(^|\.|^pro)bam$/.test(extension);
}

/** Returns undefined for a datatype that can only be downloaded. */
export function getPreviewKind(datatypes: Pick<Datatypes, 'get'>, given: string): PreviewKind | undefined {
  const extension = getBaseExtension(datatypes, given);
  if (isBamDatatype(extension)) return 'bam';
  const kind = KINDS_BY_MIMETYPE.get(datatypes.get(extension)?.mimetype ?? '');
  if (kind !== undefined) return kind;
  const plain = datatypes.get(stripCompressionSuffix(extension)) ?? datatypes.get(extension);
  const isText = plain !== undefined && [plain.extension, ...plain.parents].includes('txt');
  return isText || COMPRESSED_TEXT.test(extension) ? 'text' : undefined;
}
