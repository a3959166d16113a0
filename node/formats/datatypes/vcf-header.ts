/** Extracts metadata from a VCF header: Galaxy's `sample_names`, and the declared `contigs`. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';

/** Number of VCF columns before the samples (CHROM to FORMAT). */
const FIXED_COLUMNS = 9;

/** Parses VCF metadata from the start of a file. Gives none if the text ends within the header. */
export function parseVcfHeaderMetadata(text: string): JsonObject {
  const contigs: string[] = [];
  const clean = (name: string) => replaceControlCharacters(name, '?', '');
  const lines = text.split(/\r?\n/).slice(0, -1);
  for (const [index, line] of lines.entries()) {
    if (line.startsWith('##contig=<')) {
      const name = /[<,]ID=([^,>]+)/.exec(line)?.[1];
      if (name !== undefined) contigs.push(clean(name));
    } else if (!line.startsWith('##') && (line !== '' || index === lines.length - 1)) {
      const samples = line.startsWith('#CHROM\t') ? line.split('\t').slice(FIXED_COLUMNS) : [];
      return { sample_names: samples.map(clean), ...(contigs.length > 0 && { contigs }) };
    }
  }
  return {};
}
