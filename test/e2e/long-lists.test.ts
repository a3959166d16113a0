/** Every kind of parameter and output with as many elements as a collection can hold, on a standalone node. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { ELEMENTS, hda, hdca, LongListUser, SAMPLES, toLines, writeLongListTools } from '../support/long-lists.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { eventually, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-long-lists-');
const ALL = toLines(SAMPLES);
const marked = (names: readonly string[]) => toLines(names.map((name) => `${name}!`));
/** A collection's limit counts the elements of all levels, so a pair counts three times. */
const PAIRED = SAMPLES.slice(0, 2 * Math.floor(ELEMENTS / 3));
const NESTED = SAMPLES.slice(0, -2);
let user: LongListUser;
let url: string;
let list: string;
let datasets: string[];

type Element = { element_identifier: string; object: { id: string; state: string } };
const listElements = async (id: string) =>
  (await user.client.api<{ elements: Element[] }>(`/api/dataset_collections/${id}?view=element-reference`)).elements;
const toElement = (name: string, index: number) => ({ name, ...hda(datasets[index] ?? '') });

async function createCollection(type: string, elements: object[], more: object = {}) {
  const request = { history_id: user.history, name: type, collection_type: type, element_identifiers: elements };
  return hdca(
    (await user.send<{ id: string }>('/api/dataset_collections', { ...request, copy_elements: false, ...more })).id,
  );
}

function createNested(type: string, inner: object[][]) {
  const elements = inner.map((own, index) => ({
    name: `S${index}`,
    src: 'new_collection',
    collection_type: type,
    element_identifiers: own,
  }));
  return createCollection(`list:${type}`, elements);
}

const createPairs = () =>
  createNested(
    'paired',
    Array.from({ length: PAIRED.length / 2 }, (_, at) => [
      toElement('forward', 2 * at),
      toElement('reverse', 2 * at + 1),
    ]),
  );
const toRepeat = (name: string, field: string) =>
  Object.fromEntries(datasets.map((id, at) => [`${name}_${at}|${field}`, hda(id)]));
const paste = async (text: string) => {
  const { id } = await user.client.paste(user.history, text, { ext: 'txt' });
  await eventually('the upload has ended', async () => (await user.client.api(`/api/datasets/${id}`)).state === 'ok');
  return hda(id);
};

