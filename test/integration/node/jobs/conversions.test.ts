import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Collections } from '../../../../node/data/collections/collections.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { HandlerPool } from '../../../../node/jobs/handler/handler-pool.js';
import { createToolContext } from '../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../node/jobs/submit/tool-run.js';
import { resolveHidCollisions } from '../../../../node/network/homes/hid-collisions.js';
import { RequirementResolver } from '../../../../node/toolbox/requirements/requirements.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { type DatasetRecord, getHistoryItemNumber, type JobRecord } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ANNA, HISTORY, nextId, removeWorlds, World } from '../../../fixtures/node/jobs/world.js';
import { createHandlerPool } from './real-handlers.js';

const READS = '@r\nACGT\n+\nIIII\n';
const FASTA = '>one\nACGT\n';
/** `printf '@r\nACGT\n+\nIIII\n' | bzip2`. */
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
let world: World;
let pool: HandlerPool;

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
  world = await World.create();
  await begin();
});

afterEach(async () => {
  await world.jobs.stop();
  await pool.stop();
  await removeWorlds();
});

async function begin(): Promise<void> {
  pool = createHandlerPool();
  world.executor = pool;
  world.deps = { toolbox, ...world.deps };
  await pool.start();
  await world.open();
}

/** Does not wait for its end. */
async function upload(name: string, bytes: Uint8Array | string, extension = 'auto'): Promise<string> {
  const path = join(world.folder, `${nextId()}-${name}`);
  writeFileSync(path, bytes);
  const plain = { genomeBuild: 'phix', toPosixLines: true, spaceToTab: false, autoDecompress: true, tags: [] };
  const items = [{ name, extension, ...plain, source: { kind: 'file' as const, path } }];
  const { outputs } = await world.jobs.submitFetch(ANNA, { history: HISTORY, tool: '__DATA_FETCH__', items });
  return outputs.output0 ?? '';
}

async function uploaded(...given: Parameters<typeof upload>): Promise<string> {
  const dataset = await upload(...given);
  await world.ended((await world.view()).get('dataset', dataset)?.job ?? '');
  return dataset;
}

async function run(id: string, inputs: JsonObject): Promise<{ job: string; output: string }[]> {
  const tool = toolbox.tool(id);
  if (tool === undefined) throw new Error(`no tool ${id}`);
  const tables = { table: () => undefined };
  const context = createToolContext(await world.view(), HISTORY, { blobs: world.blobs, tables });
  const plan = planToolRun(toolbox, tool, inputs, context);
  if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
  const submitted = await world.jobs.submit(ANNA, plan.submissions, plan.implicit);
  return submitted.map(({ job, outputs }) => ({ job, output: outputs.o ?? '' }));
}

async function result(id: string, inputs: JsonObject): Promise<string> {
  const [one] = await run(id, inputs);
  const outcome = await world.ended(one?.job ?? '');
  expect(outcome).toMatchObject({ state: 'ok' });
  return (await world.bytes(one?.output ?? '')).toString();
}

async function conversions(): Promise<{ job: JobRecord; dataset: DatasetRecord | undefined }[]> {
  const view = await world.view();
  return [...view.list('job')]
    .filter(({ tool }) => toolbox.tool(tool)?.section.id === 'convert')
    .map((job) => ({ job, dataset: view.get('dataset', job.outputs.output1 ?? '') }));
}

const hda = (id: string) => ({ src: 'hda', id });

async function listOf(...datasets: string[]): Promise<string> {
  const idle = { local: () => undefined, touchedAt: () => 0 };
  const ids = { next: nextId };
  const collections = new Collections({
    log: world.log,
    ids,
    clock: systemClock,
    activity: idle,
    unwanted: { deleted: () => {} },
  });
  const elements = datasets.map((dataset, index) => ({ identifier: `s${index}`, dataset }));
  const options = { history: HISTORY, name: 'list', type: 'list', copyElements: true, hideSource: false };
  return (await collections.create(ANNA, { ...options, elements })).id;
}

