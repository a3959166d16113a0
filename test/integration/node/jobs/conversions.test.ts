import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { DatasetCollectionService } from '../../../../node/data/collections/collections.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { JobHandlerProcessPool } from '../../../../node/jobs/handler/handler-pool.js';
import { withConvertedInputs } from '../../../../node/jobs/submit/converted-inputs.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../node/jobs/submit/tool-run.js';
import { resolveHidCollisions } from '../../../../node/network/homes/hid-collisions.js';
import { ToolDependencyResolver } from '../../../../node/toolbox/requirements/requirements.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { type DatasetRecord, getHistoryItemNumber, type JobRecord } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { createVersionPolicy } from '../../../support/program-versions.js';
import { createHandlerPool } from './real-handlers.js';

const READS = '@r\nACGT\n+\nIIII\n';
const FASTA = '>one\nACGT\n';
/** The output of `printf '@r\nACGT\n+\nIIII\n' | bzip2`. */
const READS_BZ2 = Buffer.from('QlpoOTFBWSZTWcBDNIMAAANWgEAQAAhooAQAEAAgADEAMCAaYhVsCSjON+LuSKcKEhgIZpBg', 'base64');

const wrapper = (id: string, command: string, inputs: string, output = 'format_source="i"') => `
  <tool id="${id}" name="${id}" version="1" profile="24.2"><description>of tests</description>
    <command detect_errors="exit_code"><![CDATA[${command}]]></command>
    <inputs>${inputs}</inputs><outputs><data name="o" ${output}/></outputs>
  </tool>`;

const WRAPPERS = {
  plain: wrapper('plain', "cat '$i' > '$o'", '<param name="i" type="data" format="fastqsanger"/>'),
  several: wrapper(
    'several',
    "cat #for $one in $i# '$one' #end for# > '$o'",
    '<param name="i" type="data" format="fastqsanger" multiple="true"/>',
  ),
  list: wrapper(
    'list',
    "printf '%s ' #for $key in $c.i.keys()# '$key' '$c.i[$key].ext' #end for# > '$o' && cat #for $one in $c.i# '$one' #end for# >> '$o'",
    '<section name="c" title="c"><param name="i" type="data_collection" collection_type="list" format="fastqsanger"/></section>',
    'format="txt"',
  ),
  both: wrapper(
    'both',
    "cat '$i' '$table' > '$o' && echo '$i.ext $table.ext $table.name $table.hid' >> '$o'",
    '<param name="i" type="data" format="fasta"/><param name="table" type="data" format="tabular"/>',
    'format="txt"',
  ),
  table: wrapper('table', "cat '$i' > '$o'", '<param name="i" type="data" format="tabular"/>'),
  alignments: wrapper('alignments', "cat '$i' > '$o'", '<param name="i" type="data" format="bam"/>'),
};

let folder: string;
let toolbox: Toolbox;
let fixture: JobManagerFixture;
let pool: JobHandlerProcessPool;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-conversions-'));
  for (const [name, text] of Object.entries(WRAPPERS)) writeFileSync(join(folder, `${name}.xml`), text);
  toolbox = await createToolbox({ datatypes: createDatatypes(), log: silentLogger }, { folders: [folder] });
  expect(toolbox.problems()).toEqual([]);
});

afterAll(() => {
  rmSync(folder, { recursive: true, force: true });
});

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  await startNode();
});

afterEach(async () => {
  await fixture.jobs.stop();
  await pool.stop();
  await removeJobFixtures();
});

async function startNode(): Promise<void> {
  pool = createHandlerPool();
  fixture.executor = pool;
  fixture.deps = { toolbox, ...fixture.deps };
  await pool.start();
  await fixture.open();
}

/** Submits an upload and returns the dataset id without waiting for the job to finish. */
async function upload(name: string, bytes: Uint8Array | string, extension = 'auto'): Promise<string> {
  const path = join(fixture.folder, `${nextId()}-${name}`);
  writeFileSync(path, bytes);
  const plain = { genomeBuild: 'phix', toPosixLines: true, spaceToTab: false, autoDecompress: true, tags: [] };
  const items = [{ name, extension, ...plain, source: { kind: 'file' as const, path } }];
  const { outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
    history: JOB_HISTORY_ID,
    tool: '__DATA_FETCH__',
    items,
  });
  return outputs.output0 ?? '';
}

async function uploadAndWait(...given: Parameters<typeof upload>): Promise<string> {
  const dataset = await upload(...given);
  await fixture.ended((await fixture.view()).get('dataset', dataset)?.job ?? '');
  return dataset;
}

