import { expect, it } from 'vitest';
import { resolveToolReport } from '../../../../../node/data/datasets/report-labels.js';

const JOB = {
  id: 'j1',
  inputs: { reads: [{ kind: 'dataset' as const, id: 'd1' }], samples: [{ kind: 'collection' as const, id: 'c1' }] },
  outputs: { plot: 'd2' },
  outputCollections: { tables: 'c2' },
};
const toBlock = (directive: string) => `Text\n\n\`\`\`galaxy\n${directive}\n\`\`\`\n`;

it.each([
  ['history_dataset_peek(input=reads)', 'history_dataset_peek(history_dataset_id=d1)'],
  [
    'history_dataset_as_image(output="plot", path="a.png")',
    'history_dataset_as_image(history_dataset_id=d2, path="a.png")',
  ],
  [
    'history_dataset_collection_display(input=samples)',
    'history_dataset_collection_display(history_dataset_collection_id=c1)',
  ],
  [
    'history_dataset_collection_display(output=tables)',
    'history_dataset_collection_display(history_dataset_collection_id=c2)',
  ],
  [
    'history_dataset_as_table(title="input=all (raw)", output=plot)',
    'history_dataset_as_table(title="input=all (raw)", history_dataset_id=d2)',
  ],
  ['tool_stdout()', 'tool_stdout(job_id=j1)'],
  ['job_parameters(footer="All")', 'job_parameters(job_id=j1, footer="All")'],
  ['tool_stdout(job_id=j2)', 'tool_stdout(job_id=j2)'],
  ['history_dataset_peek(output=constructor)', 'history_dataset_peek(output=constructor)'],
])("a tool's report gives the client %s as %s", (written, resolved) => {
  expect(resolveToolReport(toBlock(written), JOB)).toBe(toBlock(resolved));
});

it("a tool's report keeps the text outside its blocks", () => {
  const text = `${toBlock('generate_time()')}\ntool_stdout()\n`;
  expect(resolveToolReport(text, JOB)).toBe(text);
});
