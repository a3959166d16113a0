/** Workflows on a real node. The expected results follow from Galaxy's rules for mapping, skipping and actions. */

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { GalaxyApiRequestError, SimulatedUser } from '../../bin/demo/simulated-user.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const OUT = '<outputs><data name="out" format="txt"/></outputs>';
const WRAPPERS = {
  say: `<command>printf '%s' '$word' > '$out'
    #if $file
      ; cat '$file' >> '$out'
    #end if
    </command><inputs><param name="word" type="text" value="default" optional="true"/>
    <param name="file" type="data" format="data" optional="true"/></inputs>${OUT}`,
  reference: `<command>#if $source.kind == 'history'
      cat '$source.genome' > '$out'
    #else
      printf '$source.genome' > '$out'
    #end if</command><inputs><conditional name="source">
    <param name="kind" type="select"><option value="cached"/><option value="history"/></param>
    <when value="cached"><param name="genome" type="select"><option value="hg38"/></param></when>
    <when value="history"><param name="genome" type="data" format="data"/></when></conditional></inputs>${OUT}`,
  column: `<command>cut -f $column '$file' > '$out'</command><inputs><param name="file" type="data" format="tabular"/>
    <param name="column" type="data_column" data_ref="file"/></inputs>${OUT}`,
  reads: `<command>printf $reads.has_single_item > '$out'</command>
    <inputs><param name="reads" type="data_collection" collection_type="paired_or_unpaired"/></inputs>${OUT}`,
  count: `<command>printf $n > '$out'</command><inputs><param name="n" type="integer" value="10"/></inputs>${OUT}`,
  quote: `<command>cat '$reads.forward' >&amp;2</command>
    <inputs><param name="reads" type="data_collection" collection_type="paired"/></inputs>${OUT}`,
  picky: `<command>grep -v bad '$file' > '$out'</command>
    <inputs><param name="file" type="data" format="data"/></inputs>${OUT}`,
  scatter: `<command>mkdir parts; cp '$file' parts/a.txt; cp '$file' '$pair.forward'; cp '$file' '$pair.reverse'</command>
    <inputs><param name="file" type="data" format="data"/></inputs>
    <outputs><collection name="parts" type="list"><discover_datasets pattern="__name_and_ext__" directory="parts"/></collection>
    <collection name="pair" type="paired" format="txt"/></outputs>`,
};

type Tree = string | { [identifier: string]: Tree };
type Reference = { src: string; id: string };
interface Item {
  id: string;
  state?: string;
  populated_state?: string;
  elements?: { id: string; element_identifier: string; object: Item }[];
}
interface Run {
  id: string;
  state: string;
  messages: object[];
  steps: Pick<Run, 'outputs'>[];
  outputs: Record<string, Reference>;
  output_collections: Record<string, Reference>;
}

let folder: string;
let node: StandaloneTestNode;
let anna: SimulatedUser;
let history: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-workflow-semantics-'));
  const tools = join(folder, 'tools');
  await mkdir(tools);
  for (const [id, body] of Object.entries(WRAPPERS)) {
    await writeFile(
      join(tools, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1" profile="21.05">${body}</tool>`,
    );
  }
  node = await startStandaloneTestNode({
    folder: join(folder, 'node'),
    listen: getLoopbackAddress(3, 131),
    more: ['--set', `tools.folders=["${tools}"]`],
  });
  ({ visitor: anna, history } = await signUpTestUser(node.url, 'anna'));
});

afterAll(async () => {
  await node?.program.killGroup();
  await rm(folder, { recursive: true, force: true });
});

const post = <T>(path: string, json: object) => anna.api<T>(path, { method: 'POST', json });

async function file(text: string, ext = 'txt'): Promise<Reference> {
  const elements = [{ src: 'pasted', paste_content: text, ext, name: 'reads.txt', to_posix_lines: false }];
  const body = { history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] };
  const { outputs } = await post<{ outputs: [Item] }>('/api/tools/fetch', body);
  return { src: 'hda', id: outputs[0].id };
}

async function list(tree: Tree, ext = 'txt', collection_type = 'list'): Promise<Reference> {
  const elementsOf = (level: Tree): Promise<object[]> =>
    Promise.all(
      Object.entries(level).map(async ([name, one]) =>
        typeof one === 'string'
          ? { name, ...(await file(one, ext)) }
          : { name, src: 'new_collection', collection_type: 'list', element_identifiers: await elementsOf(one) },
      ),
    );
  const body = { history_id: history, name: 'samples', collection_type, element_identifiers: await elementsOf(tree) };
  return { src: 'hdca', id: (await post<Item>('/api/dataset_collections', body)).id };
}

