import { afterAll, beforeAll, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { RecomputeDrafts } from '../../../../node/jobs/dispatch/recompute/drafts.js';
import type { SampleTableAnswer } from '../../../../node/workflows/samples/answer.js';
import { readLastErrorLine } from '../../../../node/workflows/samples/error-line.js';
import type { JobRecord } from '../../../../protocol/account/records.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { listReads } from '../../../fixtures/node/data/earlier-records.js';
import { datasetCreated, toHexEntityId } from '../../../fixtures/protocol/log/fixture.js';
import { eventually } from '../../../support/stand-alone.js';

let api: TestApi;
let ada: TestUser;

beforeAll(async () => {
  api = await openTestApi({}, createDatatypes(), await createCollectionToolbox());
  ada = await api.user('ada');
});

afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

/** Starts a run with a step for each sample and one for all. The samples share one file, unless `files` has theirs. */
async function startRun(names: string[], files: string[] = []) {
  const history_id = (await ada.post('/api/histories', {})).body.id;
  const reads = (await ada.paste(history_id, 'reads\n', { file_type: 'txt' })).body.outputs[0].id;
  const element_identifiers = names.map((name, at) => ({ name, src: 'hda', id: files[at] ?? reads }));
  const request = { history_id, name: 'samples', collection_type: 'list', element_identifiers, copy_elements: false };
  const inputs = { 0: { src: 'hdca', id: (await ada.post('/api/dataset_collections', request)).body.id } };
  const steps = {
    trim: { tool_id: 'double', in: { one: 'reads' } },
    merge: { tool_id: 'all_of', in: { many: 'trim/out' } },
  };
  const workflow = { class: 'GalaxyWorkflow', label: 'study', inputs: { reads: { type: 'collection' } }, steps };
  const { id } = (await ada.post('/api/workflows', { workflow })).body;
  const run = (await ada.post(`/api/workflows/${id}/invocations`, { history_id, inputs })).body.id;
  const view = await api.core.log.view(ada.account);
  await eventually('the run is scheduled', () => view.get('invocation', run)?.ended);
  const path = `/api/invocations/${run}/samples`;
  const load = async (query = '') => JSON.parse((await ada.get(`${path}?${query}`)).text) as SampleTableAnswer;
  const jobs = (await load('limit=1000')).samples.map(({ cells }) => cells[0]?.jobs[0]?.id ?? '');
  return { run, path, load, jobs, view, history: history_id };
}

async function fail(job = '', stderr = 'reading\nError: the file ends early\n') {
  api.jobs.stderr = stderr;
  await api.jobs.finish(ada.account, job, { out: '' }, { message: 'Exit code 1' });
  api.jobs.stderr = '';
}

it('pages, filters and searches the samples, and follows their jobs', async () => {
  const { load, jobs, path } = await startRun(['liver', 'lung', 'skin']);
  await api.jobs.finish(ada.account, jobs[0] ?? '', { out: 'trimmed' });
  await fail(jobs[1]);
  api.jobs.setLocal(ada.account, jobs[2] ?? '', { state: 'running', reason: '' });
  expect(await load('state=failed')).toMatchObject({
    state: 'running',
    counts: { ok: 1, failed: 1, running: 1 },
    totals: { job_count: 4, runtime_seconds: 3, cpu_seconds: null },
    steps: [
      { number: '2', label: 'trim', per_sample: true, states: { ok: 1, error: 1, running: 1 }, shared: null },
      { number: '3', label: 'merge', per_sample: false, shared: { state: 'new' } },
    ],
    total_matches: 1,
    samples: [{ name: 'lung', cells: [{ state: 'error', jobs: [{ error: 'Error: the file ends early' }] }, null] }],
  });
  expect(await load('search=L&limit=1&offset=1')).toMatchObject({ total_matches: 2, samples: [{ name: 'lung' }] });
  const [liver] = (await load('name=liver&details=true')).samples;
  expect(liver?.cells[0]?.jobs).toMatchObject([
    { outputs: [{ purged: false, recomputable: false }], earlier_attempts: [] },
  ]);
  expect((await ada.get(`${path}?state=broken`)).status).toBe(400);
});

it('adds the figures of a repeat to the totals and the metrics', async () => {
  const { run, load, jobs, view } = await startRun(['liver']);
  await api.jobs.finish(ada.account, jobs[0] ?? '', { out: 'trimmed' });
  expect((await load()).totals.runtime_seconds).toBe(1.5);
  const repeat = new RecomputeDrafts(view, 1);
  repeat.addRepeat(view.get('job', jobs[0] ?? '') as JobRecord, run);
  await api.core.log.append(ada.account, () => repeat.drafts);
  await api.jobs.finish(ada.account, repeat.jobs[0] ?? '', { out: 'trimmed' });
  const totals = { runtime_seconds: 3 };
  expect(await load()).toMatchObject({ totals, samples: [{ totals }] });
  expect((await ada.get(`/api/invocations/${run}/metrics`)).text).toContain(repeat.jobs[0]);
});

it('downloads all rows as TSV, in which names and errors stay text', async () => {
  const { path, jobs } = await startRun(['=1+1', ...Array.from({ length: 60 }, (_, at) => `s${at}`)]);
  await fail(jobs[0], '-a\t"b"\n');
  const { text, headers } = await ada.get(`${path}?format=tsv`);
  const rows = text.split('\n').map((line) => line.split('\t').slice(0, 6));
  expect(rows.slice(0, 2)).toEqual([
    ['sample', 'state', '2: trim', 'failed_step', 'error', 'runtime_seconds'],
    ["'=1+1", 'failed', 'error', '2: trim', `"'-a ""b"""`, '1.5'],
  ]);
  expect(rows).toHaveLength(63);
  expect(headers['content-disposition']).toContain('study-samples.tsv');
});

it('takes the error line from the end of a long output', async () => {
  const text = `${'progress\n'.repeat(5000)}out of memory\n`;
  const { blob } = await api.core.blobs.put(ReadableStream.from([Buffer.from(text)]));
  const withBlob = (stderrBlob: string) =>
    ({ outcome: { stderr: 'progress', stderrBlob, message: 'Exit code 1' } }) as JobRecord;
  expect(await readLastErrorLine(api.core.blobs, withBlob(blob))).toBe('out of memory');
  expect(await readLastErrorLine({ size: () => undefined, read: api.core.blobs.read }, withBlob(blob))).toBe(
    'Exit code 1',
  );
});

it('takes the line that the wrapper found, if the program went on after it', async () => {
  const matchedRules = [{ level: 'fatal', stream: 'stderr', match: 'ERROR: ', text: 'Fatal error' }];
  const outcome = { stderr: 'ERROR: sequence and quality have different length\ntime used: 6 seconds\n', matchedRules };
  const line = await readLastErrorLine(api.core.blobs, { outcome } as JobRecord);
  expect(line).toBe('ERROR: sequence and quality have different length');
});

it("prefers the node's diagnosis to the program's last line, and hides the data folder", async () => {
  const stderr = '/srv/galaxy-data/jobs/0123456789abcdef-1/tool_script.sh: line 4: 9 Aborted fastp\n';
  const read = (message: string) => readLastErrorLine(api.core.blobs, { outcome: { stderr, message } } as JobRecord);
  expect(await read('Out of memory error: Matched on bad_alloc\nThe tool ran out of memory.')).toBe(
    'The tool ran out of memory.',
  );
  expect(await read('The job ran longer than its time limit and was stopped.')).toContain('time limit');
  expect(await read('Fatal error: Exit code 134')).toMatch(/^\[data\]\/jobs\/.*Aborted fastp$/);
});

it('finds a name whether its letters are composed or not', async () => {
  const { load } = await startRun(['M\u00fcller 1', 'Mu\u0308ller 2', 'Muller']);
  expect((await load('search=m%C3%BCller')).total_matches).toBe(2);
  expect((await load('name=M%C3%BCller+2')).total_matches).toBe(1);
});

it("counts a sample whose upload has failed as failed, with the upload's error", async () => {
  const history_id = (await ada.post('/api/histories', {})).body.id;
  const good = (await ada.paste(history_id, 'reads\n', { file_type: 'txt' })).body.outputs[0].id;
  const bad = toHexEntityId(0x7000);
  const content = {
    state: 'error',
    extension: 'data',
    files: [],
    size: 0,
    peek: '',
    blurb: '',
    info: 'The file is cut off.',
    metadata: {},
  };
  await api.core.log.append(ada.account, () => [
    datasetCreated(bad, 2, { history: history_id, name: 'b.gz', extension: 'auto', content }),
  ]);
  const { load, jobs } = await startRun(['a', 'b'], [good, bad]);
  await api.jobs.finish(ada.account, jobs[0] ?? '', { out: 'trimmed' });
  expect((await load()).samples).toMatchObject([
    { state: 'ok', input_error: null },
    { state: 'failed', input_error: 'The input "b.gz" has failed: The file is cut off.' },
  ]);
});

it('shows a reader of the link no job, error or output of a restricted sample, and a stranger nothing', async () => {
  const { run, path, jobs, view } = await startRun(['open', 'closed']);
  await fail(jobs[0], 'harmless\n');
  await fail(jobs[1], 'confidential\n');
  const bert = await api.user('bert');
  expect((await bert.get(path)).status).toBe(404);
  const { url } = JSON.parse((await ada.put(`/api/invocations/${run}/enable_link_access`)).text);
  const output = view.get('job', jobs[1] ?? '')?.outputs.out ?? '';
  expect((await ada.put(`/api/datasets/${output}/permissions`, { action: 'make_private' })).status).toBe(200);
  const cookies = [(await bert.get(url)).headers['set-cookie'] ?? []].flat();
  const cookie = cookies.map((one) => String(one).split(';')[0]).join('; ');
  for (const query of ['', '?details=true', '?format=tsv']) {
    const { text } = await bert.get(path + query, { cookie });
    expect(text).toContain('harmless');
    for (const secret of ['confidential', output]) expect(text).not.toContain(secret);
  }
  expect(JSON.parse((await bert.get(path, { cookie })).text).read_only).toBe(true);
});

it('reads as few records for a poll of a large run as for one of a small run', async () => {
  const countReads = async (length: number) => {
    const { load, jobs } = await startRun(Array.from({ length }, (_, at) => `s${at}`));
    await api.jobs.finish(ada.account, jobs[0] ?? '', { out: 'trimmed' });
    return (await listReads(async () => expect((await load()).counts.ok).toBe(1))).length;
  };
  await countReads(2);
  expect(await countReads(120)).toBe(await countReads(10));
});
