/** Plays the world of a mend, or runs its test, with the mend and without it. */
import { execFile } from 'node:child_process';
import { relative } from 'node:path';
import { promisify } from 'node:util';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { WorldOptions } from '../world.js';
import { sourcesWithout, takeOut } from './apply-mutation.js';
import { type BelowDoubles, MENDS, type Mend } from './mutations.js';

const PROOF_MS = 20 * 60_000;

export interface Finding {
  /** The promise that broke, or the title of the test that failed. Absent when everything held. */
  broken?: { promise: string; what: string };
}

export function describeFinding({ broken }: Finding): string {
  return broken === undefined ? 'everything held' : `${broken.promise}: ${broken.what}`;
}

/** A process can do this once only without a mend: modules stay as they were loaded. */
export async function prove(mend: Mend, isOut: boolean, options: Partial<WorldOptions>): Promise<Finding> {
  if ('test' in mend) return runTest(mend.test, isOut ? sourcesWithout(mend) : new Map());
  if (isOut) await takeOut(mend);
  const { Broken } = await import('../checks.js');
  const { playScript } = await import('./scene.js');
  const { SCRIPTS } = await import('./scripts.js');
  try {
    await playScript(SCRIPTS[mend.name], options);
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
    { plugins: [{ name: 'without a mend', enforce: 'pre', load: (id) => sources.get(relative(root, id)) }] },
  );
  await vitest.close();
  const results = vitest.state
    .getTestModules()
    .flatMap(({ children }) => Array.from(children.allTests(), (test) => test.result()));
  const failed = results.find(({ state }) => state === 'failed');
  if (failed !== undefined) return { broken: { promise: title, what: failed.errors?.[0]?.message ?? 'it failed' } };
  if (!results.some(({ state }) => state === 'passed')) throw new Error(`${file} ran no test "${title}"`);
  return {};
}

/** Whether everything holds with each mend, and the named promise breaks without it. `program` is the simulator's own file. */
export async function proveAll(program: string, workers: number, print: (line: string) => void): Promise<boolean> {
  const places = new Semaphore(workers);
  const shown = await Promise.all(
    MENDS.map((mend) =>
      places.run(async () => {
        const mended = await inProcess([program, '--json', '--with', mend.name]);
        const faulty = await inProcess([program, '--json', '--without', mend.name]);
        const expected = 'test' in mend ? mend.test.title : mend.breaks;
        const isShown = mended.broken === undefined && faulty.broken?.promise === expected;
        print(`${mend.name}: ${isShown ? 'found' : `NOT SHOWN (without it, and only then, "${expected}" must break)`}`);
        print(`  with its mend: ${describeFinding(mended)}\n  without: ${describeFinding(faulty)}`);
        return isShown;
      }),
    ),
  );
  print(`${shown.filter(Boolean).length} of ${MENDS.length} faults are found when their mend is taken out`);
  return shown.every(Boolean);
}

async function inProcess(args: string[]): Promise<Finding> {
  // A broken promise ends the process with 1, and is an answer all the same.
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { timeout: PROOF_MS }).catch(
    (ended: { stdout: string; stderr: string }) => ended,
  );
  try {
    return JSON.parse(stdout) as Finding;
  } catch {
    return { broken: { promise: 'it could not be played', what: stderr || stdout || 'its time was over' } };
  }
}
