import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { compileEntry } from '../../fixtures/compile.js';
import { HANG_MS } from '../../support/deadlines.js';

const SPREADS = new URL('../../../bin/build/spreads.mjs', import.meta.url).href;

it('a server with many long-lived objects still allocates garbage in the young generation', () => {
  const entry = compileEntry('test/integration/bin/young-garbage.ts');
  const { grown } = JSON.parse(execFileSync(process.execPath, [entry], { encoding: 'utf8', timeout: HANG_MS }));
  // The script produces 120 MB of garbage, of which almost none may reach the old generation.
  expect(grown).toBeLessThan(10);
});

it.each([
  [
    "const é = '𝒳', a = { ...b, c: { ...d, ...e } };",
    "const é = '𝒳', a = { ...null, ...b, c: { ...null, ...d, ...e } };",
  ],
  ['const a = { ...b }, c = { d, ...e }, f = [...g, h];'],
  ['const { a, ...b } = c; ({ ...d } = e);'],
  ["const a = '{ ...b, c }', d = /{...e,f}/, g = 1n; // { ...h, i }"],
])(
  'the build prefixes `...null` only to object literals that start with a spread and have more properties: %s',
  async (code, wanted = code) => {
    const { withoutLeadingSpreads } = await import(SPREADS);
    expect(withoutLeadingSpreads(code)).toBe(wanted);
  },
);