async function run(id: string, inputs: JsonObject): Promise<{ job: string; output: string }[]> {
  const tool = toolbox.tool(id);
  if (tool === undefined) throw new Error(`no tool ${id}`);
  const tables = { table: () => undefined };
  const context = createToolParameterDataLookup(await fixture.view(), JOB_HISTORY_ID, { blobs: fixture.blobs, tables });
  const plan = planToolRun(toolbox, tool, inputs, context);
  if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
  const submitted = await fixture.jobs.submit(ANNA_ACCOUNT_ID, plan.submissions, plan.implicit);
  return submitted.map(({ job, outputs }) => ({ job, output: outputs.o ?? '' }));
}

async function runAndReadOutput(id: string, inputs: JsonObject): Promise<string> {
  const [one] = await run(id, inputs);
  const outcome = await fixture.ended(one?.job ?? '');
  expect(outcome).toMatchObject({ state: 'ok' });
  return (await fixture.bytes(one?.output ?? '')).toString();
}

async function listConversions(): Promise<{ job: JobRecord; dataset: DatasetRecord | undefined }[]> {
  const view = await fixture.view();
  return [...view.list('job')]
    .filter(({ tool }) => toolbox.tool(tool)?.section.id === 'convert')
    .map((job) => ({ job, dataset: view.get('dataset', job.outputs.output1 ?? '') }));
}

const hda = (id: string) => ({ src: 'hda', id });

async function createList(...datasets: string[]): Promise<string> {
  const idle = { local: () => undefined, touchedAt: () => 0 };
  const ids = { next: nextId };
  const collections = new DatasetCollectionService({
    log: fixture.log,
    ids,
    clock: systemClock,
    activity: idle,
    unwanted: { deleted: () => {} },
  });
  const elements = datasets.map((dataset, index) => ({ identifier: `s${index}`, dataset }));
  const options = { history: JOB_HISTORY_ID, name: 'list', type: 'list', copyElements: true, hideSource: false };
  return (await collections.create(ANNA_ACCOUNT_ID, { ...options, elements })).id;
}

