/**
 * Tests Galaxy's .ga workflow format: reading old and current files, lossless writing, and errors that name the step.
 */
import { expect, it } from 'vitest';
import { WORKFLOW_STEPS_MAX } from '../../../../node/workflows/check.js';
import { parseGaWorkflow, serializeGaWorkflow } from '../../../../node/workflows/ga.js';

const CONNECTED = { __class__: 'ConnectedValue' };

const input = (id: number, overrides: object = {}) => ({ id, type: 'data_input', label: `reads ${id}`, ...overrides });
const tool = (id: number, from: number | undefined, overrides: object = {}) => ({
  id,
  type: 'tool',
  tool_id: 'cat1',
  tool_version: '1.0.0',
  label: `cat ${id}`,
  tool_state: { input1: CONNECTED },
  input_connections:
    from === undefined ? {} : { input1: { id: from, output_name: from === 0 ? 'output' : 'out_file1' } },
  ...overrides,
});
const workflow = (...steps: object[]) => ({ name: 'W', steps: Object.fromEntries(steps.entries()) });

const CURRENT_FORMAT = {
  a_galaxy_workflow: 'true',
  annotation: 'Joins two files',
  comments: [{ id: 0, type: 'frame', child_steps: [2], position: [0, 0], size: [10, 10], data: { title: 'All' } }],
  creator: [{ class: 'Person', name: 'A' }],
  'format-version': '0.1',
  license: 'MIT',
  name: 'Join',
  report: { markdown: '# Report' },
  steps: {
    '0': {
      annotation: '',
      content_id: null,
      errors: null,
      id: 0,
      input_connections: {},
      inputs: [{ description: '', name: 'One' }],
      label: 'One',
      name: 'Input dataset',
      outputs: [],
      position: { left: 0, top: 1.5 },
      tool_id: null,
      tool_state: '{"optional":false,"tag":null}',
      tool_version: null,
      type: 'data_input',
      uuid: '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0001',
      when: null,
      workflow_outputs: [],
    },
    '1': {
      annotation: 'both',
      content_id: 'toolshed.g2.bx.psu.edu/repos/owner/cat/cat1/1.0+galaxy1',
      errors: null,
      id: 1,
      input_connections: {
        'queries_0|input2': [
          { id: 0, output_name: 'output' },
          { id: 0, output_name: 'output' },
        ],
        when: { id: 0, output_name: 'output' },
      },
      inputs: [],
      label: null,
      name: 'Concatenate',
      outputs: [{ name: 'out_file1', type: 'input' }],
      position: { left: 10, top: 1 },
      post_job_actions: {
        RenameDatasetActionout_file1: {
          action_type: 'RenameDatasetAction',
          output_name: 'out_file1',
          action_arguments: { newname: '#{input1}' },
        },
      },
      tool_id: 'toolshed.g2.bx.psu.edu/repos/owner/cat/cat1/1.0+galaxy1',
      tool_shed_repository: {
        name: 'cat',
        owner: 'owner',
        changeset_revision: 'ab',
        tool_shed: 'toolshed.g2.bx.psu.edu',
      },
      tool_state: JSON.stringify({ text: '{"a": 1}', number: '1.0', queries: [{ __index__: 0, input2: CONNECTED }] }),
      tool_version: '1.0+galaxy1',
      type: 'tool',
      uuid: '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0002',
      when: '$(inputs.when)',
      workflow_outputs: [{ label: 'joined', output_name: 'out_file1', uuid: '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0003' }],
    },
  },
  tags: ['name:join'],
  uuid: '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0000',
  version: 3,
};

it('round-trips a current file, including as a subworkflow', () => {
  expect(serializeGaWorkflow(parseGaWorkflow(CURRENT_FORMAT))).toEqual(CURRENT_FORMAT);
  const outer = parseGaWorkflow({
    name: 'Outer',
    steps: [
      input(0),
      {
        id: 1,
        type: 'subworkflow',
        subworkflow: CURRENT_FORMAT,
        input_connections: { One: { id: 0, output_name: 'output' } },
      },
      tool(2, undefined, { input_connections: { input1: { id: 1, output_name: 'joined' } } }),
    ],
  });
  expect(outer.steps[1]?.connections).toEqual([{ input: 'One', from: { step: 0, output: 'output' }, inner: 0 }]);
  const written = serializeGaWorkflow(outer);
  expect(written).toMatchObject({ steps: { '1': { subworkflow: CURRENT_FORMAT } } });
  expect(serializeGaWorkflow(parseGaWorkflow(written))).toEqual(written);
});

