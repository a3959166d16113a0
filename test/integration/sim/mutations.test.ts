import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { sourcesWithout } from '../../sim/mutations/apply-mutation.js';
import { MENDS } from '../../sim/mutations/mutations.js';
import { playScript } from '../../sim/mutations/scene.js';
import { SCRIPTS } from '../../sim/mutations/scripts.js';

const rows = readFileSync('docs/develop/simulator.md', 'utf8').split('\n');

describe.each(MENDS)('the mend $name', (mend) => {
  it('can be taken out of the source, and the docs say what breaks then', () => {
    for (const [file, source] of sourcesWithout(mend)) expect(source).not.toBe(readFileSync(file, 'utf8'));
    const row = rows.find((line) => line.startsWith(`| \`${mend.name}\` |`));
    expect(row).toContain('test' in mend ? mend.test.title : `| ${mend.breaks} |`);
  });

  if ('test' in mend) it('has its test', () => expect(readFileSync(mend.test.file, 'utf8')).toContain(mend.test.title));
  else it('holds in its world', () => playScript(SCRIPTS[mend.name]));
});

it('an edit that does not fit the source any more is refused by name', () => {
  const edits = [['node/version.ts', 'no such text', '']] as const;
  expect(() => sourcesWithout({ name: 'stop-tail', breaks: '', edits })).toThrow(/0 times in node\/version.ts/);
});
