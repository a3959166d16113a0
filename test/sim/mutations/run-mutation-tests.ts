/** Runs each mutation's scenario or unit test, with and without the bug fix. */
import { execFile } from 'node:child_process';
import { relative } from 'node:path';
import { promisify } from 'node:util';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { SimClusterOptions } from '../world.js';
import { getMutatedSources, installMutation } from './apply-mutation.js';
import { BUG_MUTATIONS, type BugMutation, type UnitTestedMutation } from './mutations.js';

const TIMEOUT_MS = 20 * 60_000;

export interface MutationTestResult {
  /** The violated invariant, or the title of the failed test. Absent if everything passed. */
  broken?: { promise: string; what: string };
}

export function describeMutationResult({ broken }: MutationTestResult): string {
  return broken === undefined ? 'all invariants held' : `${broken.promise}: ${broken.what}`;
}

/** Runs a mutation's scenario or test. A process can apply only one mutation, because loaded modules are cached. */
export async function runMutationTest(
  mutation: BugMutation,
  isMutated: boolean,
  options: Partial<SimClusterOptions>,
): Promise<MutationTestResult> {
  if ('test' in mutation) return runTest(mutation.test, isMutated ? getMutatedSources(mutation) : new Map());
  if (isMutated) await installMutation(mutation);
  if ('incident' in mutation) {
    const { simulateCombinations } = await import('../combinations.js');
    const { broken } = await simulateCombinations({ ...options, seed: 1 }, mutation.incident);
    return broken ? { broken: { promise: broken.promise, what: broken.what } } : {};
  }
  const { InvariantViolation } = await import('../checks.js');
  const { runSimScenario } = await import('./scenario.js');
  const { MUTATION_SCENARIOS } = await import('./scripts.js');
  try {
    await runSimScenario(MUTATION_SCENARIOS[mutation.name], options);
    return {};
  } catch (error) {
    if (!(error instanceof InvariantViolation)) throw error;
    return { broken: { promise: error.promise, what: error.what } };
  }
}

async function runTest(
  { file, title }: UnitTestedMutation['test'],
  sources: Map<string, string>,
): Promise<MutationTestResult> {
  const { startVitest } = await import('vitest/node');
  const root = packageRoot();
  const vitest = await startVitest(
    'test',
    [],
    {
      ...{ root, config: false, watch: false, reporters: [{}], testTimeout: 60_000 },
      ...{ include: [file], testNamePattern: title },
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
export async function runAllMutationTests(
  program: string,
  workers: number,
  print: (line: string) => void,
): Promise<boolean> {
  const slots = new Semaphore(workers);
  const detected = await Promise.all(
    BUG_MUTATIONS.map((mutation) =>
      slots.run(async () => {
        const fixed = await runInChildProcess([program, '--json', '--with', mutation.name]);
        const faulty = await runInChildProcess([program, '--json', '--without', mutation.name]);
        const expected = 'test' in mutation ? mutation.test.title : mutation.breaks;
        const isDetected = fixed.broken === undefined && faulty.broken?.promise === expected;
        print(
          `${mutation.name}: ${isDetected ? 'found' : `NOT DETECTED ("${expected}" must pass with the fix and fail without it)`}`,
        );
        print(`  with the fix: ${describeMutationResult(fixed)}\n  without: ${describeMutationResult(faulty)}`);
        return isDetected;
      }),
    ),
  );
  print(`${detected.filter(Boolean).length} of ${BUG_MUTATIONS.length} bugs are detected when their fix is reverted`);
  return detected.every(Boolean);
}

async function runInChildProcess(args: string[]): Promise<MutationTestResult> {
  // After a violation the process exits with 1, but still prints a valid result.
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { timeout: TIMEOUT_MS }).catch(
    (ended: { stdout: string; stderr: string }) => ended,
  );
  try {
    return JSON.parse(stdout) as MutationTestResult;
  } catch {
    return { broken: { promise: 'the scenario could not be run', what: stderr || stdout || 'timed out' } };
  }
}
