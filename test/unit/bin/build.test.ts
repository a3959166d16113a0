/** Tests the build steps that detect a stale dist/ and that keep released paths importable. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { HANG_MS } from '../../support/deadlines.js';
import { scratchFolder } from '../../support/processes.js';

let root: string;
const node = (...args: string[]) =>
  spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', timeout: HANG_MS });

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

function forward(...rows: string[]) {
  write('bin/build/moved.txt', rows.join('\n'));
  write('bin/build/forward.mjs', readFileSync(join(packageRoot(), 'bin/build/forward.mjs'), 'utf8'));
  return node('bin/build/forward.mjs');
}

beforeEach(() => {
  const scratch = scratchFolder();
  root = scratch.path;
  write('package.json', '{ "type": "module" }');
  write('tsconfig.build.json', '{ "include": ["node"] }');
  write('node/app/new.ts', '');
  write('dist/node/app/new.js', 'export const a = 1, b = 2;\n// A comment without a line end');
  return scratch.remove;
});

it('forwards a moved module, moved names and a name that was renamed in place', () => {
  const rows = ['node/old.ts node/app/new.ts', 'node/x/part.ts node/app/new.ts a oldB=b'];
  expect(forward('# A comment', ...rows, 'node/app/new.ts node/app/new.ts oldA=a').status).toBe(0);
  const exported = (path: string) =>
    JSON.parse(node('--eval', `import('./dist/${path}').then((m) => console.log(JSON.stringify(m)))`).stdout);
  expect(exported('node/old.js')).toEqual({ a: 1, b: 2, oldA: 1 });
  expect(exported('node/x/part.js')).toEqual({ a: 1, oldB: 2 });
});

it('rejects a row whose target does not exist', () => {
  const row = 'node/old.ts node/gone.ts';
  expect(forward(row)).toMatchObject({ status: 1, stderr: expect.stringContaining(row) });
});

it('treats an edited, renamed or deleted source as a change, but not a test or a generated codec', async () => {
  const { fingerprintSources } = await import(join(packageRoot(), 'bin/build/fingerprint.mjs'));
  const isChange = (action: () => void) => {
    const before = fingerprintSources(root);
    action();
    return fingerprintSources(root) !== before;
  };
  expect(isChange(() => write('test/unit/a.test.ts', 'x'))).toBe(false);
  expect(isChange(() => write('node/a.pb.ts', 'x'))).toBe(false);
  expect(isChange(() => write('node/app/new.ts', 'edited'))).toBe(true);
  expect(isChange(() => renameSync(join(root, 'node/app/new.ts'), join(root, 'node/new.ts')))).toBe(true);
  expect(isChange(() => rmSync(join(root, 'node/new.ts')))).toBe(true);
});

it('treats an edited document as a change of the manual, which needs no whole build', async () => {
  const { fingerprintManual, fingerprintSources } = await import(join(packageRoot(), 'bin/build/fingerprint.mjs'));
  const sources = fingerprintSources(root);
  for (const path of ['docs/users/guide.md', 'CHANGELOG.md']) {
    const manual = fingerprintManual(root);
    write(path, '# A title');
    expect(fingerprintManual(root)).not.toBe(manual);
  }
  expect(fingerprintSources(root)).toBe(sources);
});

it('runs one build at a time, and takes over the lock of a process that has exited', async () => {
  const { withLock } = await import(join(packageRoot(), 'bin/build/lock.mjs'));
  const lock = join(root, 'lock');
  write('lock', String(node('--version').pid));
  const events: string[] = [];
  let second: Promise<void> | undefined;
  await withLock(lock, () => {
    second = withLock(lock, () => events.push('second'));
    events.push('first');
  });
  await second;
  expect(events).toEqual(['first', 'second']);
});
