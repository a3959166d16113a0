/** Compares the outputs of real programs that ran in two different folders and time zones. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import { COMPARED_JOB, ComparedRuns } from '../../../fixtures/node/jobs/compared-runs.js';
import { itWithPrograms } from '../../../support/programs.js';

const GENOME = Array.from(createHash('shake256', { outputLength: 1500 }).digest(), (byte) => 'ACGT'[byte % 4]).join('');

/** Builds reads of a genome with one substitution, in which `quality` is the quality of the first read. */
function buildReads(quality: string): string {
  const sample = GENOME.slice(0, 700) + (GENOME[700] === 'A' ? 'C' : 'A') + GENOME.slice(701);
  const read = (_: unknown, n: number) =>
    `@r${n}\n${sample.slice(n * 10, n * 10 + 80)}\n+\n${(n === 0 ? quality : 'I').repeat(80)}\n`;
  return Array.from({ length: 140 }, read).join('');
}

async function compareRuns(script: string, files: string[], quality = 'I') {
  const root = await mkdtemp(join(tmpdir(), 'compared-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const runs = new ComparedRuns();
  const run = async (machine: string, attempt: number, TZ: string, reads: string) => {
    const folder = join(root, machine);
    const cwd = join(folder, 'jobs', `${COMPARED_JOB}-${attempt}`);
    await mkdir(cwd, { recursive: true });
    await writeFile(join(folder, 'ref.fa'), `>phage\n${GENOME}\n`);
    await writeFile(join(folder, 'reads.fq'), reads);
    const commandLine = script.replaceAll('DATA', folder).replaceAll('JOB', cwd);
    const startedAt = Date.now();
    await promisify(execFile)('bash', ['-ec', commandLine], { cwd, env: { ...process.env, TZ } });
    const outputs: JobOutcome['outputs'] = {};
    for (const name of files) outputs[name] = runs.content(await readFile(join(cwd, name)));
    return runs.run(folder, outputs, { commandLine, attempt, startedAt, endedAt: Date.now() });
  };
  const a = await run('node', 10, 'Pacific/Honolulu', buildReads('I'));
  const b = await run('home/somebody/volunteer', 1, 'Pacific/Kiritimati', buildReads(quality));
  const identical = files.filter(
    (name) => a.outcome.outputs[name]?.files[0]?.blob === b.outcome.outputs[name]?.files[0]?.blob,
  );
  return { identical, ...(await runs.compare(a, b)) };
}

const contentsOf = (files: string[]) => files.map((name) => `output "${name}": content`);

itWithPrograms(
  'bwa',
  'samtools',
  'bcftools',
)('alignments and variants match unless a read differs', async () => {
  const script = `bwa index DATA/ref.fa
    bwa mem DATA/ref.fa DATA/reads.fq > a.sam
    samtools sort -o JOB/a.bam JOB/a.sam
    samtools stats JOB/a.bam > stats.txt
    bcftools mpileup -f DATA/ref.fa -Ob -o JOB/a.bcf JOB/a.bam
    bcftools call -mv -o JOB/a.vcf JOB/a.bcf
    bcftools view -Oz -o JOB/a.vcf.gz JOB/a.vcf`;
  const [withQualities, variants] = [
    ['a.sam', 'a.bam', 'stats.txt', 'a.bcf'],
    ['a.vcf', 'a.vcf.gz'],
  ];
  const files = [...withQualities, ...variants];
  expect(await compareRuns(script, files)).toEqual({ identical: [], same: contentsOf(files), different: [] });
  expect(await compareRuns(script, files, '5')).toMatchObject({
    same: contentsOf(variants),
    different: contentsOf(withQualities),
  });
});

itWithPrograms('fastqc')("FastQC's report and archive match, although their dates differ", async () => {
  const files = ['reads_fastqc.html', 'reads_fastqc.zip'];
  expect(await compareRuns('fastqc --quiet --outdir JOB DATA/reads.fq', files)).toEqual({
    identical: [],
    same: contentsOf(files),
    different: [],
  });
});
