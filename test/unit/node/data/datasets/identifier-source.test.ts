import { afterAll, beforeAll, expect, it } from 'vitest';
import { planToolRun } from '../../../../../node/jobs/submit/tool-run.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { fakeContext, fakeDatasetId } from '../../../../fixtures/node/toolbox/fake-context.js';
import { loadTestWrappers, temporaryFolder } from '../../../../fixtures/node/toolbox/run-tool.js';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let toolbox: Toolbox;

beforeAll(async () => {
  folder = await temporaryFolder();
  toolbox = await loadTestWrappers(folder.path, {
    'two.xml': `<tool id="two" name="two" version="1" profile="21.05"><description>d</description>
      <command>true</command>
      <inputs>
        <param name="left" type="data" format="txt"/>
        <section name="more" title="More"><param name="right" type="data" format="txt"/></section>
      </inputs>
      <outputs>
        <data name="first" format="txt"/>
        <data name="named" format="txt" default_identifier_source="more|right"/>
        <data name="short" format="txt" default_identifier_source="right"/>
      </outputs></tool>`,
  });
});
afterAll(() => folder.remove());

it('output elements take their identifiers from the default_identifier_source collection', () => {
  const list = (name: string, hid: number, elements: [string, string][]) => ({ name, hid, type: 'list', elements });
  const context = fakeContext(
    [1, 2, 3, 4].map((number) => ({ id: fakeDatasetId(number), hid: number })),
    {
      l: list('left', 5, [
        ['a', fakeDatasetId(1)],
        ['b', fakeDatasetId(2)],
      ]),
      r: list('right', 6, [
        ['x', fakeDatasetId(3)],
        ['y', fakeDatasetId(4)],
      ]),
    },
  );
  const batch = (collection: string, linked = true) => ({
    batch: true,
    product: !linked,
    values: [{ src: 'hdca', id: collection }],
  });
  const tool = toolbox.tool('two');
  if (tool === undefined) throw new Error('it was not loaded');
  const names = (inputs: Parameters<typeof planToolRun>[2]) => {
    const plan = planToolRun(toolbox, tool, inputs, context);
    if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
    return Object.fromEntries(plan.implicit.map(({ output, identifiers }) => [output, identifiers]));
  };
  expect(names({ left: batch('l'), 'more|right': batch('r') })).toEqual({
    first: [['a'], ['b']],
    named: [['x'], ['y']],
    short: [['x'], ['y']],
  });
  // In a cross product, no single input collection has the structure of the output.
  const product = names({ left: batch('l'), 'more|right': batch('r', false) });
  expect(product.named).toEqual(product.first);
  expect(product.named).toHaveLength(4);
  expect(names({ left: batch('l'), 'more|right': { src: 'hda', id: fakeDatasetId(3) } }).named).toEqual([['a'], ['b']]);
});
