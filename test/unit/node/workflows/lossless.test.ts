/** Tests that reading and writing a workflow either preserves everything that affects a run or rejects the file. */
import { describe, expect, it } from 'vitest';
import type { WorkflowDefinition } from '../../../../node/workflows/definition.js';
import { toFormat2Yaml } from '../../../../node/workflows/format2-write.js';
import { serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { readWorkflow } from '../../../../node/workflows/read.js';

const FILE = { class: 'File', location: 'base64://YQo=' };
const format2 = (fields: object) => ({ class: 'GalaxyWorkflow', ...fields });

describe.each<[string, (given: unknown) => WorkflowDefinition]>([
  ['as read', (given) => readWorkflow(given)],
  ['after a .ga export', (given) => readWorkflow(serializeGaWorkflow(readWorkflow(given)))],
  ['after a Format 2 export', (given) => readWorkflow(toFormat2Yaml(readWorkflow(given)))],
])('%s', (_, read) => {
  it('keeps lists, ranges and default files of inputs', () => {
    const inputs = {
      words: { type: ['string'], annotation: 'Several' },
      count: { type: 'int', min: 1 },
      reads: { default: FILE },
    };
    const definition = read(format2({ inputs, steps: {}, report: { title: 'Results' } }));
    expect(definition.steps).toMatchObject([
      { annotation: 'Several', state: { parameter_type: 'text', multiple: true } },
      { state: { validators: [{ type: 'in_range', min: 1, max: null }] } },
      { state: { default: FILE } },
    ]);
    expect(serializeGaWorkflow(definition)).toMatchObject({
      report: { title: 'Results' },
      steps: { 2: { in: { input: { default: FILE } } } },
    });
  });

  it('keeps legacy syntax, step defaults and ordering connections', () => {
    const steps = [
      { type: 'input_collection', label: 'pairs', collection_type: 'paired' },
      {
        tool_id: 'a',
        label: '7',
        state: { i: { $link: 0 }, how: { lines: 1 } },
        in: { 'how|lines': { default: 4 } },
        outputs: { o: { hide: true } },
      },
      { tool_id: 'b', in: { $step: '7' }, tool_state: '{"x": "y"}', runtime_inputs: ['z'] },
    ];
    const none = '__NO_INPUT_OUTPUT_NAME__';
    expect(read(format2({ steps })).steps).toMatchObject([
      { type: 'data_collection_input', state: { collection_type: 'paired' } },
      {
        label: '7',
        state: { how: { lines: 4 } },
        connections: [{ from: { step: 0 } }],
        actions: [{ type: 'HideDatasetAction' }],
      },
      {
        label: undefined,
        state: { x: 'y', z: { __class__: 'RuntimeValue' } },
        connections: [{ input: none, from: { step: 1, output: none } }],
      },
    ]);
  });

  it('keeps two actions of one type', () => {
    const tag = (tags: string) => ({ action_type: 'TagDatasetAction', output_name: 'o', action_arguments: { tags } });
    const hide = { action_type: 'HideDatasetAction', output_name: 'o', action_arguments: true };
    const [step] = read({ steps: [{ tool_id: 'a', post_job_actions: [tag('x'), tag('y'), hide] }] }).steps;
    expect(step?.actions.map((action) => action.arguments)).toEqual([{ tags: 'x' }, { tags: 'y' }, {}]);
  });

  it('connects the same inputs and outputs of a subworkflow whose steps are reordered', () => {
    const from = (id: number, output_name = 'output') => ({ id, output_name });
    const inner = {
      steps: [
        { tool_id: 'a', input_connections: { i: from(2) }, workflow_outputs: ['o'] },
        { type: 'data_input', annotation: 'control' },
        { type: 'data_input', annotation: 'sample' },
      ],
    };
    const input_connections = {
      '1:Input dataset': from(0),
      '2:Input dataset': { ...from(0), input_subworkflow_step_id: 2 },
    };
    const { steps } = read({
      subworkflows: { inner },
      steps: [
        { type: 'data_input' },
        { type: 'subworkflow', content_id: '#inner', input_connections },
        { tool_id: 'b', input_connections: { i: from(1, '0:o') } },
      ],
    });
    const within = steps[1]?.subworkflow?.steps ?? [];
    expect(steps[1]?.connections.map((one) => within[one.inner ?? -1]?.annotation)).toEqual(['control', 'sample']);
    expect(steps[2]?.connections[0]?.from.output).toBe(`${within.findIndex(({ tool }) => tool)}:o`);
  });
});

const loop = { steps: [{ type: 'subworkflow', content_id: '#loop' }] };

it.each([
  [{ class: 'GALAXYWORKFLOW', steps: {} }, /must be exactly "GalaxyWorkflow"/],
  [{ steps: { a: { tool_id: 'a', in: { i: 'reads' } } } }, /class is missing/],
  [format2({ inputs: { a: 'dataset' } }), /unknown type "dataset"/],
  [format2({ steps: [{ tool_id: 'a', out: { o: { renamed: 'x' } } }] }), /unknown action "renamed"/],
  [format2({ steps: [{ tool_id: 'a', in: { i: { valueFrom: 'x' } } }] }), /"valueFrom"/],
  [format2({ steps: [{ run: { class: 'CommandLineTool' } }] }), /unknown class/],
  [{ steps: [{ tool_id: 'a', tool_state: '{"x": ' }] }, /not a JSON object/],
  [{ ...loop, subworkflows: { loop } }, /nested more than 20 subworkflows deep/],
])('rejects %j', (given, message) => {
  expect(() => readWorkflow(given)).toThrow(message);
});