beforeAll(async () => {
  const more = ['--set', `tools.folders=["${writeLongListTools(join(scratch.path, 'tools'))}"]`];
  ({ url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(1, 191),
    more,
  }));
  user = await LongListUser.signUp(url, 'ada');
  list = user.collectionOf(await user.run('split', {}));
  datasets = (await listElements(list)).map(({ object }) => object.id);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe('a job reads', () => {
  it.each<[string, string, () => Promise<object> | object, string]>([
    ['a discovered list as multiple datasets', 'merge', () => ({ many: hdca(list) }), ALL],
    ['datasets that are chosen one by one', 'merge', () => ({ many: datasets.map(hda) }), ALL],
    ['a list by its identifiers', 'list', () => ({ many: hdca(list) }), ALL],
    ['a list of pairs', 'pairs', async () => ({ many: await createPairs() }), toLines(PAIRED)],
    [
      'a list of lists',
      'nested',
      async () => ({ many: await createNested('list', [NESTED.map(toElement), []]) }),
      toLines(NESTED),
    ],
    ['paths from a file', 'joined', () => ({ many: hdca(list) }), ALL],
    ['paths from a configuration file', 'configured', () => ({ many: hdca(list) }), ALL],
    ['a repeat with an entry for each dataset', 'repeat', () => toRepeat('entries', 'one'), ALL],
    ['a multiple choice', 'choose', async () => ({ table: await paste(ALL), names: SAMPLES }), ALL],
    [
      'seven lists in the conditionals of a repeat',
      'report',
      () => Object.fromEntries(Array.from({ length: 7 }, (_, at) => [`results_${at}|program|many`, hdca(list)])),
      ALL.repeat(7),
    ],
  ])('%s', async (_name, tool, getInputs, expected) => {
    expect((await user.runAndRead(tool, await getInputs())) === expected).toBe(true);
  });

  // This tool starts programs for each element. A command changes how it copies above 100 of them.
  it('copies of its inputs, which it may change', async () => {
    const few = SAMPLES.slice(0, 200);
    expect(await user.runAndRead('each_copy', { many: await createCollection('list', few.map(toElement)) })).toBe(
      toLines(few),
    );
  });

  it('a sample sheet', async () => {
    const sheet = await createCollection('sample_sheet', SAMPLES.map(toElement), {
      column_definitions: [{ name: 'dose', type: 'int', optional: false }],
      rows: Object.fromEntries(SAMPLES.map((name, at) => [name, [at]])),
    });
    const { outputs } = await user.run('__SAMPLE_SHEET_TO_TABULAR__', { input: sheet });
    expect(await user.read(outputs.output?.id)).toBe(toLines(SAMPLES.map((name, at) => `${name}\t${at}`)));
  });
});

describe('a job writes', () => {
  it('pairs like its input', async () => {
    const made = user.collectionOf(await user.run('each_pair', { many: await createPairs() }));
    expect(await user.runAndRead('pairs', { many: hdca(made) })).toBe(marked(PAIRED));
  });

  it('discovered datasets', async () => {
    const { id } = await user.run('scatter', {});
    const made = await user.client.api<{ dataset: { id: string } }[]>(`/api/jobs/${id}/outputs`);
    expect(await user.runAndRead('merge', { many: made.slice(1).map(({ dataset }) => hda(dataset.id)) })).toBe(ALL);
  });

  it('extra files', async () => {
    const { outputs } = await user.run('extras', {});
    expect(await user.runAndRead('read_extras', { one: hda(outputs.out?.id ?? '') })).toBe(ALL);
  });

  it('a list like its input, also in place of a failed run', async () => {
    const job = await user.finish(await user.submit('each', { many: hdca(list), fails: true }), 'error');
    expect(job).toMatchObject({ tool_stderr: 'no such index\n' });
    const states = (await listElements(user.collectionOf(job))).map(({ object }) => object.state);
    expect(states).toEqual(SAMPLES.map(() => 'error'));
    await user.run('each', { many: hdca(list), rerun_remap_job_id: job.id });
    expect(await user.runAndRead('merge', { many: hdca(user.collectionOf(job)) })).toBe(marked(SAMPLES));
  });
});

it.each<[string, () => Promise<object> | object, readonly string[]]>([
  ['__BUILD_LIST__', () => toRepeat('datasets', 'input'), SAMPLES.map((_, at) => String(at))],
  [
    '__SORTLIST__',
    async () => ({
      input: hdca(list),
      'sort_type|sort_type': 'file',
      'sort_type|sort_file': await paste(toLines(SAMPLES.toReversed())),
    }),
    SAMPLES.toReversed(),
  ],
  [
    '__APPLY_RULES__',
    () => ({
      input: hdca(list),
      rules: {
        rules: [{ type: 'add_column_metadata', value: 'identifier0' }],
        mapping: [{ type: 'list_identifiers', columns: [0] }],
      },
    }),
    SAMPLES,
  ],
])('the collection operation %s gives every element', async (tool, getInputs, expected) => {
  const made = await listElements(user.collectionOf(await user.run(tool, await getInputs())));
  expect(made.map((one) => one.element_identifier)).toEqual(expected);
});

it('the job cache finds such a job, and its form shows its inputs again', async () => {
  const inputs = { many: datasets.toReversed().map(hda) };
  const first = await user.run('merge', inputs);
  expect((await user.run('merge', inputs, { use_cached_job: true })).copied_from_job_id).toBe(first.id);
  const form = await user.client.api<{ state_inputs: { many: { values: unknown[] } } }>(
    `/api/jobs/${first.id}/build_for_rerun`,
  );
  expect(form.state_inputs.many.values).toMatchObject(inputs.many);
});

it('a tool request keeps its inputs', async () => {
  const inputs = { many: datasets.map(hda) };
  const request = { history_id: user.history, tool_id: 'merge', inputs };
  const { tool_request_id: id } = await user.send<{ tool_request_id: string }>('/api/jobs', request);
  const kept = await user.client.api<{ request: unknown; jobs: { id: string }[] }>(`/api/tool_requests/${id}`);
  expect(kept.request).toMatchObject({ inputs });
  await user.finish(kept.jobs[0]?.id ?? '');
});

it('a workflow passes a list to a subworkflow, and takes a long choice as a parameter', async () => {
  const samples = { type: 'collection', collection_type: 'list' };
  const inner = {
    class: 'GalaxyWorkflow',
    inputs: { samples },
    steps: { merge: { tool_id: 'merge', in: { many: 'samples' } } },
    outputs: { merged: { outputSource: 'merge/out' } },
  };
  const { id: workflow } = await user.client.importWorkflow({
    class: 'GalaxyWorkflow',
    inputs: { samples, names: { type: ['string'] } },
    steps: {
      inner: { run: inner, in: { samples: 'samples' } },
      choose: { tool_id: 'choose', in: { table: 'inner/merged', names: 'names' } },
    },
    outputs: { chosen: { outputSource: 'choose/out' } },
  });
  const { id } = await user.client.runWorkflow(workflow, user.history, {
    samples: hdca(list),
    names: SAMPLES.slice(1),
  });
  type Invocation = { state: string; messages: unknown[]; outputs: Record<string, { id: string }> };
  const ended = await eventually('the run has ended', async () => {
    const invocation = await user.client.api<Invocation>(`/api/invocations/${id}`);
    return ['completed', 'failed'].includes(invocation.state) && invocation;
  });
  expect(ended.messages).toEqual([]);
  expect(await user.read(ended.outputs.chosen?.id)).toBe(toLines(SAMPLES.slice(1)));
});

it('such a job keeps all its inputs in an archive that another user imports', async () => {
  const { id: history } = await user.send<{ id: string }>('/api/histories', { name: 'report' });
  const { id: copy } = await user.send<{ id: string }>(`/api/histories/${history}/contents`, {
    type: 'dataset_collection',
    source: 'hdca',
    content: list,
    copy_elements: true,
  });
  await user.run('merge', { many: hdca(copy) }, { history_id: history });
  const { storage_request_id: request } = await user.send<{ storage_request_id: string }>(
    `/api/histories/${history}/prepare_store_download`,
    { model_store_format: 'tgz', include_hidden: true, include_files: false },
  );
  await eventually('the archive is ready', () => user.client.api<boolean>(`/api/short_term_storage/${request}/ready`));
  const archive = (await user.client.fetch(`/api/short_term_storage/${request}`)).body.toString('base64');
  const other = await LongListUser.signUp(url, 'ben');
  await other.send('/api/histories/from_store', {
    store_content_uri: `base64://${archive}`,
    model_store_format: 'tgz',
  });
  const [imported] = await other.client.api<{ id: string }[]>('/api/jobs?tool_id=merge');
  const inputs = await other.client.api<{ dataset: { id: string } }[]>(`/api/jobs/${imported?.id}/inputs`);
  expect(new Set(inputs.map(({ dataset }) => dataset.id)).size).toBe(ELEMENTS);
});
