/** Extracts metadata from a VCF header: Galaxy's `sample_names`, and the declared `contigs`. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';

/** Maximum number of sample or contig names, because metadata is replicated in the account log. */
const NAMES_MAX = 250;
const NAME_CHARS = 100;
/** Number of VCF columns before the samples (CHROM to FORMAT). */
const FIXED_COLUMNS = 9;

/** Parses VCF metadata from the start of a file. An unterminated last line may be truncated and is ignored. */
export function parseVcfHeaderMetadata(text: string): JsonObject {
  const contigs: string[] = [];
  let samples: string[] | undefined;
  for (const line of text.split(/\r?\n/).slice(0, -1)) {
    if (line.startsWith('##contig=<')) {
      const name = /[<,]ID=([^,>]+)/.exec(line)?.[1];
      if (name !== undefined) contigs.push(name);
    } else if (!line.startsWith('##')) {
      if (line.startsWith('#CHROM\t')) samples = line.split('\t').slice(FIXED_COLUMNS);
      break;
    }
  }
  return { ...named('sample_names', samples), ...named('contigs', contigs.length > 0 ? contigs : undefined) };
}

/**
 * Returns sample or contig names as a metadata field, or no field if there are too many: a partial list would be
 * misleading.
 */
function named(field: string, names: readonly string[] | undefined): JsonObject {
  if (names === undefined || names.length > NAMES_MAX) return {};
  return { [field]: names.map((name) => replaceControlCharacters(name.slice(0, NAME_CHARS), '?', '')) };
}
