import { expect, it } from 'vitest';
import { listJobExportFiles } from '../../../../../node/jobs/dispatch/export-files.js';
import type { ToolInputDataset, ToolParameterDataLookup } from '../../../../../node/toolbox/tool.js';

function buildDataset(extension: string, ...others: [role: string, path: string][]): ToolInputDataset {
  const files = [['primary', ''], ...others].map(([role, path]) => ({ role, path, blob: 'blob', size: 1 }));
  return { hid: 1, record: { name: 'ignored', extension }, content: { extension, files } } as ToolInputDataset;
}

const elements = [
  { identifier: 'reads', dataset: buildDataset('bam', ['metadata', 'bam_index']) },
  { identifier: 'wheat', dataset: buildDataset('bam', ['metadata', 'bam_csi_index']) },
  { identifier: 'calls', dataset: buildDataset('vcf_bgzip') },
  { identifier: 'report', dataset: buildDataset('html', ['extra', 'plots/a.png']) },
];
const tree = [{ identifier: 'sample', id: 'inner', collectionType: 'list', elements }];
const context = { collection: () => ({ name: 'all', elements, tree }) } as unknown as ToolParameterDataLookup;

function listPaths(hasIndexes: boolean): string[] {
  const state = { export_type: { export_type_selector: 'collection_auto' }, include_metadata_files: hasIndexes };
  const inputs = { 'export_type|incollection': [{ kind: 'collection' as const, id: 'outer' }] };
  return listJobExportFiles({ state, inputs }, context).map(({ path }) => path);
}

it('exports nested collections as folders, with indexes on request and the extra files of composite datasets', () => {
  const others = ['sample/calls.vcf.gz', 'sample/report.html', 'sample/report_files/plots/a.png'];
  const alignments = ['reads.bam', 'reads.bam.bai', 'wheat.bam', 'wheat.bam.csi'].map((name) => `sample/${name}`);
  expect(listPaths(true)).toEqual([...alignments, ...others]);
  expect(listPaths(false)).toEqual(['sample/reads.bam', 'sample/wheat.bam', ...others]);
});
