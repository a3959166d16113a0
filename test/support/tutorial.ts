/** Extracts the commands from a documentation page and runs them in one shell. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { PROCESS_HANG_MS } from './deadlines.js';

const DONE = 'the block has ended\n';

export interface TutorialStep {
  commands: string;
  /** The output that the page shows for the commands. Empty if they print nothing. */
  shown: string;
}

/** Parses a page's `sh` blocks and their `text` output. Throws on any other block, so that no command goes untested. */
export function parseTutorialSteps(page: string): TutorialStep[] {
  const steps: TutorialStep[] = [];
  for (const [, kind, text = ''] of page.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)) {
    const last = steps.at(-1);
    if (kind === 'sh') steps.push({ commands: text, shown: '' });
    else if (kind === 'text' && last?.shown === '') last.shown = text;
    else throw new Error(`This block is neither commands nor their output:\n${text}`);
  }
  return steps;
}

/**
 * Whether actual output matches the documented output. `…` matches part of a line, or alone any number of lines. Runs
 * of spaces are equivalent.
 */
export function matchesDocumentedOutput(shown: string, printed: string): boolean {
  const literal = (text: string) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&').replace(/ +/g, ' +');
  const lines = shown.split('\n').slice(0, -1);
  const pattern = lines.map((line) =>
    line === '…' ? '(?:.*\\n)*' : `${line.split('…').map(literal).join('.*')} *\\n`,
  );
  return new RegExp(`^${pattern.join('')}$`).test(printed);
}

/** A bash process that exits at the first failing command. All its children share its process group. */
export class TutorialShell {
  private readonly child: ChildProcessWithoutNullStreams;
  private readonly exited: Promise<unknown>;
  private printed = '';

  constructor({ cwd, home, user }: { cwd: string; home: string; user: number | undefined }) {
    // The clone and Node.js may be in root's home folder, so the user retains the capability to read files.
    const reads = ['--inh-caps=+dac_read_search', '--ambient-caps=+dac_read_search'];
    const asUser = user === undefined ? [] : [`--reuid=${user}`, `--regid=${user}`, '--clear-groups', ...reads];
    const env = { HOME: home, PATH: `${dirname(process.execPath)}:/usr/local/bin:/usr/bin:/bin`, LC_ALL: 'C.UTF-8' };
    this.child = spawn('setpriv', [...asUser, 'bash', '--norc', '-e', '-o', 'pipefail'], { cwd, env, detached: true });
    this.exited = once(this.child, 'exit');
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.printed += text;
      });
    }
    this.child.stdin.write('exec 2>&1\n');
  }

  /** Runs commands and returns their combined stdout and stderr. */
  async run(commands: string): Promise<string> {
    this.printed = '';
    this.child.stdin.write(`{\n${commands}\n} < /dev/null\nprintf '${DONE}'\n`);
    const signal = AbortSignal.timeout(PROCESS_HANG_MS);
    const failed = this.exited.then(() => 'failed');
    while (!this.printed.endsWith(DONE)) {
      const more = once(this.child.stdout, 'data', { signal }).catch(() => 'timed out');
      const what = await Promise.race([more, failed]);
      if (typeof what === 'string') throw new Error(`These commands ${what}:\n${commands}\n${this.printed}`);
    }
    return this.printed.slice(0, -DONE.length);
  }

  async end(): Promise<void> {
    try {
      if (this.child.pid !== undefined) process.kill(-this.child.pid, 'SIGKILL');
    } catch {
      // The process group has already exited.
    }
    await this.exited;
  }
}
