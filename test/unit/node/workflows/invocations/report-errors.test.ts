import { expect, it } from 'vitest';
import { listReportErrors } from '../../../../../node/workflows/invocations/report.js';
import { readWorkflow } from '../../../../../node/workflows/read.js';

const { steps } = readWorkflow({
  class: 'GalaxyWorkflow',
  inputs: { reads: 'data' },
  outputs: { joined: { outputSource: 'join/out_file1' }, 'reads (step 1)': { outputSource: 'reads' } },
  steps: { join: { tool_id: 'cat1', in: { input1: 'reads' } } },
});
const listErrors = (line: string) => listReportErrors({ steps, report: `Text\n\n\`\`\`galaxy\n${line}\n\`\`\`\n` });

it.each([
  'history_dataset_peek(input=reads)',
  'history_dataset_peek(output="joined")',
  'job_parameters(step=join)',
  'history_dataset_peek(history_dataset_id=ffffffffffffffff)',
  'invocation_outputs()',
  'history_dataset_peek(output="reads (step 1)")',
  'visualization(visualization_id=heatmap, output=joined)',
  'history_dataset_as_table(title="output=all", output=joined)',
])('a report may have %s', (line) => {
  expect(listErrors(line)).toEqual([]);
});

it.each([
  ['history_dataset_peek(output=reads)', 'no output with the label "reads"'],
  ['job_parameters(step="old name")', 'no step with the label "old name"'],
  ['history_dataset_collection_display(history_dataset_collection_id=1000000)', 'not a valid id'],
])('a report lists %s as an error', (line, error) => {
  expect(listErrors(line)).toEqual([{ line, error: expect.stringContaining(error) }]);
});

it('lists an unknown label within a line of text', () => {
  const report = `See \${galaxy history_dataset_name(output=gone)}.`;
  expect(listReportErrors({ steps, report })).toMatchObject([{ line: 'history_dataset_name(output=gone)' }]);
});
