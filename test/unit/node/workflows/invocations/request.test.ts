import { expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import type { PostJobAction } from '../../../../../node/workflows/definition.js';
import { applyPostJobActions } from '../../../../../node/workflows/invocations/actions.js';
import { expandInvocationRequest } from '../../../../../node/workflows/invocations/request.js';
import { putToolStateValue } from '../../../../../node/workflows/invocations/step-state.js';
import { buildRunFormInput } from '../../../../../node/workflows/run-form.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';

const parameter = (state: JsonObject) => buildWorkflowStep('parameter_input', { label: 'n', uuid: 'u-1', state });
const plain = buildTestWorkflow(
  buildWorkflowStep('data_input', { label: 'reads', uuid: 'u-0' }),
  buildToolStep('cut', {}, { uuid: 'u-2' }),
);

it('reads parameters of steps in every form that clients have sent', () => {
  const forms: JsonObject[] = [
    { cut: { param: 'lines', value: 3 } },
    { cut: { lines: 2 }, 1: { lines: 3 } },
    { 1: { lines: 2 }, 'u-2': { lines: 3 } },
  ];
  for (const parameters of forms) {
    const [run] = expandInvocationRequest(plain, { inputs: { 'u-0': { src: 'hda', id: 'a' } }, parameters });
    expect(run?.parameters).toEqual({ 1: { lines: 3 } });
  }
  const nested = { 1: { cond: { moo: 4, data: { src: 'hda', id: 'b' } } } };
  const [run] = expandInvocationRequest(plain, { inputs: { 0: 'x' }, parameters: nested });
  expect(run?.parameters).toEqual({ 1: { 'cond|moo': 4, 'cond|data': { src: 'hda', id: 'b' } } });
});

it('reports an input or parameter that matches no step', () => {
  const reads = { 0: 'x' };
  const wrong = (request: JsonObject) => () => expandInvocationRequest(plain, request);
  expect(wrong({ inputs: { ...reads, 7: 'y' } })).toThrow(
    'for "7", which is not an input of the workflow; its inputs are "reads"',
  );
  expect(wrong({ inputs: reads, parameters: { cutt: { lines: 3 } } })).toThrow(
    'for "cutt", which is not a step or tool',
  );
});

it('converts a parameter value to its type, and leaves an omitted one to its default', () => {
  const given = (state: JsonObject, value?: string | number | boolean | null) =>
    expandInvocationRequest(
      buildTestWorkflow(parameter(state)),
      value === undefined ? {} : { inputs: { n: value }, inputsBy: 'name' },
    )[0]?.inputs;
  expect(given({ parameter_type: 'integer' }, '5')).toEqual({ 0: 5 });
  expect(given({ parameter_type: 'boolean' }, 'False')).toEqual({ 0: false });
  expect(given({ parameter_type: 'integer', default: 7, optional: true })).toEqual({});
  expect(() => given({ parameter_type: 'integer' }, 'five')).toThrow('the input "n" must be a whole number');
  expect(() => given({ parameter_type: 'text', restrictions: ['a', 'b'] }, 'c')).toThrow('must be one of: a, b');
  expect(() => given({ parameter_type: 'text' })).toThrow('is not optional');
});

it('offers options for a restricted parameter that a request then accepts', () => {
  const places = buildTestWorkflow(
    parameter({ parameter_type: 'text', restrictions: ['chr1:1-100', 'a,b', { value: 'c', label: 'C' }] }),
  );
  const context = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '' };
  const [model] = buildRunFormInput(
    places,
    0,
    { datatypes: createDatatypes(), context, toolbox: { converterFor: () => undefined } },
    [],
  );
  const offered = model?.options as [label: string, value: string, selected: boolean][];
  expect(offered.map(([label]) => label)).toEqual(['chr1:1-100', 'a,b', 'C']);
  for (const [, value] of offered) {
    expect(expandInvocationRequest(places, { inputs: { 0: value } })[0]?.inputs).toEqual({ 0: value });
  }
});

