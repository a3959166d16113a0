import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { compileEntry } from '../../fixtures/compile.js';
import { HANG_MS } from '../../support/deadlines.js';

it('a server with many long-lived objects still allocates garbage in the young generation', () => {
  const entry = compileEntry('test/integration/bin/young-garbage.ts');
  const { grown } = JSON.parse(execFileSync(process.execPath, [entry], { encoding: 'utf8', timeout: HANG_MS }));
  // The script produces 120 MB of garbage, of which almost none may reach the old generation.
  expect(grown).toBeLessThan(10);
});