const values = (tree: Tree) => list(tree, 'expression.json');

function workflow(inputs: object, steps: object, outputSource = 'last/out') {
  return { class: 'GalaxyWorkflow', inputs, steps, outputs: { out: { outputSource } } };
}

async function run(
  inputs: Record<string, Reference | boolean | undefined>,
  steps: object,
  output?: string,
  request = {},
): Promise<Run> {
  const declared = Object.entries(inputs).map(([name, value]) => {
    if (typeof value === 'object') return [name, value.src === 'hda' ? 'data' : 'collection'];
    return [name, value === undefined ? { type: name === 'noFile' ? 'data' : 'text', optional: true } : 'boolean'];
  });
  const stored = await post<Item>('/api/workflows', {
    workflow: workflow(Object.fromEntries(declared), steps, output),
  });
  const { id } = await post<Run>(`/api/workflows/${stored.id}/invocations`, {
    history_id: history,
    inputs,
    inputs_by: 'name',
    ...request,
  });
  return eventually('the invocation is scheduled', async () => {
    const shown = await anna.api<Run>(`/api/invocations/${id}`);
    return ['new', 'ready'].includes(shown.state) ? undefined : shown;
  });
}

function finished({ id }: { id: string }): Promise<Item> {
  return eventually('the dataset is finished', async () => {
    const shown = await anna.api<Item>(`/api/datasets/${id}`);
    return ['ok', 'error', 'paused'].includes(shown.state ?? '') ? shown : undefined;
  });
}

async function outputOf({ outputs, output_collections: collections, messages }: Run): Promise<Item> {
  expect(messages).toEqual([]);
  if (outputs.out) return finished(outputs.out);
  return eventually('the collection is populated', async () => {
    const shown = await anna.api<Item>(`/api/dataset_collections/${collections.out?.id}`);
    return shown.populated_state === 'new' ? undefined : shown;
  });
}

async function treeOf(item: Item): Promise<Tree> {
  if (item.elements) {
    return Object.fromEntries(
      await Promise.all(item.elements.map(async (one) => [one.element_identifier, await treeOf(one.object)])),
    );
  }
  const { state } = await finished(item);
  return state === 'ok'
    ? (await anna.fetch(`/api/datasets/${item.id}/display?to_ext=data`)).body.toString()
    : `(${state})`;
}

const result = async (...given: Parameters<typeof run>) => treeOf(await outputOf(await run(...given)));
const say = (connections: object, more = {}) => ({ tool_id: 'say', in: connections, ...more });
const WHEN = { when: '$(inputs.when)' };

describe('values', () => {
  it.each([false, true])('accepts a collection element as an input (new history: %s)', async (isNew) => {
    const { id } = await list({ a: { x: '1' }, b: { y: '2' } }, 'txt', 'list:list');
    const { elements } = await anna.api<Item>(`/api/dataset_collections/${id}`);
    const files = { src: 'dce', id: elements?.[1]?.id ?? '' };
    const request = isNew ? { history_id: null } : {};
    expect(await result({ files }, { last: say({ file: 'files' }) }, undefined, request)).toEqual({ y: 'default2' });
  });

  it('gives each element its own value, and no value for null', async () => {
    const inputs = { files: await list({ a: 'A', b: 'B' }), words: await values({ x: '"one"', y: 'null' }) };
    expect(await result(inputs, { last: say({ file: 'files', word: 'words' }) })).toEqual({ a: 'oneA', b: 'B' });
    expect(await result(inputs, { last: say({ word: 'words' }) })).toEqual({ x: 'one', y: '' });
  });

  it("keeps the tool's default for an optional input that was left out", async () => {
    expect(await result({ word: undefined }, { last: say({ word: 'word' }) })).toBe('default');
  });

  it('fails when the lists differ in length', async () => {
    const inputs = { files: await list({ a: 'A', b: 'B' }), words: await values({ a: '1' }) };
    const { messages } = await run(inputs, { last: say({ file: 'files', word: 'words' }) });
    expect(messages).toMatchObject([{ details: expect.stringContaining('cannot be matched element by element') }]);
  });

  it('fails when the lists have the same identifiers in different orders, unless the step is skipped', async () => {
    const inputs = { files: await list({ a: 'A', b: 'B' }), words: await values({ b: '1', a: '2' }) };
    const step = say({ file: 'files', word: 'words' });
    const inner = { run: workflow({ file: 'data', word: 'text' }, { last: say({ file: 'file' }) }), in: step.in };
    for (const last of [step, inner]) {
      const { messages } = await run(inputs, { last });
      expect(messages).toMatchObject([{ details: expect.stringContaining('same identifiers in different orders') }]);
    }
    expect((await run(inputs, { last: { ...step, when: '$(false)' } })).messages).toEqual([]);
  });

  it('connects an input to the selected case of a conditional, also when the case differs per element', async () => {
    const last = { tool_id: 'reference', state: { source: { kind: 'history' } }, in: { 'source|genome': 'genome' } };
    expect(await result({ genome: await file('ACGT') }, { last })).toBe('ACGT');
    const inputs = {
      genome: await values({ a: '"hg38"', b: '"hg38"' }),
      kinds: await values({ a: '"cached"', b: '"history"' }),
    };
    const chosen = { ...last, in: { ...last.in, 'source|kind': 'kinds' } };
    expect(await result(inputs, { last: chosen })).toEqual({ a: 'hg38', b: '"hg38"' });
  });
});

