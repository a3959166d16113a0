import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { lintWrapper } from '../../../../node/toolbox/lint/lint.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';

const OPTIONS = '<option value="a"/><option value="b"/>';
const TOOL = `<tool id="old" name="Old" version="1"><command>true</command><inputs>
  <param name="table" type="data"/>
  <param name="same" type="select" value="a">${OPTIONS}</param>
  <param name="off" type="boolean" value="false"/>
  <param name="stated" type="boolean" value="true" checked="false"/>
  <conditional name="how"><param name="mode" type="select" value="b">${OPTIONS}</param>
    <when value="b"><section name="more"><param name="flag" type="boolean" value="true"/></section></when>
  </conditional>
  <param name="twice" type="select">${OPTIONS.replaceAll('/>', ' selected="true"/>')}</param>
  <param name="column" type="data_column" data_ref="table" force_select="false"/>
</inputs><outputs/></tool>`;

it('each start warns of exactly the defaults that differ from those of 0.3.0, also from the cache', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-defaults-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'old.xml'), TOOL);
  for (let start = 0; start < 2; start++) {
    const warn = vi.fn();
    await createToolbox(
      { datatypes: createDatatypes(), log: { ...silentLogger, warn } },
      { folders: [folder], cache: join(folder, 'cache') },
    );
    expect(warn.mock.calls.map(([{ message }]) => message)).toEqual([
      'the default of "mode" is "a", as in Galaxy, but was "b" up to version 0.3.0',
      'the default of "flag" is false, as in Galaxy, but was true up to version 0.3.0',
      'the default of "twice" is "a", as in Galaxy, but was "b" up to version 0.3.0',
      'the default of "column" is null, as in Galaxy, but was "the first column" up to version 0.3.0',
    ]);
  }
});

it('the linter names a changed default on a line that has other findings', async () => {
  const findings = await lintWrapper(TOOL.replaceAll('\n', ''), '/tools/old.xml');
  expect(findings.map(({ message }) => message).join()).toContain('the default of "mode" is "a"');
});
