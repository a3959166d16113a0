/** The files of a small study of phage reads, for `test/data/workflows/paired_collections.gxwf.yml`. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../protocol/runtime/package.js';

const DATA = join(packageRoot(), 'node/toolbox/tools/test-data');
const LINES_PER_READ = 4;

export const STUDY_PROGRAMS = ['fastp', 'bwa', 'samtools'];

/** Returns the words of `galaxy-node` that start the study with the files in a folder. */
export function buildStudyCommand(folder: string): string[] {
  const workflow = join(packageRoot(), 'test/data/workflows/paired_collections.gxwf.yml');
  return ['workflow', 'run', workflow, '--input', `samples=${folder}`, '--input', `genome=${join(DATA, 'lambda.fa')}`];
}

/** Returns the first reads of one mate, 1 or 2. */
export function getStudyReads(mate: number, count: number): string {
  const lines = readFileSync(join(DATA, `few_${mate}.fastq`), 'utf8').split('\n');
  return `${lines.slice(0, count * LINES_PER_READ).join('\n')}\n`;
}

/** Writes a pair of files for each sample, with so many reads. The last reverse read of a `broken` one is cut short. */
export function writeStudyReads(
  folder: string,
  counts: Record<string, number>,
  broken: readonly string[] = [],
): string {
  mkdirSync(folder, { recursive: true });
  for (const [name, count] of Object.entries(counts)) {
    const reverse = getStudyReads(2, count);
    writeFileSync(join(folder, `${name}_R1.fastq`), getStudyReads(1, count));
    writeFileSync(join(folder, `${name}_R2.fastq`), broken.includes(name) ? `${reverse.slice(0, -10)}\n` : reverse);
  }
  return folder;
}
