/**
 * Generates, deterministically from a seed, the log of a long-used account: histories of fifty jobs with one or two
 * outputs each, some of them renamed, tagged or deleted.
 */
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { BlobRef } from '../../../protocol/blobs/blob.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { BenchRandom } from '../tools/seeded.js';

const JOBS_PER_HISTORY = 50;
const TOOLS = ['bwa_mem', 'samtools_sort', 'fastqc', 'multiqc', 'Cut1', 'Filter1', 'bcftools_call', 'featurecounts'];
const EXTENSIONS = ['bam', 'tabular', 'html', 'fastqsanger.gz', 'vcf'];
const WORDS = ['control', 'treated', 'day 3', 'replicate', 'trimmed', 'mapped', 'final', 'chr21', 'rna', 'wild type'];
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567';
const START_TIME = Date.UTC(2024, 1, 1);

export function* generateAccountLogEntries(
  account: string,
  options: { seed: number; entries: number; file?: BlobRef },
): Generator<DraftLogEntry> {
  let left = options.entries;
  for (const draft of generateEntries(account, new BenchRandom(options.seed), options.file)) {
    if (left-- <= 0) return;
    yield draft;
  }
}

function* generateEntries(account: string, random: BenchRandom, file: BlobRef | undefined): Generator<DraftLogEntry> {
  let at = START_TIME;
  let ids = 0;
  const id = () => ((BigInt(at - Date.UTC(2024, 0, 1)) << 23n) | BigInt(++ids % 32)).toString(16).padStart(16, '0');
  const words = (count: number) => Array.from({ length: count }, () => random.pick(WORDS)).join(' ');
  const blob = () => `bafkr4i${Array.from({ length: 52 }, () => random.pick([...BASE32])).join('')}`;
  const person = { email: `${account}@example.org`, username: `user-${account}`, passwordHash: 'none' };
  yield { type: 'account.created', payload: { id: account, ...person, createdAt: at } };
  for (;;) {
    const history = id();
    yield { type: 'history.created', payload: { id: history, name: words(3), createdAt: at } };
    let hid = 0;
    let input: string | undefined;
    for (let made = 0; made < JOBS_PER_HISTORY; made++) {
      at += random.between(10_000, 120_000);
      const job = id();
      const tool = random.pick(TOOLS);
      const names = random.next() < 0.6 ? ['out_file1'] : ['out_file1', 'log'];
      const outputs = Object.fromEntries(names.map((name) => [name, deriveEntityId(job, name)]));
      const inputs: JsonObject = input === undefined ? {} : { input: [{ kind: 'dataset', id: input }] };
      const params = {
        input: { src: 'hda', id: input ?? null },
        options: { mode: 'full', threshold: '0.05', lines: words(4) },
      };
      yield {
        type: 'job.submitted',
        payload: { id: job, tool, toolVersion: '1.2.0+galaxy1', history, params, inputs, outputs, createdAt: at },
      };
      for (const name of names) {
        yield {
          type: 'dataset.created',
          payload: {
            ...{
              id: outputs[name] as string,
              history,
              hid: ++hid,
              uuid: `${job}-${name}`,
              createdAt: at,
              job,
              output: name,
            },
            ...{ name: `${tool} on data ${hid}`, extension: 'data' },
          },
        };
      }
      const executor = '12D3KooWExecutor';
      yield { type: 'job.started', payload: { id: job, attempt: 1, executor, startedAt: at + 50 } };
      const content = () => {
        const drawnSize = random.between(1000, 2 ** 30);
        const size = file?.size ?? drawnSize;
        const metadata = {
          data_lines: drawnSize % 100_000,
          columns: 6,
          column_types: ['str', 'int', 'int', 'str', 'float', 'str'],
        };
        const peek = Array.from({ length: 5 }, () => words(5).replaceAll(' ', '\t')).join('\n');
        const files = [{ role: 'primary', path: '', blob: blob(), size, ...(file && { blob: file.blob }) }];
        return { state: 'ok', extension: random.pick(EXTENSIONS), files, size, peek, blurb: '', info: '', metadata };
      };
      yield {
        type: 'job.outcome',
        payload: {
          ...{
            id: job,
            epoch: 1,
            attempt: 1,
            state: 'ok',
            executor,
            exitCode: 0,
            startedAt: at + 50,
            endedAt: at + 5000,
          },
          ...{ commandLine: `${tool} --threads 4 ${words(12)}`, stdout: words(8), stderr: '' },
          outputs: Object.fromEntries(names.map((name) => [name, content()])),
        },
      };
      input = outputs.out_file1 as string;
      if (random.next() < 0.15) yield { type: 'dataset.updated', payload: { id: input, name: words(2) } };
      if (random.next() < 0.1) yield { type: 'dataset.updated', payload: { id: input, tags: [`name:${words(1)}`] } };
      if (random.next() < 0.08) yield { type: 'dataset.updated', payload: { id: input, deleted: true } };
      if (random.next() < 0.04) yield { type: 'dataset.purged', payload: { id: input } };
    }
    yield { type: 'history.updated', payload: { id: history, name: words(2), tags: [words(1)] } };
  }
}