describe('a dataset in a format that the tool does not accept', () => {
  it('is converted once by a hidden job, and later runs reuse the result', async () => {
    const dataset = await uploadAndWait('reads.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    const [one] = await run('plain', { i: hda(dataset) });
    expect(await fixture.ended(one?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await fixture.bytes(one?.output ?? '')).toString()).toBe(READS);
    const view = await fixture.view();
    expect(view.get('dataset', one?.output ?? '')).toMatchObject({ extension: 'fastqsanger', name: 'plain on data 1' });
    const [converted, ...more] = await listConversions();
    expect(more).toEqual([]);
    expect(converted?.dataset).toMatchObject({
      name: 'reads.fastq.gz',
      extension: 'fastqsanger',
      genomeBuild: 'phix',
      visible: false,
      hid: 3,
    });
    expect(view.nextHid(JOB_HISTORY_ID)).toBe(4);
    expect(resolveHidCollisions(view, [JOB_HISTORY_ID])).toEqual([]);
    const deps = { toolbox, blobs: fixture.blobs, tables: { table: () => undefined } };
    const record = view.get('job', one?.job ?? '');
    expect(record?.inputs).toEqual({ i: [{ kind: 'dataset', id: dataset }] });
    expect(record && withConvertedInputs(deps, view, record).inputs).toEqual({
      i: [{ kind: 'dataset', id: converted?.dataset?.id }],
    });

    expect(await runAndReadOutput('plain', { i: hda(dataset) })).toBe(READS);
    // A dataset with the same content and a different name reuses the conversion.
    const again = await uploadAndWait('copy.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    expect(await runAndReadOutput('plain', { i: hda(again) })).toBe(READS);
    expect(await listConversions()).toHaveLength(1);
  });

  it('is decompressed from bzip2 too', async () => {
    const dataset = await uploadAndWait('reads.fastq.bz2', READS_BZ2, 'fastqsanger.bz2');
    expect(await runAndReadOutput('plain', { i: hda(dataset) })).toBe(READS);
  });

  it('is converted in two steps if there is no direct converter, and both results are reused', async () => {
    const dataset = await uploadAndWait('a.fa.gz', gzipSync(FASTA), 'fasta.gz');
    expect(await runAndReadOutput('table', { i: hda(dataset) })).toBe('one\tACGT\n');
    expect(await runAndReadOutput('table', { i: hda(dataset) })).toBe('one\tACGT\n');
    const converted = (await listConversions()).map(({ dataset: one }) => [one?.extension, one?.hid, one?.visible]);
    expect(converted.sort()).toEqual([
      ['fasta', 3, false],
      ['tabular', 4, false],
    ]);
  });

  it('fails the job if it is compressed and no converter applies', async () => {
    const dataset = await upload('a.fa.gz', gzipSync(FASTA), 'fasta.gz');
    const [one] = await run('alignments', { i: hda(dataset) });
    const outcome = await fixture.ended(one?.job ?? '');
    expect(outcome.state).toBe('error');
    expect(outcome.message).toMatch(
      /^Dataset 1 \(a\.fa\.gz\) could not be converted from fasta\.gz to bam.*The dataset is compressed/,
    );
  });

  it('is converted when its datatype is known only after the run was submitted', async () => {
    const dataset = await upload('reads.fastq.gz', gzipSync(READS));
    expect(await runAndReadOutput('plain', { i: hda(dataset) })).toBe(READS);
  });

  it('is converted inside a list, whether the list is a multiple, collection or mapped input', async () => {
    const compressed = await uploadAndWait('a.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    const plain = await uploadAndWait('b.fastq', READS.replace('@r', '@s'), 'fastqsanger');
    const list = { src: 'hdca', id: await createList(compressed, plain) };
    const both = READS + READS.replace('@r', '@s');
    expect(await runAndReadOutput('several', { i: list })).toBe(both);
    expect(await runAndReadOutput('several', { i: [hda(compressed), hda(plain)] })).toBe(both);
    expect(await runAndReadOutput('list', { c: { i: list } })).toBe(`s0 fastqsanger s1 fastqsanger ${both}`);
    const mapped = await run('plain', { i: { batch: true, values: [list] } });
    for (const { job } of mapped) expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
    const texts = await Promise.all(mapped.map(async ({ output }) => (await fixture.bytes(output)).toString()));
    expect(texts.join('')).toBe(both);
    expect(await listConversions()).toHaveLength(1);
  });

  it('is passed unconverted to another parameter that accepts it', async () => {
    const dataset = await uploadAndWait('a.fa', FASTA, 'fasta');
    const text = await runAndReadOutput('both', { i: hda(dataset), table: hda(dataset) });
    expect(text).toBe(`${FASTA}one\tACGT\nfasta tabular a.fa 1\n`);
  });

  it('fails the run when it cannot be converted, with the reason, and the next run tries again', async () => {
    const dataset = await uploadAndWait('open.csv', 'name,note\na,"no end\n', 'csv');
    for (const count of [1, 2]) {
      const [one] = await run('table', { i: hda(dataset) });
      const outcome = await fixture.ended(one?.job ?? '');
      expect(outcome.state).toBe('error');
      expect(outcome.message).toMatch(/^Dataset 1 \(open\.csv\) could not be converted from csv to tabular.*quot/);
      expect(await listConversions()).toHaveLength(count);
    }
  });

  it('is converted again after the converted dataset is purged', async () => {
    const dataset = await uploadAndWait('reads.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    await runAndReadOutput('plain', { i: hda(dataset) });
    const [converted] = await listConversions();
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'dataset.purged', payload: { id: converted?.dataset?.id ?? '' } },
    ]);
    expect(await runAndReadOutput('plain', { i: hda(dataset) })).toBe(READS);
    expect(await listConversions()).toHaveLength(2);
  });

  it("causes the run to be rejected if the converter's program is missing, naming the program", async () => {
    const options = { path: '/nowhere', environment: null, container: null };
    fixture.deps.programs = new ToolDependencyResolver(
      { versions: createVersionPolicy(), clock: systemClock },
      options,
    );
    await fixture.close();
    await pool.stop();
    await startNode();
    const dataset = await uploadAndWait('a.sam', '@SQ\tSN:c\tLN:100\n', 'sam');
    await expect(run('alignments', { i: hda(dataset) })).rejects.toThrow(
      /\(a\.sam\) could not be converted from sam to bam.*samtools/,
    );
  });

  it('is converted even if the node crashes during the conversion', async () => {
    const dataset = await uploadAndWait('reads.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    fixture.jobs.stopTaking();
    const [one] = await run('plain', { i: hda(dataset) });
    await fixture.until(async () => ((await listConversions()).length > 0 ? true : undefined));
    await fixture.crash();
    await pool.stop();
    await startNode();
    expect(await fixture.ended(one?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await fixture.bytes(one?.output ?? '')).toString()).toBe(READS);
    expect(await listConversions()).toHaveLength(1);
    expect(getHistoryItemNumber((await listConversions())[0]?.dataset as DatasetRecord)).toBe(3);
  });
});
