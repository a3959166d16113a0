/** Converts BAM to SAM text with samtools for comparison, because equivalent BAM files can differ in every byte. */
import { execFile } from 'node:child_process';
import { UnreadableToolTestFileError } from './test-file.js';

const BYTES_MAX = 512 * 2 ** 20;
const TIME_MAX_MS = 120_000;

export function isBam(extension: string | undefined): boolean {
  return extension !== undefined && /(^|\.)bam$|^cram$/.test(extension);
}

/**
 * Converts a BAM or CRAM file to SAM. Returns undefined if samtools is not installed.
 * @throws `UnreadableToolTestFileError` if samtools cannot read the file
 */
export function convertBamToSam(file: string, signal: AbortSignal): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    const options = { encoding: 'buffer' as const, maxBuffer: BYTES_MAX, timeout: TIME_MAX_MS, signal };
    execFile('samtools', ['view', '-h', '--no-PG', file], options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else if (error.code === 'ENOENT') resolve(undefined);
      else
        reject(
          new UnreadableToolTestFileError(
            `samtools cannot read the file: ${stderr.toString('utf8').trim().split('\n').at(-1) ?? ''}`,
          ),
        );
    });
  });
}
