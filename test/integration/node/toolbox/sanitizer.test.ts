import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { defaultToolParameterSanitizer } from '../../../../node/toolbox/parameters/sanitizer.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { fakeContext, fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { loadTestWrappers, runTool, temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

let toolbox: Toolbox;
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => {
  folder = await temporaryFolder();
  toolbox = await loadTestWrappers(folder.path, {
    't.xml': `<tool id="t" name="T" version="1">
      <command detect_errors="exit_code"><![CDATA[printf '%s|' '$text' "$text" '$open' '$letters' '\${str($input.name)}' '\${raw.value}' > '$out']]></command>
      <inputs>
        <param name="text" type="text" value=""/>
        <param name="raw" type="text" value=""/>
        <param name="open" type="text" value="">
          <sanitizer><valid initial="string.printable"><remove value="'"/></valid><mapping initial="none"><add source="'" target="_Q_"/></mapping></sanitizer>
        </param>
        <param name="letters" type="text" value="">
          <sanitizer invalid_char=""><valid initial="string.letters,string.digits"><add value="_"/><remove preset="string.digits"/></valid></sanitizer>
        </param>
        <param name="input" type="data" format="txt"/>
      </inputs>
      <outputs><data name="out" format="txt"/></outputs>
    </tool>`,
  });
});
afterAll(() => folder.remove());

describe('a text parameter', () => {
  // A third entry is the `.value`, which is not sanitised, or null if that is rejected. The command's lines are joined.
  it.each<[given: string, seen: string, raw?: string | null]>([
    ['plain text 1-2=3_4.(5)/6+7*8^9,:?!', 'plain text 1-2=3_4.(5)/6+7*8^9,:?!'],
    [`'; touch owned; '`, '__sq__X touch ownedX __sq__', null],
    ['"$(touch owned)"', '__dq__X(touch owned)__dq__', null],
    ['`touch owned`', 'Xtouch ownedX', null],
    ['a\nb\rc\td', 'a__cn__b__cr__c__tc__d', 'a b c\td'],
    ['${HOME} $HOME', 'X__oc__HOME__cc__ XHOME', null],
    ['<a> [b] {c} @d #e', '__lt__a__gt__ __ob__b__cb__ __oc__c__cc__ __at__d __pd__e', '<a> [b] {c} @d #e'],
    ['a\\', 'aX', 'a\\'],
    ['a|b&c~d%e', 'aXbXcXdXe', 'a|b&c~d%e'],
    ['é😀', 'XX', 'é😀'],
    ['--option', '--option'],
  ])('%j reaches the command as %j', async (given, seen, raw = seen) => {
    const run = (inputs: object) =>
      runTool(toolbox, 't', { ...inputs, input: { src: 'hda', id: fakeDatasetId(1) } }, ['']);
    if (raw === null) await expect(run({ raw: given })).rejects.toThrow('could run as code');
    const result = await run({ text: given, raw: raw === null ? '' : given });
    expect(result.stderr).toBe('');
    expect(result.outputs.out?.split('|').slice(0, 2)).toEqual([seen, seen]);
    expect(result.outputs.out?.split('|').slice(5, -1).join('|')).toBe(raw ?? '');
  });

  it('uses its custom sanitizer', async () => {
    const inputs = { open: `it's $HOME; "x"`, letters: 'a1_b-c', input: { src: 'hda', id: fakeDatasetId(1) } };
    const result = await runTool(toolbox, 't', inputs, ['']);
    expect(result.outputs.out?.split('|').slice(2, 4)).toEqual(['it_Q_s $HOME; "x"', 'a_bc']);
  });

  it('with a NUL character is rejected before the job is prepared', () => {
    const context = fakeContext([{ id: fakeDatasetId(1), hid: 1 }]);
    const { jobs, errors } = toolbox.expand(toolbox.tool('t')!, { text: 'a\0b', input: fakeDatasetId(1) }, context);
    expect(jobs).toEqual([]);
    expect(errors).toEqual({ text: 'The text contains a NUL character.' });
  });

  it("a dataset's name cannot break out either", async () => {
    const data = [{ text: '', name: "'; touch owned; echo '$(id)" }];
    const result = await runTool(toolbox, 't', { input: { src: 'hda', id: fakeDatasetId(1) } }, data);
    expect(result.outputs.out?.split('|')[4]).toBe('__sq__XsemiX touch ownedXsemiX echo __sq__XdollarX(id)');
  });

  it('contains only allowed characters after sanitizing, for any input', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        expect(defaultToolParameterSanitizer(text)).toMatch(/^[A-Za-z0-9 \-=_.()/+*^,:?!]*$/);
      }),
    );
  });
});
