import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findUnloadedTools } from '../../../../node/commands/tool-admin/environment-use.js';
import { scratchFolder } from '../../../support/processes.js';

it('an empty tool folder counts as not loaded, because its disk may be unmounted', () => {
  const { path, remove } = scratchFolder('galaxy-tool-folder-');
  onTestFinished(remove);
  const find = () =>
    findUnloadedTools({ options: { 'tools.folders': [path] } } as never, { problems: () => [] } as never);
  expect(find()).toBe(path);
  writeFileSync(join(path, 'tool.xml'), '');
  expect(find()).toBeUndefined();
});
