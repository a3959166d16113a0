import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import {
  buildLentJobRecords,
  checkDestinationOffloadable,
  checkToolOffloadable,
} from '../../../../../node/jobs/lending/lendable.js';
import { JobRoutingRules } from '../../../../../node/jobs/routing/routing.js';
import { createToolParameterDataLookup } from '../../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../../node/jobs/submit/tool-run.js';
import type { DataTable } from '../../../../../node/toolbox/data-tables/data-tables.js';
import type { Tool, Toolbox } from '../../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../../protocol/account/records.js';
import { lentJobAccountDataSchema } from '../../../../../protocol/calls/lending.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ANNA_ACCOUNT_ID, JOB_HISTORY_ID, nextId } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { LendingNodePair } from './pair.js';

const DATA = '<param name="i" type="data" format="txt"/>';
const WRAPPERS = {
  one: [
    "echo '$i.element_identifier' $n $__user_name__ | cat - '$i' > '$o'",
    `${DATA}<param name="n" type="integer" value="1"/>`,
  ],
  all: [
    "cat #for $one in $i# '$one' #end for# > '$o'",
    '<param name="i" type="data_collection" collection_type="list"/>',
  ],
  either: [
    "echo #if $c.kind == 'none' then 0 else $c.n# > '$o'",
    `<conditional name="c"><param name="kind" type="select"><option value="none"/><option value="some"/></param>
      <when value="none"/><when value="some"><param name="n" type="integer" value="1"/></when></conditional>`,
  ],
  reads: ["cat '$i' > '$o'", '<param name="i" type="data" format="fastqsanger"/>'],
  index: ["cat '$g.fields.path' > '$o'", '<param name="g" type="select"><options from_data_table="genomes"/></param>'],
};
const columns = new Map(['value', 'name', 'path'].map((name, index) => [name, index]));
const genomes = { name: 'genomes', columns, rows: [['phix', 'PhiX', '/srv/phix.fa']] } as unknown as DataTable;
const tables = { table: (name: string) => (name === 'genomes' ? genomes : undefined) };

let folder: string;
let toolbox: Toolbox;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-lendable-'));
  for (const [id, [command, inputs]] of Object.entries(WRAPPERS)) {
    const parts = `<command><![CDATA[${command}]]></command><inputs>${inputs}</inputs><outputs><data name="o" format="txt"/></outputs>`;
    writeFileSync(
      join(folder, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1" profile="24.2">${parts}</tool>`,
    );
  }
  toolbox = await createToolbox({ datatypes: createDatatypes(), log: silentLogger }, { folders: [folder] });
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => LendingNodePair.removeAll());

/** Creates a home node and a lender that both have the wrappers, and fills the home node's only slot. */
async function createBusyPair(): Promise<LendingNodePair> {
  const pair = await LendingNodePair.create(({ home, peer }) => {
    home.deps = { toolbox, tables };
    peer.deps = { toolbox };
  });
  const account = {
    id: ANNA_ACCOUNT_ID,
    email: 'anna@example.org',
    username: 'anna',
    passwordHash: 'secret',
    createdAt: 1,
  };
  await pair.home.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'account.created', payload: account }]);
  await run(pair, 'index', { g: 'phix' });
  return pair;
}

async function run({ home }: LendingNodePair, id: string, inputs: JsonObject): Promise<string> {
  const context = createToolParameterDataLookup(await home.view(), JOB_HISTORY_ID, { blobs: home.blobs, tables });
  const plan = planToolRun(toolbox, toolbox.tool(id) as Tool, inputs, context);
  if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
  return (await home.jobs.submit(ANNA_ACCOUNT_ID, plan.submissions, plan.implicit))[0]?.job ?? '';
}

async function createList(pair: LendingNodePair): Promise<JsonObject> {
  const elements = [{ identifier: 'sample7', kind: 'dataset', id: await pair.dataset('abc') }];
  const payload = {
    id: nextId(),
    history: JOB_HISTORY_ID,
    hid: 2,
    name: 'l',
    collectionType: 'list',
    elements,
    createdAt: 1,
  };
  await pair.home.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'collection.created', payload }]);
  return { src: 'hdca', id: payload.id };
}