describe('shapes', () => {
  it('maps a list of pairs over a parameter for paired or unpaired reads', async () => {
    const steps = {
      pairs: { tool_id: 'scatter', in: { file: 'files' } },
      last: { tool_id: 'reads', in: { reads: 'pairs/pair' } },
    };
    expect(await result({ files: await list({ a: 'A' }) }, steps)).toEqual({ a: 'False' });
  });

  it('keeps an empty inner list in its place', async () => {
    const files = await list({ a: { x: '1' }, b: {}, c: { y: '2' } }, 'txt', 'list:list');
    const tree = await result({ files }, { last: say({ file: 'files' }, { state: { word: '' } }) });
    expect(Object.entries(tree)).toEqual([
      ['a', { x: '1' }],
      ['b', {}],
      ['c', { y: '2' }],
    ]);
  });

  it('gives a list of nulls for a skipped step that lacks an input, and for a skipped operation', async () => {
    const inputs = { files: await list({ a: 'A', b: 'B' }), noFile: undefined, go: false };
    const paste = { tool_id: 'Paste1', in: { input1: 'files', input2: 'noFile', when: 'go' }, ...WHEN };
    expect(await result(inputs, { paste }, 'paste/out_file1')).toEqual({ a: 'null', b: 'null' });
    const sort = { tool_id: '__SORTLIST__', in: { input: 'files', when: 'go' }, ...WHEN };
    expect(await result(inputs, { sort }, 'sort/output')).toEqual({ a: 'null', b: 'null' });
  });

  it('maps every step of nested subworkflows, and skips the elements whose condition is false', async () => {
    const innermost = workflow({ same: 'data' }, { last: say({ file: 'same' }) });
    const inner = workflow({ each: 'data', same: 'data' }, { last: { run: innermost, in: { same: 'same' } } });
    const inputs = {
      files: await list({ a: 'A', b: 'B' }),
      same: await file('S'),
      go: await values({ a: 'false', b: 'true' }),
    };
    const last = { run: inner, in: { each: 'files', same: 'same', when: 'go' }, ...WHEN };
    expect(await result(inputs, { last })).toEqual({ a: 'null', b: 'defaultS' });
  });

  it('skips by position in an inner step that maps over a collection of its own', async () => {
    const inner = workflow(
      { files: { type: 'collection', collection_type: 'list' } },
      { last: say({ file: 'files' }) },
    );
    const inputs = { files: await list({ x: 'X', y: 'Y' }), go: await values({ a: 'true', b: 'false' }) };
    const last = { run: inner, in: { files: 'files', when: 'go' }, ...WHEN };
    expect(await result(inputs, { last })).toEqual({ x: 'defaultX', y: 'null' });
  });

  it('gives an empty list for a skipped subworkflow run whose elements would have been discovered', async () => {
    const steps = { scatter: { tool_id: 'scatter', in: { file: 'each' } }, last: say({ file: 'scatter/parts' }) };
    const last = { run: workflow({ each: 'data' }, steps), in: { each: 'files', when: 'go' }, ...WHEN };
    const files = await list({ x: 'X', y: 'Y' });
    const withFirst = async (x: string) => result({ files, go: await values({ x, y: 'false' }) }, { last });
    expect(await withFirst('true')).toEqual({ x: { a: 'defaultX' }, y: {} });
    expect(await withFirst('false')).toEqual({ x: {}, y: {} });
  });

  it('passes the value of each subworkflow run to all jobs of that run', async () => {
    const inner = workflow(
      { files: { type: 'collection', collection_type: 'list' }, word: 'text' },
      { last: say({ file: 'files', word: 'word' }) },
    );
    const inputs = {
      files: await list({ a: { x: '1', y: '2' }, b: { z: '3' } }, 'txt', 'list:list'),
      words: await values({ a: '"A"', b: '"B"' }),
    };
    const last = { run: inner, in: { files: 'files', word: 'words' } };
    expect(await result(inputs, { last })).toEqual({ a: { x: 'A1', y: 'A2' }, b: { z: 'B3' } });
  });
});

