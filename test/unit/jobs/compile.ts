/**
 * A forked process cannot run TypeScript on Node 20: this bundles an entry and all it imports into one file below .cache/,
 * where packages are found, without checking types (that is done elsewhere). Once per test file. A bundle starts in half
 * the time of its modules, and tests start hundreds of job handlers.
 */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../../..');
const BUNDLE_MS = 50_000;

export interface Compiled {
  entry: string;
  remove(): void;
}

export function compileEntry(source: string): Compiled {
  const target = join(root, '.cache', `compiled-${process.pid}-${Buffer.from(source).toString('hex').slice(-12)}`);
  const entry = join(target, source.replace(/\.ts$/, '.js'));
  const bundler = join(import.meta.dirname, 'bundle-entry.mjs');
  execFileSync(process.execPath, [bundler, resolve(root, source), entry], { cwd: root, timeout: BUNDLE_MS });
  return { entry, remove: () => rmSync(target, { recursive: true, force: true }) };
}
