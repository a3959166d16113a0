import { expect, it } from 'vitest';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { fakeContext, fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox } from '../../../fixtures/node/toolbox/run-tool.js';

it('gives reads with different names different read groups, and keeps a name that needs no change', async () => {
  const toolbox = await createTestToolbox([], true);
  const tool = toolbox.tool('bwa_mem') as Tool;
  const [genome, reads] = [fakeDatasetId(1), fakeDatasetId(2)];
  const findSample = (name: string) => {
    const context = fakeContext([
      { id: genome, hid: 1, extension: 'fasta' },
      { id: reads, hid: 2, extension: 'fastqsanger', name },
    ]);
    const inputs = {
      'reference_source|reference_source_selector': 'history',
      'reference_source|ref_file': { src: 'hda', id: genome },
      'fastq_input|fastq_input_selector': 'single',
      'fastq_input|fastq_input1': { src: 'hda', id: reads },
      'rg|rg_selector': 'set_id_auto',
    };
    const [job] = toolbox.expand(tool, inputs, context).jobs;
    const paths = { inputPath: (id: string) => `/in/${id}`, outputPath: () => '/out', workFolder: '/job' };
    return job && /SM:([^\\]*)/.exec(toolbox.prepare(tool, job, context, paths).script)?.[1];
  };
  const names = ['Patient 01', 'Müller', 'Möller', 'MXller', `${'a'.repeat(80)}1`, `${'a'.repeat(80)}2`, "it's $x"];
  const samples = names.map(findSample);
  expect(new Set(samples).size).toBe(names.length);
  for (const sample of samples) expect(sample).toMatch(/^[\w.-]+$/);
  expect(samples.slice(0, 2)).toEqual(['Patient_01', expect.stringMatching(/^MXller_[0-9a-f]{8}$/)]);
});