describe('a dataset that a tool cannot read', () => {
  it('is converted by a hidden job of its own, once, and the next run reads the same', async () => {
    const dataset = await uploaded('reads.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    const [one] = await run('plain', { i: hda(dataset) });
    expect(await world.ended(one?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await world.bytes(one?.output ?? '')).toString()).toBe(READS);
    const view = await world.view();
    expect(view.get('dataset', one?.output ?? '')).toMatchObject({ extension: 'fastqsanger', name: 'plain on data 1' });
    const [made, ...more] = await conversions();
    expect(more).toEqual([]);
    expect(made?.dataset).toMatchObject({
      name: 'reads.fastq.gz',
      extension: 'fastqsanger',
      genomeBuild: 'phix',
      visible: false,
      hid: 3,
    });
    expect(view.nextHid(HISTORY)).toBe(4);
    expect(resolveHidCollisions(view, [HISTORY])).toEqual([]);

    expect(await result('plain', { i: hda(dataset) })).toBe(READS);
    // The same bytes under another name are the same.
    const again = await uploaded('copy.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    expect(await result('plain', { i: hda(again) })).toBe(READS);
    expect(await conversions()).toHaveLength(1);
  });

  it('is unpacked whatever packed it', async () => {
    const dataset = await uploaded('reads.fastq.bz2', READS_BZ2, 'fastqsanger.bz2');
    expect(await result('plain', { i: hda(dataset) })).toBe(READS);
  });

  it('is converted in two steps where one does not lead there, and each is kept', async () => {
    const dataset = await uploaded('a.fa.gz', gzipSync(FASTA), 'fasta.gz');
    expect(await result('table', { i: hda(dataset) })).toBe('one\tACGT\n');
    expect(await result('table', { i: hda(dataset) })).toBe('one\tACGT\n');
    const made = (await conversions()).map(({ dataset: one }) => [one?.extension, one?.hid, one?.visible]);
    expect(made.sort()).toEqual([
      ['fasta', 3, false],
      ['tabular', 4, false],
    ]);
  });

  it('is not given to the tool as it is when it is packed and nothing leads there', async () => {
    const dataset = await upload('a.fa.gz', gzipSync(FASTA), 'fasta.gz');
    const [one] = await run('alignments', { i: hda(dataset) });
    const outcome = await world.ended(one?.job ?? '');
    expect(outcome.state).toBe('error');
    expect(outcome.message).toMatch(/^Dataset 1 \(a\.fa\.gz\) is fasta\.gz, .*converted to bam.*It is compressed/);
  });

  it('is converted when its datatype is known only after the run was submitted', async () => {
    const dataset = await upload('reads.fastq.gz', gzipSync(READS));
    expect(await result('plain', { i: hda(dataset) })).toBe(READS);
  });

  it('is converted in lists, however the tool takes them', async () => {
    const packed = await uploaded('a.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    const plain = await uploaded('b.fastq', READS.replace('@r', '@s'), 'fastqsanger');
    const list = { src: 'hdca', id: await listOf(packed, plain) };
    const both = READS + READS.replace('@r', '@s');
    expect(await result('several', { i: list })).toBe(both);
    expect(await result('several', { i: [hda(packed), hda(plain)] })).toBe(both);
    expect(await result('list', { c: { i: list } })).toBe(`s0 fastqsanger s1 fastqsanger ${both}`);
    const mapped = await run('plain', { i: { batch: true, values: [list] } });
    for (const { job } of mapped) expect(await world.ended(job)).toMatchObject({ state: 'ok' });
    const texts = await Promise.all(mapped.map(async ({ output }) => (await world.bytes(output)).toString()));
    expect(texts.join('')).toBe(both);
    expect(await conversions()).toHaveLength(1);
  });

  it('stays as it is for another parameter that can read it', async () => {
    const dataset = await uploaded('a.fa', FASTA, 'fasta');
    const text = await result('both', { i: hda(dataset), table: hda(dataset) });
    expect(text).toBe(`${FASTA}one\tACGT\nfasta tabular a.fa 1\n`);
  });

  it('fails the run when it cannot be converted, with the reason, and the next run tries again', async () => {
    const dataset = await uploaded('open.csv', 'name,note\na,"no end\n', 'csv');
    for (const count of [1, 2]) {
      const [one] = await run('table', { i: hda(dataset) });
      const outcome = await world.ended(one?.job ?? '');
      expect(outcome.state).toBe('error');
      expect(outcome.message).toMatch(/^Dataset 1 \(open\.csv\) .*could not be converted to tabular.*quot/);
      expect(await conversions()).toHaveLength(count);
    }
  });

  it('is converted anew when what was made of it was deleted', async () => {
    const dataset = await uploaded('reads.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    await result('plain', { i: hda(dataset) });
    const [made] = await conversions();
    await world.log.append(ANNA, () => [{ type: 'dataset.purged', payload: { id: made?.dataset?.id ?? '' } }]);
    expect(await result('plain', { i: hda(dataset) })).toBe(READS);
    expect(await conversions()).toHaveLength(2);
  });

  it('is not waited for where the program for it is missing: the run is refused by name', async () => {
    const options = { path: '/nowhere', environment: null, container: null };
    world.deps.programs = new RequirementResolver({ clock: systemClock }, options);
    await world.close();
    await pool.stop();
    await begin();
    const dataset = await uploaded('a.sam', '@SQ\tSN:c\tLN:100\n', 'sam');
    await expect(run('alignments', { i: hda(dataset) })).rejects.toThrow(
      /\(a\.sam\) is sam, and could not be converted to bam.*samtools/,
    );
  });

  it('is converted although the node dies in the middle', async () => {
    const dataset = await uploaded('reads.fastq.gz', gzipSync(READS), 'fastqsanger.gz');
    world.jobs.stopTaking();
    const [one] = await run('plain', { i: hda(dataset) });
    await world.until(async () => ((await conversions()).length > 0 ? true : undefined));
    await world.crash();
    await pool.stop();
    await begin();
    expect(await world.ended(one?.job ?? '')).toMatchObject({ state: 'ok' });
    expect((await world.bytes(one?.output ?? '')).toString()).toBe(READS);
    expect(await conversions()).toHaveLength(1);
    expect(getHistoryItemNumber((await conversions())[0]?.dataset as DatasetRecord)).toBe(3);
  });
});