async function waitForLenderCommand(pair: LendingNodePair, job: string): Promise<string> {
  const findStayReason = () =>
    pair.home.jobs
      .lendingOf(job)
      .find((line) => /^Cannot use |^The job stays on this node: the (job's|job uses|parameter|tool runs)/.test(line));
  await pair.until(() => pair.runs(pair.peer, job) || findStayReason());
  return pair.peer.fake.given[0]?.facts?.commandLine ?? findStayReason() ?? '';
}

describe('with real wrappers', () => {
  it('a mapped-over job is rendered by the lender, which receives no password hash', async () => {
    const pair = await createBusyPair();
    const job = await run(pair, 'one', { i: { batch: true, values: [await createList(pair)] } });
    expect(await waitForLenderCommand(pair, job)).toContain(`echo 'sample7' 1 anna | cat - '${pair.peer.folder}`);
    expect(JSON.stringify(pair.offers)).not.toContain('secret');
  });

  it('a job that reads a whole collection is rendered by the lender', async () => {
    const pair = await createBusyPair();
    expect(await waitForLenderCommand(pair, await run(pair, 'all', { i: await createList(pair) }))).toContain(
      pair.peer.folder,
    );
  });

  it('an offloaded job reads the input that its home node converted', async () => {
    const pair = await createBusyPair();
    const { home } = pair;
    await pair.until(() => home.fake.runs.length === 1);
    // Add a temporary slot for the converter, and remove it before the converter finishes.
    home.fake.grow(2);
    const compressed = { extension: 'fastqsanger.gz' };
    const job = await run(pair, 'reads', {
      i: { src: 'hda', id: await pair.dataset('packed', compressed, compressed) },
    });
    await pair.until(() => home.fake.runs.length === 2);
    home.fake.slotCount = 1;
    pair.finish(home, home.fake.runs[1]?.spec.job ?? '', 'plain reads');
    const path = /^cat '([^']+)'/.exec(await waitForLenderCommand(pair, job))?.[1] ?? '';
    expect([path.startsWith(pair.peer.folder), readFileSync(path, 'utf8')]).toEqual([true, 'plain reads']);
  });

  it("a job that reads the home node's data table is not offloaded", async () => {
    const pair = await createBusyPair();
    expect(await waitForLenderCommand(pair, await run(pair, 'index', { g: 'phix' }))).toContain(
      "uses this node's data tables",
    );
  });

  it('a job that reads only the rows that were pinned for it can be offloaded', async () => {
    const pair = await createBusyPair();
    const { jobSide } = pair.home.jobs;
    const id = await run(pair, 'index', { g: 'phix' });
    const view = await pair.home.view();
    const limits = { walltimeMs: null, logBytesMax: 1, killGraceMs: 1, fetchBytesMax: 1 };
    const build = (key: string) => {
      const job = { ...(view.get('job', id) as JobRecord), references: [{ table: 'genomes', key }] };
      return buildLentJobRecords(jobSide, view, job, { cores: 1, memoryMb: 1, limits });
    };
    expect(await build('phix')).toHaveProperty('records.job.references', [{ table: 'genomes', key: 'phix' }]);
    expect(await build('another')).toEqual({ why: expect.stringContaining("uses this node's data tables") });
  });

  it('a job with a linked input is not offloaded', async () => {
    const pair = await createBusyPair();
    const linked = { node: 'node-a', nodeName: 'Uppsala', uri: 'gxfiles://lab/a', size: 3, changedAt: 1 };
    const job = await run(pair, 'one', { i: { src: 'hda', id: await pair.dataset('abc', {}, { files: [], linked }) } });
    await pair.until(() =>
      pair.home.jobs.lendingOf(job).includes('The job stays on this node: an input is a link to a file on this node.'),
    );
  });

  it('the lender rejects invalid parameters, and records that lack an input', async () => {
    const pair = await createBusyPair();
    pair.beforeOffer = () => Promise.reject(new Error('not sent'));
    await run(pair, 'one', { i: { src: 'hda', id: await pair.dataset('abc') } });
    await pair.until(() => pair.offers.length > 0);
    const [offer] = pair.offers;
    if (offer === undefined) throw new Error('nothing was offered');
    const { records } = offer;
    const job = { ...records.job, params: { ...records.job.params, n: 'seven' } };
    const rejection = (changed: object) =>
      pair.lender.offer('node-a', { ...offer, records: { ...records, ...changed } });
    expect((await rejection({ job }))?.reason).toMatch(/^the parameter n is only valid on the job's home node/);
    expect((await rejection({ datasets: [] }))?.reason).toMatch(/^the job's inputs are not ready/);
    expect([await rejection({}), await rejection({})]).toEqual([undefined, undefined]);
    await pair.until(() => pair.runs(pair.peer, job.id));
  });
});

it('the lender rejects a mismatched conditional case, and a datatype that contains shell syntax', async () => {
  const pair = await createBusyPair();
  pair.beforeOffer = () => Promise.reject(new Error('not sent'));
  await run(pair, 'either', { 'c|kind': 'none' });
  await pair.until(() => pair.offers.length > 0);
  const offer = pair.offers[0] as (typeof pair.offers)[number];
  const { records } = offer;
  const job = { ...records.job, params: { c: { kind: 'none', __current_case__: 1, n: 'no number' } } };
  const rejection = await pair.lender.offer('node-a', { ...offer, records: { ...records, job } });
  expect(rejection?.reason).toBe("the job's parameters differ from their validated form");
  const datasets = records.datasets.map((one) => ({ ...one, extension: "txt' x" }));
  expect([records, { ...records, datasets }].map((one) => lentJobAccountDataSchema.safeParse(one).success)).toEqual([
    true,
    false,
  ]);
});

describe('jobs that are never offloaded', () => {
  it.each<[string, string, object]>([
    ['uploads run on the node', '__DATA_FETCH__', {}],
    ['collection operations', '__FLATTEN__', {}],
    ['user-defined tools', 't', { confine: 'sandbox' }],
    ['interactive tools', 't', { entryPoints: [] }],
    ['the tool runs inside the node', 't', { action: 'source' }],
  ])('%s', (reason, id, fields) => {
    const tool = () => ({ version: '1', action: 'command', ...fields }) as Tool;
    expect(checkToolOffloadable({ toolbox: { ...toolbox, tool } }, id, '1')).toContain(reason);
  });

  it('batch system jobs, and jobs with node-specific settings', () => {
    const plain = JobRoutingRules.none({ cores: 1, memoryMb: null, walltimeMs: null }).withoutRules;
    expect(checkDestinationOffloadable(plain)).toBeUndefined();
    expect(checkDestinationOffloadable({ ...plain, cores: 8, gpus: 1 }, true)).toBeUndefined();
    for (const more of [
      { runner: 'slurm' as const },
      { env: { KEY: 'x' } },
      { setUp: '. env.sh' },
      { gpus: 1 },
      { institution: 'Lyon' },
    ]) {
      expect(checkDestinationOffloadable({ ...plain, ...more })).toBeDefined();
    }
  });
});
