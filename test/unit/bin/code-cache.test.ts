/**
 * Tests the bundle loader in child processes, because a V8 code cache is only valid under the flags it was created
 * with.
 */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { scratchFolder } from '../../support/processes.js';

let scratch: ReturnType<typeof scratchFolder>;
const at = (name = '') => join(scratch.path, 'dist/bundled/program', name);

beforeEach(() => {
  scratch = scratchFolder();
  mkdirSync(at(), { recursive: true });
  copyFileSync(new URL('../../../bin/build/code-cache.cjs', import.meta.url), at('code-cache.cjs'));
});
afterEach(() => scratch.remove());

function run(code: string): string {
  const program = `import * as cache from './code-cache.cjs'; import fs from 'node:fs'; import v8 from 'node:v8'; ${code}`;
  return execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: at(),
    encoding: 'utf8',
  }).trim();
}

it('V8 accepts the cache that the build has written', () => {
  writeFileSync(at('a.js'), 'exports.answer = () => 42;');
  run("cache.writeCache('a.js', v8.setFlagsFromString)");
  const isRejected = "cache.compileBundle('a.js', cache.readCodeCache('a.js')).cachedDataRejected";
  expect(run(`console.log(${isRejected}, cache.load('a.js').answer())`)).toBe('false 42');
});

it('a bundle that failed to load is loaded at the next attempt', () => {
  const first = "try { cache.load('late.js') } catch (error) { console.log(error.code) }";
  const second = "fs.writeFileSync('late.js', 'exports.answer = 42;'); console.log(cache.load('late.js').answer)";
  expect(run(`${first} ${second}`)).toBe('ENOENT\n42');
});
