import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { planFetchTargets } from '../../../../node/api/uploads/fetch-request.js';
import { DatasetCollectionService } from '../../../../node/data/collections/collections.js';
import { getComputedDatasetState } from '../../../../node/data/datasets/item-info.js';
import type { JobHandlerProcessPool } from '../../../../node/jobs/handler/handler-pool.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../node/jobs/submit/tool-run.js';
import { checkUploadCollectionShape } from '../../../../node/jobs/upload/plan.js';
import { addDataTableRow } from '../../../../node/toolbox/data-tables/data-table-row.js';
import { createDataTables, type DataTables } from '../../../../node/toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import {
  createCollectionToolbox,
  GENOME_DATA_TABLE_XML,
  removeCollectionTools,
} from '../../../fixtures/node/api/collection-tools.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { buildRemoteSource, startWebDavServer } from '../../../support/file-servers/file-servers.js';
import { itWithPrograms } from '../../../support/programs.js';
import { createHandlerPool } from './real-handlers.js';

const FASTA = '>one\nACGT\n>two\nTTTT\n';

let fixture: JobManagerFixture;
let pool: JobHandlerProcessPool;
let toolbox: Toolbox;
let tables: DataTables;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
});

afterAll(() => {
  removeCollectionTools();
});

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  pool = createHandlerPool();
  fixture.executor = pool;
  tables = createDataTables({ folder: join(fixture.folder, 'tool-data') });
  fixture.deps = { toolbox, tables };
  mkdirSync(join(fixture.folder, 'shared'));
  fixture.options = { fileSources: [{ id: 'runs', label: 'Runs', doc: '', folder: join(fixture.folder, 'shared') }] };
  await pool.start();
  await fixture.open();
});

afterEach(async () => {
  await fixture.jobs.stop();
  await pool.stop();
  await removeJobFixtures();
});

async function upload(name: string, bytes: Uint8Array | string, extension = 'auto') {
  const path = join(fixture.folder, name);
  writeFileSync(path, bytes);
  const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
    history: JOB_HISTORY_ID,
    tool: '__DATA_FETCH__',
    items: [
      {
        name,
        extension,
        genomeBuild: '?',
        toPosixLines: true,
        spaceToTab: false,
        autoDecompress: true,
        tags: [],
        source: { kind: 'file', path },
      },
    ],
  });
  const outcome = await fixture.ended(job);
  expect(outcome).toMatchObject({ state: 'ok' });
  return { dataset: outputs.output0 ?? '', content: outcome.outputs.output0 };
}

const UPLOAD_DEFAULTS = {
  ...{ extension: 'auto', genomeBuild: 'hg38', toPosixLines: false, spaceToTab: false, autoDecompress: false },
  tags: ['name:lane'],
};