describe('failures', () => {
  const picky = { tool_id: 'picky', in: { file: 'files' } };

  it('pauses only the job of an element that has already failed', async () => {
    const first = await run({ files: await list({ a: 'good\n', b: 'bad\n' }) }, { last: picky });
    expect(await treeOf(await outputOf(first))).toEqual({ a: 'good\n', b: '(error)' });
    expect(await result({ files: first.output_collections.out }, { last: picky })).toEqual({
      a: 'good\n',
      b: '(paused)',
    });
  });

  it('pauses the job of a deleted element, and fails only that of a purged one', async () => {
    const files = await list({ a: 'A\n', deleted: 'B\n', purged: 'C\n' });
    const { elements = [] } = await anna.api<Item>(`/api/dataset_collections/${files.id}`);
    for (const { element_identifier: name, object } of elements.slice(1)) {
      await finished(object);
      await anna.fetch(`/api/histories/${history}/contents/${object.id}?purge=${name === 'purged'}`, {
        method: 'DELETE',
      });
    }
    expect(await result({ files }, { last: picky })).toEqual({ a: 'A\n', deleted: '(paused)', purged: '(error)' });
  });

  it.each([
    ['good', false],
    ['bad', true],
  ])('hides an output unless its job fails: %s input', async (text, visible) => {
    const last = { ...picky, out: { out: { hide: true } } };
    expect(await outputOf(await run({ files: await file(text) }, { last }))).toMatchObject({ visible });
  });

  it('fails only the job whose input lacks a column, whether or not that input was finished', async () => {
    const files = await list({ a: 'x\t1\t2\n', b: 'y\t3\n' }, 'tabular');
    for (const source of ['copy/out_file1', 'files']) {
      const steps = {
        copy: { tool_id: 'cat1', in: { input1: 'files' } },
        last: { tool_id: 'column', state: { column: 3 }, in: { file: source } },
      };
      expect(await result({ files }, steps)).toEqual({ a: '2\n', b: '(error)' });
    }
  });

  it('fails the invocation when a required value comes from a paused job', async () => {
    const steps = { picky, between: say({ file: 'picky/out' }), last: say({ word: 'between/out' }) };
    expect(await run({ files: await file('bad\n') }, steps)).toMatchObject({
      state: 'failed',
      messages: [{ reason: 'dataset_failed' }],
    });
  });

  it('runs a step with an ordering-only dependency only if the earlier step succeeds', async () => {
    const steps = { picky, last: say({ $step: 'picky' }) };
    expect(await result({ files: await file('good\n') }, steps)).toBe('default');
    expect((await run({ files: await file('bad\n') }, steps)).messages).toMatchObject([{ reason: 'job_failed' }]);
  });

  it('starts no job if a connection names an output that the tool lacks', async () => {
    const { id, messages } = await run({}, { first: say({}), last: say({ file: 'first/report' }) });
    expect(messages).toMatchObject([{ reason: 'output_not_found', output_name: 'report' }]);
    expect(await anna.api(`/api/jobs?invocation_id=${id}`)).toEqual([]);
  });

  it('names the problems of all steps in the response to the request', async () => {
    const steps = {
      first: say({ reads: 'file' }),
      second: { tool_id: 'reference', state: { source: { genome: 'mm10' } } },
      last: say({}, { tool_version: '2', state: { options: { invert: true } } }),
    };
    expect(
      await run({ file: await file('A') }, steps).catch(({ answer }: GalaxyApiRequestError) => String(answer.body)),
    ).toMatch(/reads.*mm10.*options\|invert/);
  });

  const inner = workflow({ word: { type: 'text', default: 'a' } }, { last: say({ word: 'word' }) });
  it.each<[string, object]>([
    ['old_file', say({ old_file: 'file', when: 'no' }, { when: '$(!inputs.when)' })],
    ['misspelt', { run: inner, in: { misspelt: { default: 'x' } } }],
    ['word', { run: inner, state: { word: 'x' } }],
    ['RenameDatasetAction', { run: inner, out: { out: { rename: 'new' } } }],
  ])('rejects a step whose "%s" would be silently ignored', async (name, last) => {
    const answer = await run({ file: await file('A'), no: false }, { last }).catch(
      (error: GalaxyApiRequestError) => error.answer,
    );
    expect(answer).toMatchObject({ status: 400 });
    expect(String((answer as GalaxyApiRequestError['answer']).body)).toContain(name);
  });

  it("uses the step's default for an optional input that the form left empty", async () => {
    const last = { tool_id: 'count', in: { n: { source: 'n', default: 3 } } };
    const { id } = await outputOf(await run({ n: undefined }, { last }, undefined, { inputs: { n: null } }));
    await finished({ id });
    expect(await anna.api(`/api/datasets/${id}/display`)).toBe(3);
  });

  it('keeps the exact digits of a number that a dataset passes to a text parameter', async () => {
    expect(await result({ file: await file('1.10\n') }, { last: say({ word: 'file' }) })).toBe('1.10');
  });

  it('ignores a leftover value when the version of the tool is the one that the step names', async () => {
    expect(await result({}, { last: say({}, { tool_version: '1', state: { removed: 'x' } }) })).toBe('default');
  });
});

