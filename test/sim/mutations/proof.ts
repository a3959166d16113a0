/** Runs each mutation's scenario or unit test, with and without the bug fix. */
import { execFile } from 'node:child_process';
import { relative } from 'node:path';
import { promisify } from 'node:util';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { WorldOptions } from '../world.js';
import { sourcesWithout, takeOut } from './apply-mutation.js';
import { type BelowDoubles, MENDS, type Mend } from './mutations.js';

const TIMEOUT_MS = 20 * 60_000;

export interface Finding {
  /** The violated invariant, or the title of the failed test. Absent if everything passed. */
  broken?: { promise: string; what: string };
}

export function describeFinding({ broken }: Finding): string {
  return broken === undefined ? 'all invariants held' : `${broken.promise}: ${broken.what}`;
}

/** Runs a mutation's scenario or test. A process can apply only one mutation, because loaded modules are cached. */
export async function prove(mutation: Mend, isMutated: boolean, options: Partial<WorldOptions>): Promise<Finding> {
  if ('test' in mutation) return runTest(mutation.test, isMutated ? sourcesWithout(mutation) : new Map());
  if (isMutated) await takeOut(mutation);
  const { Broken } = await import('../checks.js');
  const { playScript } = await import('./scene.js');
  const { SCRIPTS } = await import('./scripts.js');
  try {
    await playScript(SCRIPTS[mutation.name], options);
    return {};
  } catch (error) {
    if (!(error instanceof Broken)) throw error;
    return { broken: { promise: error.promise, what: error.what } };
  }
}

async function runTest({ file, title }: BelowDoubles['test'], sources: Map<string, string>): Promise<Finding> {
  const { startVitest } = await import('vitest/node');
  const root = packageRoot();
  const vitest = await startVitest(
    'test',
    [],
    {
      ...{ root, config: false, watch: false, reporters: [{}], testTimeout: 60_000 },
      ...{ include: [file], testNamePattern: title, setupFiles: ['./protocol/runtime/polyfill.ts'] },
    },
    { plugins: [{ name: 'apply-mutation', enforce: 'pre', load: (id) => sources.get(relative(root, id)) }] },
  );
  await vitest.close();
  const results = vitest.state
    .getTestModules()
    .flatMap(({ children }) => Array.from(children.allTests(), (test) => test.result()));
  const failed = results.find(({ state }) => state === 'failed');
  if (failed !== undefined)
    return { broken: { promise: title, what: failed.errors?.[0]?.message ?? 'the test failed' } };
  if (!results.some(({ state }) => state === 'passed')) throw new Error(`${file} ran no test "${title}"`);
  return {};
}

/**
 * Runs all mutation tests. Returns whether each passes with its fix and fails as expected without it. `program` is the
 * simulator's script.
 */
export async function proveAll(program: string, workers: number, print: (line: string) => void): Promise<boolean> {
  const slots = new Semaphore(workers);
  const detected = await Promise.all(
    MENDS.map((mutation) =>
      slots.run(async () => {
        const fixed = await runInChildProcess([program, '--json', '--with', mutation.name]);
        const faulty = await runInChildProcess([program, '--json', '--without', mutation.name]);
        const expected = 'test' in mutation ? mutation.test.title : mutation.breaks;
        const isDetected = fixed.broken === undefined && faulty.broken?.promise === expected;
        print(
          `${mutation.name}: ${isDetected ? 'found' : `NOT DETECTED ("${expected}" must pass with the fix and fail without it)`}`,
        );
        print(`  with the fix: ${describeFinding(fixed)}\n  without: ${describeFinding(faulty)}`);
        return isDetected;
      }),
    ),
  );
  print(`${detected.filter(Boolean).length} of ${MENDS.length} bugs are detected when their fix is reverted`);
  return detected.every(Boolean);
}

async function runInChildProcess(args: string[]): Promise<Finding> {
  // After a violation the process exits with 1, but still prints a valid result.
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { timeout: TIMEOUT_MS }).catch(
    (ended: { stdout: string; stderr: string }) => ended,
  );
  try {
    return JSON.parse(stdout) as Finding;
  } catch {
    return { broken: { promise: 'the scenario could not be run', what: stderr || stdout || 'timed out' } };
  }
}