describe('an upload into a collection', () => {
  it('creates the collection immediately and populates it when the job finishes', async () => {
    const paths = ['a', 'b'].flatMap((sample) => ['forward', 'reverse'].map((end) => [sample, end]));
    const { job, outputs, collections } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: paths.map((identifiers) => ({
        ...UPLOAD_DEFAULTS,
        name: identifiers.join(' '),
        source: { kind: 'text', text: `>${identifiers.join('')}\nACGT\n` },
        place: { collection: 'collection0', identifiers },
      })),
      collections: [{ name: 'collection0', label: 'pairs', collectionType: 'list:paired', tags: ['group:x'] }],
    });
    const id = collections?.collection0 ?? '';
    expect(outputs).toEqual({});
    expect((await fixture.view()).get('collection', id)).toMatchObject({ name: 'pairs', hid: 1, tags: ['group:x'] });
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', outputs: {} });
    const view = await fixture.view();
    const inner = view.get('collection', id)?.elements ?? [];
    expect(inner.map(({ identifier }) => identifier)).toEqual(['a', 'b']);
    const members = inner.flatMap((one) => view.get('collection', one.id)?.elements ?? []);
    expect(members.map(({ identifier }) => identifier)).toEqual(['forward', 'reverse', 'forward', 'reverse']);
    expect(view.get('dataset', members[2]?.id ?? '')).toMatchObject({
      name: 'b forward',
      genomeBuild: 'hg38',
      tags: ['name:lane'],
      visible: false,
      content: { extension: 'fasta', state: 'ok' },
    });
    expect((await fixture.bytes(members[3]?.id ?? '')).toString()).toBe('>breverse\nACGT\n');
  });

  it('keeps empty inner lists in their places', async () => {
    const filled = (name: string) => ({ name, elements: [{ src: 'pasted', paste_content: 'a\n', name: 'one' }] });
    const empty = (name: string) => ({ name, elements: [] });
    const plan = (collection_type: string, elements: object[]) => {
      const planned = planFetchTargets({ targets: [{ destination: { type: 'hdca' }, collection_type, elements }] });
      const items = planned.items.map(({ place, name }) => ({
        ...UPLOAD_DEFAULTS,
        name,
        source: { kind: 'text' as const, text: 'a\n' },
        place: { collection: 'collection0', identifiers: [...(place?.around ?? []), name] },
      }));
      for (const collection of planned.collections) checkUploadCollectionShape(collection, items);
      return { history: JOB_HISTORY_ID, tool: '__DATA_FETCH__' as const, items, collections: planned.collections };
    };
    expect(() => plan('list:paired', [empty('a')])).toThrow('"a" has no elements');
    expect(() => plan('list:list', [filled('a'), empty('a')])).toThrow('two elements are named "a"');

    const upload = plan('list:list', [empty('a'), filled('b'), empty('c'), filled('d'), empty('e')]);
    const { job, collections } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, upload);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
    const view = await fixture.view();
    const inner = view.get('collection', collections?.collection0 ?? '')?.elements ?? [];
    const sizes = inner.map(({ identifier, id }) => `${identifier}${view.get('collection', id)?.elements.length}`);
    expect(sizes).toEqual(['a0', 'b1', 'c0', 'd1', 'e0']);
  });

  it('creates all datasets immediately, even if there are more than fit in an outcome', async () => {
    const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: Array.from({ length: 130 }, (_, n) => ({
        ...UPLOAD_DEFAULTS,
        name: `file ${n}`,
        source: { kind: 'text', text: `${n}\n` },
      })),
    });
    const last = outputs.output129 ?? '';
    expect((await fixture.view()).get('dataset', last)).toMatchObject({ name: 'file 129', hid: 130 });
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
    expect((await fixture.view()).get('dataset', last)).toMatchObject({ name: 'file 129', hid: 130, job });
    expect((await fixture.bytes(last)).toString()).toBe('129\n');
    expect((await fixture.view()).items(JOB_HISTORY_ID).datasets).toHaveLength(130);
  });
});

async function run(id: string, inputs: JsonObject): Promise<{ job: string; dataset: string }> {
  const tool = toolbox.tool(id);
  if (tool === undefined) throw new Error(`no tool ${id}`);
  const plan = planToolRun(
    toolbox,
    tool,
    inputs,
    createToolParameterDataLookup(await fixture.view(), JOB_HISTORY_ID, { blobs: fixture.blobs, tables }),
  );
  if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
  const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, plan.submissions);
  return { job: submitted?.job ?? '', dataset: Object.values(submitted?.outputs ?? {})[0] ?? '' };
}

async function runAll(id: string, inputs: JsonObject) {
  const tool = toolbox.tool(id);
  if (tool === undefined) throw new Error(`no tool ${id}`);
  const context = createToolParameterDataLookup(await fixture.view(), JOB_HISTORY_ID, { blobs: fixture.blobs, tables });
  const plan = planToolRun(toolbox, tool, inputs, context);
  if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
  return fixture.jobs.submit(ANNA_ACCOUNT_ID, plan.submissions, plan.implicit);
}

const idle = { local: () => undefined, touchedAt: () => 0 };

