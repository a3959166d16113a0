/** Tests reading hand-written Format 2 workflows, which refer to steps by name, and writing them back without loss. */
import { expect, it } from 'vitest';
import { toFormat2, toFormat2Yaml } from '../../../../node/workflows/format2-write.js';
import { serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { readWorkflow } from '../../../../node/workflows/read.js';

const TEXT = `
class: GalaxyWorkflow
label: Counted
doc: |
  Counts what two files have.
license: MIT
inputs:
  reads: data
  more: {type: collection, collection_type: list, optional: true}
  lines: {type: int, default: 5}
  word: string?
outputs:
  counts: {outputSource: count/out_file1}
steps:
  joined:
    tool_id: cat1
    tool_version: 1.0.0
    in:
      input1: reads
      queries_0|input2: {source: more}
    out:
      out_file1: {hide: true, rename: all of it, add_tags: [a, b]}
  part:
    tool_id: head
    state:
      input: {$link: joined/out_file1}
      how: {count: {$link: lines}, kind: first}
      list: [{word: {$link: word}}]
  nested:
    in: {inner: part/out_file1}
    when: $(inputs.when)
    run:
      class: GalaxyWorkflow
      inputs: [{id: inner, type: data}]
      outputs: [{id: result, outputSource: '0/out_file1'}]
      steps: [{tool_id: sort1, id: '0', in: {input: inner}}]
  count:
    tool_id: wc_gnu
    in: [{id: input1, source: [nested/result, part#out_file1]}]
    runtime_inputs: [options]
`;

it('resolves step names, links and output actions', () => {
  const { steps, ...about } = readWorkflow(
    TEXT.replace("'0/out_file1'", 'sorted/out_file1').replace("id: '0'", 'id: sorted'),
  );
  expect(about).toMatchObject({
    name: 'Counted',
    annotation: expect.stringContaining('two files'),
    rest: { license: 'MIT' },
  });
  expect(steps.map(({ type, label }) => `${type} ${label}`)).toEqual([
    'data_input reads',
    'data_collection_input more',
    'parameter_input lines',
    'parameter_input word',
    'tool joined',
    'tool part',
    'subworkflow nested',
    'tool count',
  ]);
  expect(steps[2]?.state).toEqual({ parameter_type: 'integer', optional: false, default: 5 });
  expect(steps[3]?.state).toMatchObject({ parameter_type: 'text', optional: true });
  expect(steps[4]?.actions.map(({ type, output }) => `${type} ${output}`)).toEqual([
    'HideDatasetAction out_file1',
    'RenameDatasetAction out_file1',
    'TagDatasetAction out_file1',
  ]);
  expect(steps[5]).toMatchObject({
    state: { how: { count: { __class__: 'ConnectedValue' }, kind: 'first' } },
    connections: [
      { input: 'input', from: { step: 4, output: 'out_file1' } },
      { input: 'how|count', from: { step: 2, output: 'output' } },
      { input: 'list_0|word', from: { step: 3, output: 'output' } },
    ],
  });
  expect(steps[6]).toMatchObject({
    when: '$(inputs.when)',
    connections: [{ input: 'inner', inner: 0, from: { step: 5 } }],
    subworkflow: { steps: [{ label: 'inner' }, { tool: { id: 'sort1' }, outputs: [{ label: 'result' }] }] },
  });
  expect(steps[7]).toMatchObject({
    state: { options: { __class__: 'RuntimeValue' } },
    connections: [{ from: { step: 6, output: 'result' } }, { from: { step: 5, output: 'out_file1' } }],
    outputs: [{ label: 'counts' }],
  });
});

it('round-trips a workflow', () => {
  const text = TEXT.replace("'0/out_file1'", 'sorted/out_file1').replace("id: '0'", 'id: sorted');
  const once = readWorkflow(text);
  const again = readWorkflow(toFormat2Yaml(once));
  const plain = (value: unknown) => JSON.parse(JSON.stringify(value).replace(/"uuid":"[^"]*"/g, '"uuid":""'));
  expect(plain(serializeGaWorkflow(again))).toEqual(plain(serializeGaWorkflow(once)));
  expect(readWorkflow({ yaml_content: toFormat2Yaml(once) })).toEqual(again);
  expect(toFormat2(once)).toMatchObject({
    class: 'GalaxyWorkflow',
    steps: { part: { in: { input: { source: 'joined/out_file1' } } } },
  });
});

it('reads a $graph file in which one workflow runs another', () => {
  const { name, steps } = readWorkflow(`
$graph:
- {id: part, class: GalaxyWorkflow, inputs: {a: data}, outputs: {}, steps: {}}
- {id: main, class: GalaxyWorkflow, label: Whole, inputs: {b: data}, outputs: {}, steps: {s: {run: '#part', in: {a: b}}}}
`);
  expect([name, steps[1]?.subworkflow?.steps[0]?.label]).toEqual(['Whole', 'a']);
});

it.each([
  [
    'class: GalaxyWorkflow\nsteps: {a: {tool_id: x, in: {i: gone/out}}}',
    /step 1 \("a"\) refers to the source "gone\/out"/,
  ],
  ['class: GalaxyWorkflow\nsteps: {a: {run: other}}', /step 1 \("a"\) runs "other", which is not in this file/],
  ['class: [', /neither JSON nor YAML/],
  ['', /it is empty/],
])('rejects %j', (text, message) => {
  expect(() => readWorkflow(text)).toThrow(message);
});

it('leaves the rules of a step as they are', () => {
  const rules = {
    rules: [{ type: 'add_column_metadata', value: 'identifier0' }],
    mapping: [{ type: 'list_identifiers' }],
  };
  const step = { id: 0, type: 'tool', tool_id: '__APPLY_RULES__', tool_state: JSON.stringify({ rules }) };
  const once = readWorkflow({ name: 'Ruled', steps: { 0: step } });
  expect(readWorkflow(toFormat2Yaml(once)).steps[0]?.state).toEqual({ rules });
});
