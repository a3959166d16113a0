/** Tests what Galaxy 26.1 needs of a workflow's file. The expected values were read from it. */
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import type { ToolParameter } from '../../../../node/toolbox/tool.js';
import { renumberFramedFirstComment } from '../../../../node/workflows/comments.js';
import { flattenWorkflowSteps } from '../../../../node/workflows/definition.js';
import { prepareWorkflowForExport, type WorkflowExportDeps } from '../../../../node/workflows/editing/exported.js';
import { buildExportedToolState } from '../../../../node/workflows/editing/exported-state.js';
import { toFormat2, toFormat2Yaml } from '../../../../node/workflows/format2-write.js';
import { parseGaWorkflow } from '../../../../node/workflows/ga.js';
import { orderAsGalaxy, orderSubworkflowsAsGalaxy } from '../../../../node/workflows/galaxy-order.js';
import { readUploadedWorkflow, readWorkflow } from '../../../../node/workflows/read.js';

const VERSION_4 = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;
const uuid = (version: number, last = 0) => `7d444840-9dc0-${version}1d1-b245-5ffdce74fad${last}`;
const format2 = (fields: object) => ({ class: 'GalaxyWorkflow', inputs: { text: 'data' }, ...fields });
const join = (source: string, more = {}) => ({ tool_id: 'cat1', in: { input1: source }, ...more });
const at = (left: number, top: number) => ({ position: { left, top } });

describe('UUIDs', () => {
  it('gives version 4 to a workflow, its steps, outputs and subworkflows', () => {
    const run = format2({ steps: { join: join('text') }, outputs: { all: 'join/out_file1' } });
    const workflow = readWorkflow(format2({ steps: { inner: { run, in: { text: 'text' } } } }));
    const steps = flattenWorkflowSteps(workflow);
    const parts = [workflow, ...steps, ...steps.flatMap((step) => [...step.outputs, step.subworkflow ?? []].flat())];
    expect(parts.map((one) => one.uuid)).toEqual(Array(7).fill(expect.stringMatching(VERSION_4)));
  });

  it('opens a stored workflow with any UUIDs, even two that differ only in their version', () => {
    const steps = [uuid(8), uuid(4), uuid(1, 1), 'any text'].map((one) => ({ type: 'data_input', uuid: one }));
    const read = parseGaWorkflow({ uuid: uuid(8, 2), steps });
    const other = expect.stringMatching(VERSION_4);
    expect([read, ...read.steps].map((one) => one.uuid)).toEqual([uuid(4, 2), uuid(4), other, uuid(4, 1), other]);
    expect(new Set(read.steps.map((one) => one.uuid)).size).toBe(4);
  });

  it('rejects an uploaded step whose UUID is neither of version 4 nor from an earlier release', () => {
    const upload = (one: string) => () => readUploadedWorkflow({ steps: [{ type: 'data_input', uuid: one }] });
    for (const one of [uuid(1), 'any text']) expect(upload(one)).toThrow(/instead of a UUID of version 4/);
    expect(upload(uuid(8))().steps[0]?.uuid).toBe(uuid(4));
  });
});

describe('comments', () => {
  const box = { position: [0, 0], size: [300, 200], color: 'blue' };
  const written = [
    { type: 'frame', ...box, title: 'Box', contains_steps: ['join'], contains_comments: [1] },
    { type: 'text', ...box, text: 'Mind', text_size: 2, bold: true },
    { type: 'markdown', ...box, text: '# Title' },
    { type: 'freehand', ...box, thickness: 5, line: [[0, 1.5]] },
  ];
  const native = [
    { id: 0, type: 'frame', ...box, data: { title: 'Box' }, child_steps: [1], child_comments: [1] },
    { id: 1, type: 'text', ...box, data: { text: 'Mind', size: 2, bold: true } },
    { id: 2, type: 'markdown', ...box, data: { text: '# Title' } },
    { id: 3, type: 'freehand', ...box, data: { thickness: 5, line: [[0, 1.5]] } },
  ];
  const read = (comments: unknown) => readWorkflow(format2({ steps: { join: join('text') }, comments }));

  it('translates a list both ways', () => {
    expect(read(written).comments).toEqual(native);
    expect(toFormat2(read(written)).comments).toEqual(written);
  });

  it('reads a mapping, whose keys are labels', () => {
    const [frame, note] = written;
    expect(read({ box: { ...frame, contains_comments: ['note'] }, note }).comments).toEqual(native.slice(0, 2));
  });

  it('reads the forms that 0.6.0 stored and exported', () => {
    const steps = [{ type: 'data_input' }, { tool_id: 'cat1', label: 'join' }];
    expect(parseGaWorkflow({ steps, comments: [...written, 'damaged'] }).comments).toEqual([...native, 'damaged']);
    expect(read(native).comments).toEqual(native);
  });

  it.each([
    [[{ type: 'frame', contains_steps: ['gone'] }], /comment 1, contains_steps names "gone"/],
    [[{ type: 'arrow' }], /comment 1, .*type/],
    ['text', /a list or a mapping/],
  ])('rejects %j', (comments, message) => {
    expect(() => read(comments)).toThrow(message);
  });

  it('gives the number 0 to no comment in a frame, because Galaxy would take it out', () => {
    const framed = read([written[1], { ...written[0], contains_comments: [0] }]);
    expect(toFormat2(framed).comments).toEqual(written.slice(0, 2));
    expect(renumberFramedFirstComment(framed.comments)).toMatchObject([{ id: 1 }, { id: 2, child_comments: [1] }]);
  });
});

