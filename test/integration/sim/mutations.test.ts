import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { getMutatedSources } from '../../sim/mutations/apply-mutation.js';
import { BUG_MUTATIONS } from '../../sim/mutations/mutations.js';
import { runMutationTest } from '../../sim/mutations/run-mutation-tests.js';

const rows = readFileSync('docs/develop/simulator.md', 'utf8').split('\n');

describe.each(BUG_MUTATIONS)('the mutation $name', (mutation) => {
  it('applies to the source, and the docs name the check that detects it', () => {
    for (const [file, source] of getMutatedSources(mutation)) expect(source).not.toBe(readFileSync(file, 'utf8'));
    const row = rows.find((line) => line.startsWith(`| \`${mutation.name}\` |`));
    expect(row).toContain('test' in mutation ? mutation.test.title : `| ${mutation.breaks} |`);
  });

  if ('test' in mutation)
    it('names an existing test', () => expect(readFileSync(mutation.test.file, 'utf8')).toContain(mutation.test.title));
  else
    it('has a scenario that passes on the unmodified source', async () =>
      expect(await runMutationTest(mutation, false, {})).toEqual({}));
});

it('rejects a patch that no longer matches the source, naming the file', () => {
  const edits = [['node/version.ts', 'no such text', '']] as const;
  expect(() => getMutatedSources({ name: 'stop-tail', breaks: '', edits })).toThrow(/0 times in node\/version.ts/);
});