describe('the job subsystem with real handlers and tools', () => {
  it('uploads a FASTA file, runs cat1 on it, and runs a second job on the pending output', async () => {
    const { dataset, content } = await upload('a fasta.fa', FASTA);
    expect(content).toMatchObject({ extension: 'fasta', metadata: { sequences: 2 } });
    const first = await run('cat1', { input1: { src: 'hda', id: dataset } });
    const second = await run('cat1', { input1: { src: 'hda', id: first.dataset } });
    expect(await fixture.ended(second.job)).toMatchObject({ state: 'ok', exitCode: 0 });
    expect((await fixture.bytes(first.dataset)).toString()).toBe(FASTA);
    expect((await fixture.bytes(second.dataset)).toString()).toBe(FASTA);
    const { outputs } = (await fixture.ended(first.job)) ?? {};
    expect(Object.values(outputs)[0]).toMatchObject({ extension: 'fasta', state: 'ok' });
  });

  it('runs a tool on a linked file, and fails if the file has changed', async () => {
    const file = join(fixture.folder, 'shared', "it's $(here).fa");
    writeFileSync(file, FASTA);
    const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: [
        {
          ...UPLOAD_DEFAULTS,
          name: 'linked',
          source: { kind: 'url', url: "gxfiles://runs/it's $(here).fa" },
          link: { node: fixture.node, nodeName: 'Uppsala' },
        },
      ],
    });
    const dataset = outputs.output0 ?? '';
    const { outputs: made } = await fixture.ended(job);
    expect(made.output0).toMatchObject({ extension: 'fasta', files: [], linked: { nodeName: 'Uppsala' } });
    const first = await run('cat1', { input1: { src: 'hda', id: dataset } });
    expect(await fixture.ended(first.job)).toMatchObject({ state: 'ok' });
    expect((await fixture.bytes(first.dataset)).toString()).toBe(FASTA);
    writeFileSync(file, `${FASTA}>three\nGG\n`);
    const second = await run('cat1', { input1: { src: 'hda', id: dataset } });
    const { state, message } = await fixture.ended(second.job);
    expect(state).toBe('error');
    expect(message).toContain('is no longer available in its original form');
  });

  itWithPrograms('rclone')(
    "imports from a user's WebDAV server through a handler, and stores no password",
    async () => {
      const server = await startWebDavServer(join(fixture.folder, 'shared'));
      onTestFinished(() => server.stop());
      writeFileSync(join(server.folder, 'a.fa'), FASTA);
      await fixture.close();
      fixture.options = {
        fileSources: [buildRemoteSource(server, { hasUserHost: true })],
        privateHosts: ['127.0.0.1'],
      };
      await fixture.open();
      const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
        history: JOB_HISTORY_ID,
        tool: '__DATA_FETCH__',
        items: [{ ...UPLOAD_DEFAULTS, name: 'a.fa', source: { kind: 'url', url: 'gxfiles://lab/a.fa' } }],
      });
      expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
      expect((await fixture.bytes(outputs.output0 ?? '')).toString()).toBe(FASTA);
      // A search fails if the job's folder is removed meanwhile. It is repeated, but no match is forgotten.
      let found = '';
      await expect
        .poll(() => {
          const { status, stdout } = spawnSync('grep', ['-rlF', 'w0rd', fixture.folder], { encoding: 'utf8' });
          found += stdout;
          return status;
        })
        .toBe(1);
      expect(found).toBe('');
    },
  );

  it('checks the parameters against deferred data once it is fetched', async () => {
    const source = { kind: 'url', url: `base64://${btoa('1\t2\n')}` } as const;
    const items = [{ ...UPLOAD_DEFAULTS, name: 'two columns', extension: 'tabular', source, isDeferred: true }];
    const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items,
    });
    await fixture.ended(job);
    const sortBy = async (column: number) =>
      fixture.ended((await run('sort1', { input: { src: 'hda', id: outputs.output0 ?? '' }, column })).job);
    expect(await sortBy(2)).toMatchObject({ state: 'ok' });
    expect(await sortBy(9)).toMatchObject({
      state: 'error',
      message: expect.stringContaining('is not valid for the parameter "on column" (column)'),
    });
  });

  it('downloads a deferred dataset once when tools need it, and leaves the dataset deferred', async () => {
    const file = join(fixture.folder, 'shared', 'genome.fa');
    const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: [
        {
          ...UPLOAD_DEFAULTS,
          name: 'genome.fasta',
          source: { kind: 'url', url: 'gxfiles://runs/genome.fa' },
          isDeferred: true,
        },
      ],
    });
    const dataset = outputs.output0 ?? '';
    // The upload finishes without reading the source file, which does not exist yet.
    await fixture.ended(job);
    const getState = async () => {
      const view = await fixture.view();
      return getComputedDatasetState(view, view.get('dataset', dataset) as DatasetRecord, idle).state;
    };
    expect(await getState()).toBe('deferred');
    const early = await run('cat1', { input1: { src: 'hda', id: dataset } });
    expect(await fixture.ended(early.job)).toMatchObject({
      state: 'error',
      message: expect.stringContaining('The file gxfiles://runs/genome.fa was not found'),
    });

    writeFileSync(file, FASTA);
    const runs = await Promise.all([1, 2].map(() => run('cat1', { input1: { src: 'hda', id: dataset } })));
    for (const one of runs) {
      expect(await fixture.ended(one.job)).toMatchObject({ state: 'ok' });
      expect((await fixture.bytes(one.dataset)).toString()).toBe(FASTA);
    }
    expect(await getState()).toBe('deferred');
    const fetched = (await fixture.view()).items(JOB_HISTORY_ID).datasets.filter(({ visible }) => visible === false);
    const view = await fixture.view();
    expect(fetched.map((one) => getComputedDatasetState(view, one, idle))).toMatchObject([
      { state: 'error' },
      { extension: 'fasta' },
    ]);
  });

  it('leaves FASTQ compressed, and decompresses formats without a compressed datatype', async () => {
    const reads = gzipSync('@r\nACGT\n+\nIIII\n');
    const fastq = await upload('reads.fastq.gz', reads);
    expect(fastq.content?.extension).toBe('fastqsanger.gz');
    expect(await fixture.bytes(fastq.dataset)).toEqual(reads);
    const bed = await upload('genes.bed.gz', gzipSync('chr1\t10\t20\tgene\t0\t+\nchr1\t30\t40\tother\t0\t-\n'));
    expect(bed.content?.extension).toBe('bed');
    expect((await fixture.bytes(bed.dataset)).toString()).toContain('chr1\t30');
  });

  it('stores binary data unchanged and detects tabular data', async () => {
    const bytes = Uint8Array.from({ length: 200_000 }, (_, index) => (index * index * 31) % 251);
    const random = await upload('random.bin', bytes);
    expect(Buffer.compare(await fixture.bytes(random.dataset), bytes)).toBe(0);
    const table = await upload('table', 'a\t1\r\nb\t2\r\n');
    expect(table.content).toMatchObject({ extension: 'tabular', metadata: { columns: 2, data_lines: 2 } });
    expect((await fixture.bytes(table.dataset)).toString()).toBe('a\t1\nb\t2\n');
  });

  it('maps a tool over a list, then runs a second tool once all the outputs are ready', async () => {
    const first = await upload('one.txt', 'one\n');
    const second = await upload('two.txt', 'two\n');
    const { log } = fixture;
    const collections = new DatasetCollectionService({
      log,
      ids: { next: nextId },
      clock: systemClock,
      activity: idle,
      unwanted: { deleted: () => {} },
    });
    const list = await collections.create(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      name: 'both',
      type: 'list',
      elements: [
        { identifier: 'a', dataset: first.dataset },
        { identifier: 'b', dataset: second.dataset },
      ],
      copyElements: false,
      hideSource: false,
    });
    const submitted = await runAll('double', { one: { batch: true, values: [{ src: 'hdca', id: list.id }] } });
    expect(submitted).toHaveLength(2);
    const implicit = submitted[0]?.implicit?.out ?? '';
    const [reduced] = await runAll('all_of', { many: { values: [{ src: 'hdca', id: implicit }] } });
    expect(await fixture.ended(reduced?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await fixture.bytes(reduced?.outputs.out ?? '')).toString()).toBe('one\none\nend\ntwo\ntwo\nend\n');
    const info = collections.get(await fixture.view(), implicit);
    expect(info).toMatchObject({ states: { ok: 2 }, jobs: { ok: 2 }, population: { is: 'ok' } });
  });

  it('populates a collection with discovered datasets before running a job that reads it', async () => {
    const { dataset } = await upload('lines.txt', '1\n2\n3\n');
    const [found] = await runAll('pieces', { one: { src: 'hda', id: dataset } });
    const parts = found?.collections?.parts ?? '';
    const [consumer] = await runAll('gather', { parts: { src: 'hdca', id: parts } });
    expect(await fixture.ended(consumer?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await fixture.bytes(consumer?.outputs.out ?? '')).toString()).toBe('a:1\nb:2\nc:3\n');
    expect((await fixture.view()).get('collection', parts)?.elements.map(({ identifier }) => identifier)).toEqual([
      'a',
      'b',
      'c',
    ]);
  });

  it('passes the fields of the selected data table row to the command', async () => {
    const folder = join(fixture.folder, 'tool-data');
    mkdirSync(folder);
    writeFileSync(join(folder, 'tool_data_table_conf.xml'), GENOME_DATA_TABLE_XML);
    await addDataTableRow(folder, 'my_genomes', { value: 'phage', dbkey: 'lambda', path: '/srv/lambda.fa' });
    const { dataset } = await upload('numbers', 'a\t1\nb\t2\n');
    const state = { table: { src: 'hda', id: dataset }, column: '2', build: '?' };
    await expect(runAll('choose', { ...state, genome: 'other' })).rejects.toThrow(/genome/);
    const [chosen] = await runAll('choose', { ...state, genome: 'phage' });
    expect(await fixture.ended(chosen?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await fixture.bytes(chosen?.outputs.out ?? '')).toString()).toBe('phage /srv/lambda.fa 2 None ? None\n');
  });
});
