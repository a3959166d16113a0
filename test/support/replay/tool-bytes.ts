/**
 * Describes the bytes of a tool's output for a record. It leaves out only what differs between two runs: command lines
 * with the job's paths, dates, and how a compression library encoded the bytes.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { gunzipSync } from 'node:zlib';

/** Longer outputs are recorded as a digest. */
const LITERAL_BYTES_MAX = 1200;

const VARIABLE_TEXTS: [pattern: RegExp, replacement: string][] = [
  // Command lines, in SAM and VCF headers and in the reports of bcftools stats and fastp.
  [/(@PG\t.*\tCL:)[^\t\n]*/g, '$1COMMAND'],
  [/^(##bcftools\w*Command=|# The command line was:\tbcftools |ID\t0\t).*/gm, '$1COMMAND'],
  [/fastp -[^"<\n]*/g, 'COMMAND'],
  // Dates, in the reports of FastQC and fastp.
  [/(<div id="header_filename">)\w{3} \d+ \w+ \d{4}/g, '$1DATE'],
  [/\d{4}-\d\d-\d\d +\d\d:\d\d:\d\d/g, 'DATE'],
];

/** Returns short text as it is, and otherwise a size and a digest. Paths below `nodeFolder` become `PATH`. */
export function describeOutputBytes(bytes: Buffer, nodeFolder: string): string {
  if (bytes.subarray(0, 2).equals(Buffer.from([0x1f, 0x8b]))) {
    const format = bytes.toString('latin1', 12, 14) === 'BC' ? 'BGZF' : 'gzip';
    return `${format} of ${describeOutputBytes(gunzipSync(bytes), nodeFolder)}`;
  }
  if (bytes.toString('latin1', 257, 262) === 'ustar') {
    // The members' headers have dates and owners.
    const tar = (flags: string) => execFileSync('tar', [flags, '-'], { input: bytes });
    return `tar of ${tar('-tf').toString().trim().split('\n').join(', ')}: ${describeOutputBytes(tar('-xOf'), nodeFolder)}`;
  }
  // The objects of an HDF5 file have their times of creation.
  if (bytes.toString('latin1', 0, 4) === '\x89HDF') return `HDF5 of ${bytes.length} bytes`;
  const paths = new RegExp(`${nodeFolder.replaceAll(/\W/g, '\\$&')}[\\w./-]*`, 'g');
  let text = withoutHeaderLength(bytes.toString('latin1')).replaceAll(paths, 'PATH');
  for (const [pattern, replacement] of VARIABLE_TEXTS) text = text.replaceAll(pattern, replacement);
  const stable = Buffer.from(text, 'latin1');
  const isText = !text.includes('\0') && Buffer.from(stable.toString()).equals(stable);
  if (isText && stable.length <= LITERAL_BYTES_MAX) return stable.toString();
  return `${stable.length} bytes with SHA-256 ${createHash('sha256').update(stable).digest('hex')}`;
}

/** BAM and BCF store the length of their header's text, which depends on the paths in it. */
function withoutHeaderLength(text: string): string {
  const magic = ['BAM\x01', 'BCF\x02\x02'].find((one) => text.startsWith(one));
  return magic === undefined ? text : magic + text.slice(magic.length + 4);
}