describe('Format 2', () => {
  it('quotes the texts that YAML 1.1 would read as something else', () => {
    const words = ['no', 'on', '1_000', '12:30', '2024-01-02'];
    const text = toFormat2Yaml(readWorkflow(format2({ steps: { join: join('text', { state: { words } }) } })));
    expect(parse(text, { version: '1.1' }).steps.join.tool_state.words).toEqual(words);
  });

  it("writes a number's range as min and max", () => {
    const workflow = readWorkflow(format2({ inputs: { count: { type: 'int', min: 1, max: 5 } } }));
    expect(toFormat2(workflow).inputs).toMatchObject({ count: { min: 1, max: 5 } });
  });

  it('writes very small and large numbers so that they are read as numbers', () => {
    const state = { limits: [1e-10, -2e21, 1.5e-8, 0.5, 3, '1.0e-7'] };
    const text = toFormat2Yaml(readWorkflow(format2({ steps: { join: join('text', { state }) } })));
    expect(text).toContain('- 1.0e-10\n');
    expect(readWorkflow(text).steps[1]?.state).toMatchObject(state);
  });

  it('keeps the texts that Galaxy writes without quotes', () => {
    const yaml =
      'class: GalaxyWorkflow\ninputs: {p: {type: float, default: 1e-5}}\nsteps: [{tool_id: a, state: {x: [1e3, 09, 1.5]}}]';
    expect(readWorkflow(yaml).steps).toMatchObject([
      { state: { default: 1e-5 } },
      { state: { x: ['1e3', '09', 1.5] } },
    ]);
  });

  it("reads labels that are numbers, and an output's label with a separator", () => {
    const run = format2({ steps: { join: join('text') }, outputs: { 'a/b#c': 'join/out_file1' } });
    const steps = { 7: { run, in: { text: '105' } }, last: join('7/a/b#c') };
    expect(readWorkflow(format2({ inputs: [{ id: '105' }], steps })).steps).toMatchObject([
      { label: '105' },
      { label: '7' },
      { connections: [{ from: { step: 1, output: 'a/b#c' } }] },
    ]);
  });

  it('names a step by its label, even if that is a number', () => {
    const steps = [join('text', { label: '7' }), join('7/out_file1', { label: 'last' })];
    expect(toFormat2(readWorkflow(format2({ steps }))).steps).toMatchObject([
      { id: '7', label: '7' },
      { id: 'last', in: { input1: { source: '7/out_file1' } } },
    ]);
  });

  it("finds a subworkflow's unlabelled output by the key that Galaxy gives it", () => {
    const run = format2({ steps: { join: join('text') }, outputs: { _anonymous_output_1: 'join/out_file1' } });
    const file = format2({
      steps: { inner: { run, in: { text: 'text' } } },
      outputs: { all: 'inner/_anonymous_output_1' },
    });
    expect(readWorkflow(file).steps[1]?.outputs).toMatchObject([{ output: '1:out_file1', label: 'all' }]);
  });
});

describe("Galaxy's order of steps", () => {
  const inner = format2({
    inputs: { text: { type: 'data', ...at(500, 500) } },
    steps: {
      far: join('text', at(900, 900)),
      after: join('far/out_file1', at(0, 0)),
      near: join('text', at(300, 300)),
      tied: join('text', at(300, 300)),
    },
    outputs: { _anonymous_output_1: 'far/out_file1' },
  });
  const listLabels = (workflow?: { steps: { label: unknown }[] }) => workflow?.steps.map(({ label }) => label);

  it('goes by the distance from the corner, as far as the connections allow', () => {
    expect(listLabels(orderAsGalaxy(readWorkflow(inner)).definition)).toEqual(['text', 'near', 'tied', 'far', 'after']);
  });

  it('applies to the download of a subworkflow whose output is named by a number', () => {
    const steps = { inner: { run: inner, in: { text: 'text' } }, last: join('inner/1:out_file1') };
    const [, step, last] = orderSubworkflowsAsGalaxy(readWorkflow(format2({ steps }))).steps;
    expect(listLabels(step?.subworkflow)).toEqual(['text', 'near', 'tied', 'far', 'after']);
    expect(last?.connections[0]?.from.output).toBe('3:out_file1');
  });
});

