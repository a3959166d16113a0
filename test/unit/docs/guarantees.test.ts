import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { ROOT, readProjectFile } from '../../fixtures/docs/markdown.js';

const NAMED = /\[([\w-]+)\]\(\.\.\/\.\.\/([^)\s]+)(?: "([^"]+)")?\)/g;

it('each guarantee refers to existing tests by their file names and titles', () => {
  const sections = readProjectFile('docs/design/guarantees.md').split(/^### /m).slice(1);
  expect(sections).toHaveLength(10);
  const rows = readProjectFile('docs/reference/guarantees.md')
    .split('\n')
    .filter((line) => /^\| (?!Guarantee \|)/.test(line));
  expect(rows.length).toBeGreaterThan(15);
  for (const guarantee of [...sections, ...rows]) {
    const named = [...guarantee.matchAll(NAMED)];
    expect(named.length > 0 || guarantee.includes('`npm run bench'), guarantee).toBe(true);
    for (const [, label, file = '', title] of named) {
      expect(existsSync(join(ROOT, file)), file).toBe(true);
      expect(label, file).toBe(basename(file).replace(/(\.test)?\.ts$/, ''));
      if (title !== undefined) expect(readProjectFile(file), file).toContain(title);
    }
  }
});
