/** Tests the build steps that detect a stale dist/ and that keep two builds apart. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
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

beforeEach(() => {
  const scratch = scratchFolder();
  root = scratch.path;
  write('package.json', '{ "type": "module" }');
  write('tsconfig.build.json', '{ "include": ["node"] }');
  write('node/app/new.ts', '');
  return scratch.remove;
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
