/** Tests the tools for genes and features. Expected values are Galaxy's, except where docs/tools/bundled-tools.md differs. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox, runTool } from '../../../fixtures/node/toolbox/run-tool.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createTestToolbox([], true);
});

const hda = (number: number) => ({ src: 'hda', id: fakeDatasetId(number) });
/** Joins lines in which `|` stands for a tab. */
const table = (...lines: string[]) => lines.map((line) => `${line.replaceAll('|', '\t')}\n`).join('');

/** Runs a tool on one dataset, under whichever name the tool gives its input. */
async function run(tool: string, inputs: JsonObject, extension: string, text: string, ...others: string[]) {
  const datasets = { input: hda(1), input1: hda(1), input_file1: hda(1) };
  const { outputs, ...result } = await runTool(toolbox, tool, { ...datasets, ...inputs }, [
    { text, extension },
    ...others,
  ]);
  return { ...result, output: Object.values(outputs)[0] };
}

describe('Gene BED To Exon/Intron/Codon BED', () => {
  const genes = table(
    'track name=genes',
    'c|100|200|p|0|+|110|177|0|3|17,2,30,|0,41,70,',
    'c|300|400|m|0|-|326|364|0|2|30,40|0,60',
  );
  const plus = (...spans: string[]) => spans.map((span) => `c|${span}|p|0|+`);
  const minus = (...spans: string[]) => spans.map((span) => `c|${span}|m|0|-`);

  it.each([
    ['transcribed', [...plus('100|117', '141|143', '170|200'), ...minus('300|330', '360|400')]],
    ['coding', [...plus('110|117', '141|143', '170|177'), ...minus('326|330', '360|364')]],
    ['utr5', [...plus('100|110'), ...minus('364|400')]],
    ['utr3', [...plus('177|200'), ...minus('300|326')]],
    ['intron', [...plus('117|141', '143|170'), ...minus('330|360')]],
    ['codon', [...plus('110|113', '113|116', '170|173', '173|176'), ...minus('326|329')]],
  ])('extracts the region %s on both strands', async (region, lines) => {
    expect(await run('gene2exon1', { region }, 'bed', genes)).toMatchObject({ exitCode: 0, output: table(...lines) });
  });

  it('says when triplets are out of frame', async () => {
    const report = async (offsets: string) =>
      (await run('gene2exon1', { region: 'codon' }, 'bed', table(`c|0|30|g|0|+|0|30|0|2|6,6|${offsets}`))).stdout;
    expect(await report('0,10')).toContain('In 1 gene(s), some triplets are not in the reading frame');
    expect(await report('0,9')).not.toContain('reading frame');
  });

  it('says why six columns give an empty result', async () => {
    const { stdout, output } = await run('gene2exon1', {}, 'bed', table('#comment', 'c|1|9|g|0|+'));
    expect(output).toBe('');
    expect(stdout).toMatch(/needs BED with 12 columns.*Skipped 1 invalid line\(s\) starting at line #2/s);
  });
});
