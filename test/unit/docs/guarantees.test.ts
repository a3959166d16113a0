import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { ROOT, readProjectFile } from '../../fixtures/docs/markdown.js';

const NAMED = /\[([\w-]+)\]\(\.\.\/\.\.\/([^)\s]+)(?: "([^"]+)")?\)/g;

it('each guarantee refers to existing tests by their file names and titles', () => {
  const rows = readProjectFile('docs/design/guarantees.md')
    .split('\n')
    .filter((line) => /^\| (?!promise)/.test(line));
  expect(rows.length).toBeGreaterThan(15);
  for (const row of rows) {
    const named = [...row.matchAll(NAMED)];
    expect(named.length > 0 || row.includes('`npm run bench'), row).toBe(true);
    for (const [, label, file = '', title] of named) {
      expect(existsSync(join(ROOT, file)), file).toBe(true);
      expect(label, file).toBe(basename(file).replace(/(\.test)?\.ts$/, ''));
      if (title !== undefined) expect(readProjectFile(file), file).toContain(title);
    }
  }
});
