/** Reads the references and samples of a BAM, SAM or VCF file, whose header can be far longer than a peek. */
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { bamMetadata, parseSamHeaderMetadata } from '../bam-header.js';
import { getMetadataFields } from '../metadata-names.js';
import { COMPRESSION_HEAD_BYTES, detectCompression, readDecompressedPrefix, readLeadingFileBytes } from '../prefix.js';
import { decodeFileStartAsText } from '../text-encoding.js';
import { parseVcfHeaderMetadata } from '../vcf-header.js';

/** Most headers are short, so the start that is read grows. The last size holds about a million references. */
const START_BYTES = [2 ** 18, 2 ** 21, 2 ** 24, 2 ** 26];

/**
 * Returns the fields of a header, and none if it is damaged or too long.
 * @param lineage The datatype and its ancestors
 */
export async function detectHeaderMetadata(file: string, lineage: readonly string[]): Promise<JsonObject> {
  const parse = findParser(lineage);
  if (parse === undefined) return {};
  const packing = detectCompression((await readLeadingFileBytes(file, COMPRESSION_HEAD_BYTES)).bytes);
  if (packing === 'xz') return {};
  for (const bytesMax of START_BYTES) {
    const start = await (packing
      ? readDecompressedPrefix(file, packing, bytesMax)
      : readLeadingFileBytes(file, bytesMax));
    if (start === undefined) break;
    const fields = parse(start.bytes, !start.truncated);
    if (Object.keys(fields).length > 0 || !start.truncated) return fields;
  }
  return {};
}

function findParser(lineage: readonly string[]): ((bytes: Buffer, isWhole: boolean) => JsonObject) | undefined {
  // An empty line ends the header of a file that has nothing else.
  const fromText = (parse: (text: string) => JsonObject) => (bytes: Buffer, isWhole: boolean) =>
    parse(decodeFileStartAsText(bytes) + (isWhole ? '\n\n' : ''));
  if (lineage.includes('vcf')) return fromText(parseVcfHeaderMetadata);
  if (lineage.includes('sam')) return fromText(parseSamHeaderMetadata);
  return lineage.some((type) => 'reference_names' in getMetadataFields(type)) ? bamMetadata : undefined;
}