it('reads legacy files: doubly encoded state, input names in the state, outputs as strings, no UUIDs', () => {
  const state = {
    __page__: 0,
    input1: JSON.stringify(CONNECTED),
    size: '"5"',
    count: '7',
    scale: '1.0',
    choice: JSON.stringify({ __current_case__: 1, kind: { __class__: 'UnvalidatedValue', value: 'b' } }),
    nothing: 'null',
  };
  const { steps, ...old } = parseGaWorkflow({
    name: 'Old',
    steps: {
      '0': { id: 0, type: 'data_input', tool_state: '{"name": "My reads"}', input_connections: {} },
      '1': tool(1, 0, { label: null, tool_state: JSON.stringify(state), workflow_outputs: ['out_file1'] }),
    },
  });
  expect(steps.map(({ label }) => label)).toEqual(['My reads', undefined]);
  expect(steps[1]?.state).toEqual({
    __page__: 0,
    input1: CONNECTED,
    size: '5',
    count: 7,
    scale: '1.0',
    choice: { __current_case__: 1, kind: 'b' },
    nothing: null,
  });
  expect(steps[1]?.outputs).toMatchObject([{ output: 'out_file1', label: undefined }]);
  const uuids = [old.uuid, ...steps.map(({ uuid }) => uuid)];
  expect(new Set(uuids).size).toBe(3);
  for (const uuid of uuids) expect(uuid).toMatch(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
});

it('sorts steps topologically, and renumbers connections and frames to match', () => {
  const { steps, comments } = parseGaWorkflow({
    ...workflow(
      tool(7, undefined, { input_connections: { input1: { id: 3, output_name: 'output' } } }),
      input(3),
      tool(4, 7),
    ),
    comments: [{ type: 'frame', child_steps: [7, 3] }],
  });
  expect(steps.map(({ label }) => label)).toEqual(['reads 3', 'cat 7', 'cat 4']);
  expect(steps.map(({ connections }) => connections.map(({ from }) => from.step))).toEqual([[], [0], [1]]);
  expect(comments).toEqual([{ type: 'frame', child_steps: [1, 0] }]);
});

it.each<[string, unknown, RegExp]>([
  [
    'a cycle',
    workflow(input(0), tool(1, 2), tool(2, 1)),
    /step [23] \("cat [12]"\) has its input "input1" connected to .* a cycle/,
  ],
  ['a step connected to itself', workflow(tool(1, 1)), /step 1 \("cat 1"\) .* a cycle/],
  [
    'a connection to a missing step',
    workflow(tool(0, 5)),
    /step 1 \("cat 0"\) has its input "input1" connected to step 6, which does not exist/,
  ],
  [
    'a connection to a missing output',
    workflow(input(0), tool(1, undefined, { input_connections: { input1: { id: 0, output_name: 'none' } } })),
    /step 2 \("cat 1"\) has its input "input1" connected to the output "none" of step 1 \("reads 0"\)/,
  ],
  [
    'duplicate labels',
    workflow(input(0, { label: 'a' }), input(1, { label: 'a' })),
    /step 2 \("a"\) has the same label/,
  ],
  [
    'duplicate UUIDs',
    workflow(input(0, { uuid: 'u' }), input(1, { uuid: 'u' })),
    /step 2 \("reads 1"\) has the same UUID/,
  ],
  ['an unknown type', workflow(input(0, { type: 'oracle' })), /step 1 \("reads 0"\) has the unknown type "oracle"/],
  ['no tool', workflow(tool(0, undefined, { tool_id: null })), /step 1 \("cat 0"\) does not specify a tool/],
  ['a string for a step', workflow('cat' as unknown as object), /step 1 is malformed/],
  ['an empty object', {}, /not a valid workflow: "steps"/],
  ['a string', 'workflow', /not a valid workflow/],
  [
    '10,000 steps',
    workflow(...Array.from({ length: 10_000 }, (_, id) => input(id))),
    /\("reads 3000"\) exceeds the limit of 3000 steps/,
  ],
])('rejects %s', (_, given, message) => {
  expect(() => parseGaWorkflow(given)).toThrow(message);
});

it('accepts a chain with the maximum number of steps, and rejects 100 nested subworkflows', () => {
  const row = workflow(input(0), ...Array.from({ length: WORKFLOW_STEPS_MAX - 1 }, (_, n) => tool(n + 1, n)));
  expect(
    parseGaWorkflow({ ...row, steps: Object.values(row.steps).reverse() }).steps[WORKFLOW_STEPS_MAX - 1]?.label,
  ).toBe(`cat ${WORKFLOW_STEPS_MAX - 1}`);
  let nested: object = workflow(input(0));
  for (let depth = 0; depth < 100; depth += 1) {
    nested = workflow({ id: 0, type: 'subworkflow', label: `level ${depth}`, subworkflow: nested });
  }
  expect(() => parseGaWorkflow(nested)).toThrow(/step 1 \("level 79"\) is nested more than 20 subworkflows deep/);
});
