/**
 * Renders templates with Python's Cheetah (Debian's python3-cheetah) in one long-lived process, as a reference for
 * tests. If it is not installed, those tests fail with CI=true and are skipped otherwise.
 */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { it } from 'vitest';
import { packageRoot } from '../../protocol/runtime/package.js';

const PYTHON = '/usr/bin/python3';
const SCRIPT = join(packageRoot(), 'test/support/cheetah-oracle.py');

export type CheetahOracleResult = { output: string } | { type: string; message: string };

function isInstalled(): boolean {
  return spawnSync(PYTHON, ['-c', 'import Cheetah.Template'], { stdio: 'ignore' }).status === 0;
}

export const itWithCheetah = it.skipIf(process.env.CI !== 'true' && !isInstalled());

export class CheetahOracle {
  private readonly waiting: ((answer: CheetahOracleResult) => void)[] = [];
  private readonly process: ChildProcessWithoutNullStreams;

  constructor() {
    this.process = spawn(PYTHON, [SCRIPT]);
    this.process.stderr.resume();
    createInterface({ input: this.process.stdout }).on('line', (line) => {
      this.waiting.shift()?.(JSON.parse(line) as CheetahOracleResult);
    });
    this.process.on('exit', () => {
      for (const answer of this.waiting.splice(0)) answer({ type: 'Gone', message: 'the Cheetah process has exited' });
    });
  }

  render(template: string, names: unknown): Promise<CheetahOracleResult> {
    if (this.process.exitCode !== null)
      return Promise.resolve({ type: 'Gone', message: 'the Cheetah process has exited' });
    return new Promise((resolve) => {
      this.waiting.push(resolve);
      this.process.stdin.write(`${JSON.stringify({ template, names })}\n`);
    });
  }

  async stop(): Promise<void> {
    if (this.process.exitCode !== null) return;
    const ended = once(this.process, 'exit');
    this.process.stdin.end();
    await ended;
  }
}