it("marks the connections and the chosen cases in a tool's exported state", () => {
  const parameter = (name: string, type: ToolParameter['type'], more: Partial<ToolParameter> = {}): ToolParameter => ({
    ...{ name, type, label: '', help: '', optional: false, attributes: {}, validators: [] },
    ...more,
  });
  const cases = [
    { value: 'false', inputs: [] },
    { value: 'true', inputs: [parameter('word', 'text')] },
  ];
  const inputs = [
    parameter('more', 'repeat', { inputs: [parameter('other', 'data')] }),
    parameter('ending', 'conditional', { test: parameter('has', 'boolean'), cases }),
    parameter('options', 'section', { inputs: [parameter('count', 'integer')] }),
  ];
  const state = {
    ending: { has: true, __current_case__: 0 },
    'options|count': 3,
    'no|parameter': 1,
    when: { __class__: 'ConnectedValue' },
  };
  const connections = ['more_0|other', 'ending|word', 'when'].map((input) => ({
    input,
    from: { step: 0, output: 'output' },
  }));
  expect(buildExportedToolState(inputs, { state, connections }, new Set())).toEqual({
    more: [{ __index__: 0, other: { __class__: 'ConnectedValue' } }],
    ending: { has: true, __current_case__: 1, word: { __class__: 'ConnectedValue' } },
    options: { count: 3 },
    'no|parameter': 1,
  });
});

it('exports the value that a step uses when a run omits the optional parameter that is connected to it', () => {
  const inputs = ['lines', 'width', 'depth'].map((name) => ({ name, type: 'integer' }));
  const tool = { id: 'head', version: '1', name: 'Head', inputs, outputs: [] };
  const deps = { toolbox: { tool: () => tool }, ownTool: () => undefined, representationOf: () => undefined };
  const workflow = readWorkflow(
    format2({
      inputs: { maybe: { type: 'int', optional: true }, always: 'int' },
      steps: [
        { tool_id: 'head', state: { lines: 5, width: 6 }, in: { lines: 'maybe', width: 'always', depth: 'maybe' } },
      ],
    }),
  );
  const connected = { __class__: 'ConnectedValue' };
  const { steps } = prepareWorkflowForExport(workflow, deps as unknown as WorkflowExportDeps);
  expect(steps[2]?.state).toEqual({ lines: 5, width: connected, depth: connected });
});

it("connects a subworkflow's unlabelled data input by the key that Galaxy makes its label", () => {
  const file = { class: 'File', location: 'base64://YQo=' };
  const from = { id: 0, output_name: 'output' };
  const parameter = { type: 'parameter_input', tool_state: { parameter_type: 'text' } };
  const workflow = readWorkflow({
    steps: [
      { type: 'data_input', label: 'reads' },
      {
        type: 'subworkflow',
        subworkflow: { steps: [{ type: 'data_input' }, { type: 'data_collection_input' }, parameter] },
        input_connections: { '0:Input dataset': from, '2:Input parameter': from },
        in: { '1:Input dataset collection': { default: file } },
      },
    ],
  });
  expect(parse(toFormat2Yaml(workflow)).steps._unlabeled_step_1.in).toEqual({
    _unlabeled_input_0: { source: 'reads' },
    _unlabeled_input_1: { default: file },
    '2:Input parameter': { source: 'reads' },
  });
  const { connections, rest } = readWorkflow(toFormat2Yaml(workflow)).steps[1] ?? {};
  expect([connections, rest?.in]).toEqual([workflow.steps[1]?.connections, workflow.steps[1]?.rest.in]);
});

it('keeps a connection beside a default that names the same unlabelled input in another way', () => {
  const file = { class: 'File', location: 'base64://YQo=' };
  const subworkflow = { steps: [{ type: 'data_input' }] };
  const input_connections = { '0:Input dataset': { id: 0, output_name: 'output' } };
  const step = { type: 'subworkflow', subworkflow, input_connections, in: { 0: { default: file } } };
  const written = parse(toFormat2Yaml(readWorkflow({ steps: [{ type: 'data_input', label: 'reads' }, step] })));
  expect(written.steps._unlabeled_step_1.in).toEqual({ _unlabeled_input_0: { source: 'reads', default: file } });
});

it('keeps the name of an unlabelled input that the condition of its step reads', () => {
  const run = format2({ inputs: { _unlabeled_input_0: 'data' }, steps: {} });
  const step = { run, in: { _unlabeled_input_0: 'reads' }, when: '$(inputs._unlabeled_input_0 != null)' };
  const workflow = readWorkflow(format2({ inputs: { reads: 'data' }, steps: [step] }));
  for (const { steps } of [workflow, readWorkflow(toFormat2Yaml(workflow))])
    expect(steps[1]?.connections).toMatchObject([{ input: '_unlabeled_input_0', inner: 0 }]);
});
