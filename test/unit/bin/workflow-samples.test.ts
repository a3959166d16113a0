/** Tests what the workflow commands upload, refuse and print, with real files and a fake node. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { GalaxyApiClient } from '../../../bin/node-commands/api-client.js';
import { localInputFileSystem, planWorkflowInputs } from '../../../bin/node-commands/workflow/inputs.js';
import { type CliWorkflowRunResult, formatRunResult } from '../../../bin/node-commands/workflow/reporter.js';
import { changeSamples, type SampleChange } from '../../../bin/node-commands/workflow/sample-changes.js';
import { WorkflowInputUploader } from '../../../bin/node-commands/workflow/upload.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import type { SampleTableAnswer } from '../../../node/workflows/samples/answer.js';

const { signal } = new AbortController();
const definition = readWorkflow(`
class: GalaxyWorkflow
inputs: {reads: {type: collection, collection_type: list, format: [fastqsanger, fastqsanger.gz]}}
steps: {}
`);

/** `files` has the datatype that the node detects for each file, followed by its Info. An empty text is an empty file. */
function prepare(files: Record<string, string>) {
  const folder = mkdtempSync(join(tmpdir(), 'samples-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const chosen: Record<string, string> = {};
  const client = {
    api: async () => ({ id: 'list' }),
    async uploadFile(_history: string, path: string, _name: string, { ext }: { ext: string }) {
      chosen[basename(path)] = ext;
      return { id: basename(path) };
    },
    async waitForDataset(name: string) {
      const [extension, misc_info = ''] = (files[name] || 'txt').split(': ');
      return { state: 'ok', extension, misc_info };
    },
  } as unknown as GalaxyApiClient;
  const upload = async (paths = [folder]) => {
    const lines: string[] = [];
    const reporter = { say: (line: string) => void lines.push(line), bar: () => ({ update() {}, end() {} }) };
    const planned = planWorkflowInputs(
      definition,
      paths.map((path) => `reads=${path}`),
      localInputFileSystem,
    );
    await new WorkflowInputUploader(client, reporter, signal).uploadAll('history', planned);
    return lines.join('\n');
  };
  const change = (names: string[], wanted: SampleChange) => {
    const inputs = [{ step: 0, label: 'reads', collection_type: 'list', columns: [] }];
    const samples = names.map((name) => ({ name, state: 'ok', inputs: [0] }));
    const table = { state: 'ok', inputs, samples } as unknown as SampleTableAnswer;
    return changeSamples({ client, siteUrl: '' }, table, { ...wanted, reason: undefined }, signal);
  };
  const flags = (input = 'reads') => ({ input: [`${input}=${folder}`], datatype: [], dbkey: [] });
  return { folder, chosen, upload, change, flags };
}

it('refuses a stray file in a folder, and only warns of one that the user has named', async () => {
  const { folder, upload } = prepare({ 'a.fq': 'fastqsanger', 'md5sums.txt': 'txt' });
  await expect(upload()).rejects.toThrow(/not started.*md5sums\.txt \(txt\)/);
  expect(await upload([join(folder, 'a.fq'), join(folder, 'md5sums.txt')])).toContain('has the datatype txt');
});

it('takes related datatypes, and files that are named like the samples', async () => {
  expect(await prepare({ 'a.fq': 'fastqsanger', 'b.fastq.gz': 'fastq.gz' }).upload()).toBe('');
  expect(await prepare({ 'a.fq.gz': 'fastqsanger.gz', 'b.fq': 'txt' }).upload()).toContain('b.fq has the datatype txt');
  expect(await prepare({ 'a.txt': 'txt' }).upload()).toContain('a.txt has the datatype txt');
});

it('gives an empty file the datatype of others that differ only in compression', async () => {
  const { upload, chosen } = prepare({ 'a.fq': 'fastqsanger', 'b.fq.gz': 'fastqsanger.gz', 'blank.fq': '' });
  await upload();
  expect(chosen['blank.fq']).toBe('fastqsanger');
});

it('prints the warnings of uploads, and says if the names keep their endings', async () => {
  const printed = await prepare({
    'A.fq': 'fastqsanger: The last read is incomplete',
    'A.fastq': 'fastqsanger',
  }).upload();
  expect(printed).toContain('A.fq: The last read is incomplete');
  expect(printed).toContain('keep their endings, because A.fastq and A.fq');
});

it('recognises the file of a sample, with or without its ending and in either normal form', async () => {
  const { change, flags } = prepare({ 'Mu\u0308ller.fq': 'fastqsanger' });
  for (const name of ['M\u00fcller', 'M\u00fcller.fq']) {
    await expect(change([name], { action: 'add', files: flags() })).rejects.toThrow('already has');
    expect(await change([name], { action: 'replace', files: flags(), sample: undefined })).toEqual([name]);
  }
});

it('says what is wrong with the name of an input or a sample', async () => {
  const { change, flags } = prepare({ 'a.fq': 'fastqsanger' });
  await expect(change(['a'], { action: 'replace', files: flags('genome'), sample: 'a' })).rejects.toThrow(
    '"genome" is not among its inputs with samples: "reads"',
  );
  await expect(change(['a'], { action: 'leave-out', samples: ['b'], includesFailed: false })).rejects.toThrow(
    'it has no sample b',
  );
});

it('does not call an unsuccessful run completed', () => {
  const result = {
    ok: false,
    state: 'completed',
    outputs: [],
    values: {},
    problems: [],
  } as unknown as CliWorkflowRunResult;
  expect(formatRunResult(result)[0]).toContain('(failed)');
  expect(formatRunResult({ ...result, isBlocked: true })[0]).toContain('(blocked)');
});