describe('actions', () => {
  it.each([
    ['found elements', 'scatter', 'file', 'parts'],
    ['declared elements', 'scatter', 'file', 'pair'],
    ['the elements of an operation', '__BUILD_LIST__', 'datasets_0|input', 'output'],
  ])('changes the datatype of %s, with its metadata', async (_, tool_id, input, output) => {
    const last = { tool_id, in: { [input]: 'file' }, out: { [output]: { change_datatype: 'tabular' } } };
    const { elements } = await outputOf(await run({ file: await file('a\t1\t2\n') }, { last }, `last/${output}`));
    expect(await finished(elements?.[0]?.object as Item)).toMatchObject({ extension: 'tabular', metadata_columns: 3 });
  });

  it('does not delete an intermediate dataset that a subworkflow passes on as a workflow output', async () => {
    const steps = {
      first: say({}, { out: { out: { delete_intermediate_datasets: true } } }),
      second: say({ file: 'first/out' }),
      last: { run: workflow({ file: 'data' }, {}, 'file'), in: { file: 'second/out' } },
    };
    const invocation = await run({}, steps);
    const first = `/api/datasets/${invocation.steps[0]?.outputs.out?.id}`;
    await eventually('the cleanup is done', async () => (await anna.api<{ deleted: boolean }>(first)).deleted);
    expect(await outputOf(invocation)).toMatchObject({ deleted: false });
  });

  it('renames and tags an extracted dataset', async () => {
    const last = {
      tool_id: '__EXTRACT_DATASET__',
      in: { input: 'files' },
      out: { output: { rename: 'first of #{input}', add_tags: ['best'] } },
    };
    const shown = await outputOf(await run({ files: await list({ a: 'A' }) }, { last }, 'last/output'));
    expect(shown).toMatchObject({ name: 'first of samples', tags: ['best'] });
  });

  it('applies an action of the request, and finds a nested input by the end of its path', async () => {
    const last = { tool_id: 'reference', state: { source: { kind: 'history' } }, in: { 'source|genome': 'genome' } };
    const rename = {
      action_type: 'RenameDatasetAction',
      output_name: 'out',
      action_arguments: { newname: '#{genome | basename | upper}' },
    };
    const request = { parameters: { 1: { __POST_JOB_ACTIONS__: { rename } } } };
    expect(await outputOf(await run({ genome: await file('A') }, { last }, undefined, request))).toMatchObject({
      name: 'READS',
    });
  });
});

it("withholds a job's console output from a reader who may not read an element of its input", async () => {
  const reads = await list({ forward: 'patient7', reverse: 'b' }, 'txt', 'paired');
  const { jobs, outputs } = await post<{ jobs: [Item]; outputs: [Item] }>('/api/tools', {
    history_id: history,
    tool_id: 'quote',
    inputs: { reads },
  });
  await finished(outputs[0]);
  await anna.api(`/api/histories/${history}/publish`, { method: 'PUT', json: {} });
  const { visitor: reader } = await signUpTestUser(node.url, 'reader');
  const shown = () => reader.api(`/api/jobs/${jobs[0].id}?full=true`);
  expect(await shown()).toMatchObject({ tool_stderr: 'patient7' });
  const { elements } = await anna.api<Item>(`/api/dataset_collections/${reads.id}`);
  await anna.api(`/api/datasets/${elements?.[0]?.object.id}/permissions`, {
    method: 'PUT',
    json: { action: 'make_private' },
  });
  expect(await shown()).toMatchObject({ tool_stderr: '' });
});
