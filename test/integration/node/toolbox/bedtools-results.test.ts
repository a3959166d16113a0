/** The BED tools lose no interval silently. */
import { beforeAll, expect } from 'vitest';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox, runTool } from '../../../fixtures/node/toolbox/run-tool.js';
import { itWithPrograms } from '../../../support/programs.js';

const it = itWithPrograms('bedtools');
const DATASET = { src: 'hda', id: fakeDatasetId(1) };
const INPUTS = { input: DATASET, inputA: DATASET, inputB: DATASET, 'reduce_or_iterate|inputB': DATASET };
const [FORWARD, UNKNOWN] = ['c\t1\t5\ta\t0\t+\n', 'c\t3\t9\tb\t0\t.\n'];

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createTestToolbox([], true);
});

async function run(tool: string, inputs: JsonObject, text: string, extension = 'bed') {
  const data = [{ text, extension, metadata: { column_types: ['str', 'int', 'int'] } }];
  const { outputs, exitCode, stderr } = await runTool(toolbox, `bedtools_${tool}`, { ...INPUTS, ...inputs }, data);
  return exitCode === 0 ? outputs.output : `failed: ${stderr}`;
}

it('fails to merge each strand if an interval has none', async () => {
  expect(await run('mergebed', { strand: 'both' }, FORWARD + UNKNOWN)).toMatch(/^failed: An interval has no strand/);
  expect(await run('mergebed', { strand: 'both' }, FORWARD)).toBe('c\t1\t5\n');
  expect(await run('mergebed', { strand: 'both' }, 'c\ts\tgene\t1\t5\t.\t.\t.\tID=a\n', 'gff3')).toMatch(/column 7/);
});

it('fails to select or compare strands only if no interval has one', async () => {
  for (const [tool, strand] of Object.entries({ mergebed: '+', intersectbed: '-s', coveragebed: '-s' })) {
    expect(await run(tool, { strand }, UNKNOWN)).toMatch(/^failed: No interval has a strand/);
    expect(await run(tool, { strand }, UNKNOWN + FORWARD)).toContain('c\t1\t5');
  }
});

it('reads a BED file that its row of titles made a plain table', async () => {
  expect(await run('mergebed', {}, 'Chromosome\tFrom\tTo\nc\t1\t5\nc\t3\t9\n', 'tabular')).toBe('c\t1\t9\n');
});
