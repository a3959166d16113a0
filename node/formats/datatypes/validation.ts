/** Checks a whole file against its datatype, for the formats that Galaxy validates: FASTQ, VCF and BAM. */
import { createReadStream } from 'node:fs';
import type { DatatypeValidationResult } from '../../../protocol/account/content.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { decompressFile, hasBgzfEndMarker } from '../archives/decompress.js';
import { UnreadableArchiveError } from '../archives/unreadable-archive-error.js';
import type { DatatypeWithAncestors } from './inspect.js';
import { COMPRESSION_HEAD_BYTES, detectCompression, readDecompressedPrefix, readLeadingFileBytes } from './prefix.js';

/** Maximum line length to validate, chosen to exceed the longest sequencing reads. */
const LINE_CHARS_MAX = 16 * 1024 ** 2;
const BAM_PREFIX_BYTES = 64 * 1024;
/** Each pattern matches a character outside the range of quality scores (Cock et al. 2010, table 1). */
const BAD_QUALITY = { fastqillumina: /[^@-~]/, fastqsolexa: /[^;-~]/, fastq: /[^!-~]/ };

/** Validates the next line and returns its problem, if any. Called without a line at the end of the file. */
type LineCheck = (line?: string) => string | undefined;

class TooLong extends Error {}

/** Validates a file against its datatype. The state is `unknown` if `bytesMax` is reached without finding a problem. */
export async function validateFile(
  file: string,
  { extension, lineage }: DatatypeWithAncestors,
  bytesMax: number,
): Promise<DatatypeValidationResult> {
  const isBam = extension === 'bam' || extension.endsWith('.bam');
  const isVcf = lineage.includes('vcf') || extension === 'vcf_bgzip';
  const check = lineage.includes('fastq') ? fastqCheck(lineage) : isVcf ? vcfCheck : undefined;
  if (!check && !isBam) return { extension, state: 'unknown', message: 'This datatype has no validator.' };
  try {
    const fault = check ? await textFault(file, check, bytesMax) : await bamFault(file, extension);
    return { extension, state: fault ? 'invalid' : 'ok', message: fault ?? 'The content is valid for this datatype.' };
  } catch (error) {
    if (error instanceof TooLong) return { extension, state: 'unknown', message: error.message };
    if (error instanceof UnreadableArchiveError)
      return { extension, state: 'invalid', message: 'The compressed data is damaged or incomplete.' };
    throw error;
  }
}

async function textFault(file: string, check: LineCheck, bytesMax: number): Promise<string | undefined> {
  const packing = detectCompression((await readLeadingFileBytes(file, COMPRESSION_HEAD_BYTES)).bytes);
  const chunks: AsyncIterable<Buffer> =
    packing === 'gzip' || packing === 'bzip2' ? decompressFile(file, packing) : createReadStream(file);
  let [rest, bytes, count] = ['', 0, 0];
  const faultOf = (line?: string) => {
    count += 1;
    const fault = check(line?.endsWith('\r') ? line.slice(0, -1) : line);
    return fault && `Line ${count} ${fault}.`;
  };
  for await (const chunk of chunks) {
    if (bytes > bytesMax || rest.length > LINE_CHARS_MAX)
      throw new TooLong(`Only the first ${formatGalaxySize(bytes)} were checked. No problems were found.`);
    bytes += chunk.length;
    const lines = chunk.toString('latin1').split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop() as string;
    for (const line of lines) {
      const fault = faultOf(line);
      if (fault) return fault;
    }
  }
  return (rest && faultOf(rest)) || faultOf();
}

function fastqCheck(lineage: readonly string[]): LineCheck {
  const badQuality = Object.entries(BAD_QUALITY).find(([type]) => lineage.includes(type))?.[1];
  const isColorSpace = lineage.includes('fastqcssanger');
  let [position, length, hasColors] = [0, 0, false];
  return (line) => {
    if (!line && position % 4 === 0) return undefined;
    if (line === undefined) return 'is missing from the last record';
    switch (position++ % 4) {
      case 0:
        return line.startsWith('@') ? undefined : 'does not start with "@"';
      case 1:
        length = line.length;
        hasColors = (isColorSpace || lineage[0] === 'fastq') && /^[ACGTN][0-3.]*$/i.test(line);
        if (isColorSpace) return hasColors ? undefined : 'is not a sequence in color space';
        return hasColors || !/[^ACGTUNRYKMSWBDHV.]/i.test(line) ? undefined : 'is not a sequence of bases';
      case 2:
        return line.startsWith('+') ? undefined : 'does not start with "+"';
      default:
        if (badQuality?.test(line)) return 'has a quality score outside the range of the datatype';
        // In color space, the adapter base may have no score.
        return line.length === length || (hasColors && line.length === length - 1)
          ? undefined
          : 'does not have one quality score for each base';
    }
  };
}

const vcfCheck: LineCheck = (line) =>
  line && !line.startsWith('#') && line.split('\t', 8).length < 8 ? 'has fewer than 8 columns' : undefined;

async function bamFault(file: string, extension: string): Promise<string | undefined> {
  const header = (await readDecompressedPrefix(file, 'gzip', BAM_PREFIX_BYTES).catch(() => undefined))?.bytes.toString(
    'latin1',
  );
  if (!header?.startsWith('BAM\u0001')) return 'This is not a BAM file.';
  if (!(await hasBgzfEndMarker(file))) return 'The end of the BAM file is missing.';
  const wanted = { bam: 'coordinate', 'qname_sorted.bam': 'queryname' }[extension];
  const order = /\tSO:(coordinate|queryname|unsorted)/.exec(header)?.[1];
  return wanted && order && order !== wanted
    ? `The sort order is ${order}, but the datatype requires ${wanted}.`
    : undefined;
}