it('asks for the columns of a sample sheet, and offers the sheets that have them', () => {
  const dose = { name: 'dose', type: 'int' as const, optional: false };
  const columns = [dose];
  const state = { collection_type: 'sample_sheet', column_definitions: columns };
  const one = { elements: [], collectionType: 'list', hid: 1 };
  const collections = () => [
    { ...one, id: 'plain', name: 'plain' },
    { ...one, id: 'sheet', name: 'sheet', sheetType: 'sample_sheet', sheet: { columns, rows: {} } },
    ...[[{ ...dose, name: 'age' }], [{ ...dose, type: 'string' as const }], [dose, dose], []].map((other) => ({
      ...one,
      id: 'other',
      name: 'other',
      sheetType: 'sample_sheet',
      sheet: { columns: other, rows: {} },
    })),
  ];
  const context = {
    dataset: () => undefined,
    collection: () => undefined,
    choices: () => [],
    collections,
    historyId: '',
  };
  const deps = { datatypes: createDatatypes(), context, toolbox: { converterFor: () => undefined } };
  const [model] = buildRunFormInput(
    buildTestWorkflow(buildWorkflowStep('data_collection_input', { state })),
    0,
    deps,
    [],
  );
  expect(model).toMatchObject({ column_definitions: columns, collection_types: ['sample_sheet'] });
  expect(model?.options).toMatchObject({ hdca: [{ id: 'sheet' }] });
});

it('runs once for each pair of linked values, and for all combinations of the others', () => {
  const two = buildTestWorkflow(
    buildWorkflowStep('data_input', { uuid: 'a' }),
    buildWorkflowStep('data_input', { uuid: 'b' }),
  );
  const batch = (values: string[], more = {}) => ({ batch: true, values, ...more });
  const runs = (inputs: JsonObject) =>
    expandInvocationRequest(two, { inputs }).map((run) => Object.values(run.inputs).join(''));
  expect(runs({ 0: batch(['1', '2']), 1: batch(['x', 'y']) })).toEqual(['1x', '2y']);
  expect(runs({ 0: batch(['1', '2']), 1: batch(['x', 'y'], { product: true }) })).toEqual(['1x', '1y', '2x', '2y']);
  expect(() => runs({ 0: batch(['1', '2']), 1: batch(['x']) })).toThrow('same number of values');
});

it('puts a connected value into the repeat instance that its path names', () => {
  const state: JsonObject = { queries: [{ input2: null }], cond: { inner: 1 } };
  putToolStateValue(state, 'queries_1|input2', 'second');
  putToolStateValue(state, 'cond|inner', 2);
  putToolStateValue(state, 'other_0|input', 3);
  expect(state).toEqual({ queries: [{ input2: null }, { input2: 'second' }], cond: { inner: 2 }, 'other_0|input': 3 });
});

it('applies column, datatype and tag actions only to the named output', () => {
  const output = { label: 'x', extension: 'txt', hidden: false };
  const planned = { tool: 't', toolVersion: '1', history: 'h', state: {}, inputs: {} };
  const submissions = [
    {
      ...planned,
      outputs: [
        { name: 'a', ...output },
        { name: 'b', ...output },
      ],
    },
  ];
  const actions: PostJobAction[] = [
    { type: 'ChangeDatatypeAction', output: 'a', arguments: { newtype: 'bed' } },
    { type: 'ColumnSetAction', output: 'a', arguments: { chromCol: '1', startCol: '' } },
    { type: 'TagDatasetAction', output: 'a', arguments: { tags: '#first, organ=liver,organ=lung' } },
    { type: 'RemoveTagDatasetAction', output: 'a', arguments: { tags: 'organ=lung' } },
  ];
  const names = { replacements: {}, inputName: () => undefined };
  const [result] = applyPostJobActions({ submissions, implicit: [] }, actions, names).submissions;
  expect(result?.outputs).toEqual([
    { name: 'a', ...output, extension: 'bed', metadata: { chromCol: 1 }, tags: ['name:first', 'organ:liver'] },
    { name: 'b', ...output },
  ]);
});
