import { gzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import { findCollectionOperation } from '../../../../../node/jobs/collection-ops/operations.js';
import { COLLECTION_OPERATION_IDS } from '../../../../../node/toolbox/operation-ids.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { CollectionOpFixture, readCollectionContents, toHdaInput, toHdcaInput } from './collection-op-fixture.js';

afterEach(removeJobFixtures);

const PAIRS = { s1: { forward: 'f1', reverse: 'r1' }, s2: { forward: 'f2', reverse: 'r2' } };

describe('collection operations', () => {
  it('every operation tool has an implementation', () => {
    expect(COLLECTION_OPERATION_IDS.filter((id) => findCollectionOperation(id) === undefined)).toEqual([]);
    expect(findCollectionOperation('toString')).toBeUndefined();
  });

  it('zip pairs two datasets or two lists, and unzip separates them', async () => {
    const operations = await CollectionOpFixture.open();
    const [one, two] = [await operations.dataset('a'), await operations.dataset('b')];
    expect(
      await operations.runAndRead('__ZIP_COLLECTION__', {
        input_forward: toHdaInput(one),
        input_reverse: toHdaInput(two),
      }),
    ).toEqual({
      output: { forward: 'a', reverse: 'b' },
    });
    const forward = await operations.collection('list', { s1: 'f1', s2: 'f2' });
    const reverse = await operations.collection('list', { s1: 'r1', s2: 'r2' });
    const lists = { input_forward: toHdcaInput(forward), input_reverse: toHdcaInput(reverse) };
    expect(await operations.runAndRead('__ZIP_COLLECTION__', lists)).toEqual({ output: PAIRS });
    const pairs = await operations.collection('list:paired', PAIRS);
    expect(await operations.runAndRead('__UNZIP_COLLECTION__', { input: toHdcaInput(pairs) })).toEqual({
      forward: { s1: 'f1', s2: 'f2' },
      reverse: { s1: 'r1', s2: 'r2' },
    });
  });

  it('flatten, merge and sort produce the requested elements in order', async () => {
    const operations = await CollectionOpFixture.open();
    const pairs = await operations.collection('list:paired', PAIRS);
    const flat = { s1_forward: 'f1', s1_reverse: 'r1', s2_forward: 'f2', s2_reverse: 'r2' };
    expect(await operations.runAndRead('__FLATTEN__', { input: toHdcaInput(pairs) })).toEqual({ output: flat });
    const [first, second] = [
      await operations.collection('list', { a: '1', b: '2' }),
      await operations.collection('list', { b: '3', c: '4' }),
    ];
    const merged = async (rule?: string) => {
      const inputs = { 'inputs_0|input': toHdcaInput(first), 'inputs_1|input': toHdcaInput(second) };
      const advanced: JsonObject = rule ? { 'advanced|conflict|duplicate_options': rule } : {};
      return (await operations.runAndRead('__MERGE_COLLECTION__', { ...inputs, ...advanced })).output;
    };
    expect(await merged()).toEqual({ a: '1', b: '2', c: '4' });
    expect(await merged('keep_last')).toEqual({ a: '1', b: '3', c: '4' });
    expect(await merged('suffix_conflict')).toEqual({ a: '1', b_1: '2', b_2: '3', c: '4' });
    expect(await merged('suffix_conflict_rest')).toEqual({ a: '1', b: '2', b_2: '3', c: '4' });
    expect(await merged('suffix_every')).toEqual({ a_1: '1', b_1: '2', b_2: '3', c_2: '4' });
    await expect(merged('fail')).rejects.toThrow(/"b" occurs in more than one/);
    const list = await operations.collection('list', { x10: '10', x9: '9' });
    const sorted = async (inputs: object) =>
      Object.keys(
        (await operations.runAndRead('__SORTLIST__', { input: toHdcaInput(list), ...inputs })).output as object,
      );
    expect(await sorted({ 'sort_type|sort_type': 'alpha' })).toEqual(['x10', 'x9']);
    expect(await sorted({ 'sort_type|sort_type': 'numeric' })).toEqual(['x9', 'x10']);
    const order = toHdaInput(await operations.dataset('x9\nx10\n'));
    expect(await sorted({ 'sort_type|sort_type': 'file', 'sort_type|sort_file': order })).toEqual(['x9', 'x10']);
  });

  it('relabel, filter and tag read their instructions from a file', async () => {
    const operations = await CollectionOpFixture.open();
    const input = toHdcaInput(await operations.collection('list', { a: '1', b: '2' }));
    const table = toHdaInput(await operations.dataset('b\tbeta\n', { extension: 'tabular' }));
    const names = { 'how|how_select': 'tabular', 'how|labels': table };
    expect(await operations.runAndRead('__RELABEL_FROM_FILE__', { input, ...names })).toEqual({
      output: { a: '1', beta: '2' },
    });
    await expect(
      operations.runAndRead('__RELABEL_FROM_FILE__', { input, ...names, 'how|strict': true }),
    ).rejects.toThrow(/lines in the file \(1\) differs from the number of elements \(2\)/);
    const twice = { 'how|how_select': 'txt', 'how|labels': toHdaInput(await operations.dataset('x\nx\n')) };
    await expect(operations.runAndRead('__RELABEL_FROM_FILE__', { input, ...twice })).rejects.toThrow(
      /two elements .* "x"/,
    );
    const named = {
      'how|how_filter': 'remove_if_absent',
      'how|filter_source': toHdaInput(await operations.dataset('b\nz\n')),
    };
    expect(await operations.runAndRead('__FILTER_FROM_FILE__', { input, ...named })).toEqual({
      output_filtered: { b: '2' },
      output_discarded: { a: '1' },
    });
    const tags = toHdaInput(await operations.dataset('a\t#one\tgroup:x\n', { extension: 'tabular' }));
    const [job] = await operations.run('__TAG_FROM_FILE__', { input, tags, how: 'add' });
    const view = await operations.fixture.view();
    const [first] = view.get('collection', job?.collections?.output ?? '')?.elements ?? [];
    expect(view.get('dataset', first?.id ?? '')?.tags).toEqual(['name:one', 'group:x']);
  });

  it('filters drop failed and empty datasets, including empty compressed files', async () => {
    const operations = await CollectionOpFixture.open();
    const content = {
      state: 'error',
      extension: 'txt',
      files: [],
      size: 0,
      peek: '',
      blurb: '',
      info: '',
      metadata: {},
    };
    const failed = await operations.dataset('no', { content });
    const { blob, size } = await operations.fixture.blobs.put(
      (async function* () {
        yield gzipSync('');
      })(),
    );
    const compressed = { ...content, state: 'ok', size, files: [{ role: 'primary', path: '', blob, size }] };
    const nothing = await operations.dataset('x', { extension: 'fastqsanger.gz', content: compressed });
    const input = toHdcaInput(await operations.collection('list', { good: 'yes', failed, nothing }));
    expect(await operations.runAndRead('__FILTER_FAILED_DATASETS__', { input })).toEqual({
      output: { good: 'yes', nothing: '(20 bytes of txt)' },
    });
    expect(await operations.runAndRead('__FILTER_EMPTY_DATASETS__', { input })).toEqual({ output: { good: 'yes' } });
  });

  it('Apply Rules restructures a collection', async () => {
    const operations = await CollectionOpFixture.open();
    const input = toHdcaInput(await operations.collection('list', { s1_1: 'f1', s1_2: 'r1', s2_1: 'f2', s2_2: 'r2' }));
    const rules: JsonObject = {
      rules: [
        { type: 'add_column_metadata', value: 'identifier0' },
        { type: 'add_column_regex', target_column: 0, expression: '(.*)_([12])', group_count: 2 },
      ],
      mapping: [
        { type: 'list_identifiers', columns: [1] },
        { type: 'paired_identifier', columns: [2] },
      ],
    };
    const [job] = await operations.run('__APPLY_RULES__', { input, rules });
    const view = await operations.fixture.view();
    const output = job?.collections?.output ?? '';
    expect(view.get('collection', output)?.collectionType).toBe('list:paired');
    expect(readCollectionContents(view, output)).toEqual(PAIRS);
    await expect(operations.run('__APPLY_RULES__', { input, rules: { ...rules, mapping: [] } })).rejects.toThrow(
      /do not define a column/,
    );
  });

  it('an operation that needs input content waits until the inputs are ready', async () => {
    const operations = await CollectionOpFixture.open();
    const { fixture } = operations;
    const job = nextId();
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      {
        type: 'job.submitted',
        payload: {
          id: job,
          tool: 'x',
          toolVersion: '1',
          history: JOB_HISTORY_ID,
          params: {},
          inputs: {},
          outputs: {},
          createdAt: 1,
        },
      },
    ]);
    const coming = await operations.dataset('later', { job, output: 'out' });
    const list = await operations.collection('list', { coming, ready: 'now' });
    // Flatten needs only the collection's structure, so its output exists before the content does.
    expect(await operations.runAndRead('__FLATTEN__', { input: toHdcaInput(list) })).toEqual({
      output: { coming: '(nothing)', ready: 'now' },
    });
    const [waiting] = await operations.run('__FILTER_EMPTY_DATASETS__', { input: toHdcaInput(list) });
    expect(fixture.jobs.local(waiting?.job ?? '')).toMatchObject({ state: 'waiting' });
    const content = {
      state: 'empty',
      extension: 'txt',
      files: [],
      size: 0,
      peek: '',
      blurb: '',
      info: '',
      metadata: {},
    };
    const ending = { epoch: 1, attempt: 1, executor: 'node-a', exitCode: 0, endedAt: 2, startedAt: 1 };
    const logs = { commandLine: '', stdout: '', stderr: '' };
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'job.outcome', payload: { id: job, state: 'ok', outputs: { out: content }, ...ending, ...logs } },
    ]);
    await fixture.ended(waiting?.job ?? '');
    const view = await fixture.view();
    expect(readCollectionContents(view, waiting?.collections?.output ?? '')).toEqual({ ready: 'now' });
  });
});
