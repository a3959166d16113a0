/** Minimal job handler for floor.ts: passes each script to a waiting shell, and reports when it received the job. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmdirSync, unlinkSync, writeFileSync } from 'node:fs';
import { getSystemMonotonicMs } from './job-pickup-recorder.js';

export interface BaselineJob {
  folder: string;
  script: string;
}

// Like the real supervisor, the shell forks before the job arrives. The arguments are the sandbox's command, if any.
const shell = spawn(
  '/bin/sh',
  ['-c', 'while (IFS= read -r file && exec "$@" /bin/sh "$file"); do echo; done', 'sh', ...process.argv.slice(2)],
  {
    stdio: ['pipe', 'pipe', 'inherit'],
  },
);

process.on('message', async ({ folder, script }: BaselineJob) => {
  const pickedAt = getSystemMonotonicMs();
  const file = `${folder}/script.sh`;
  mkdirSync(folder);
  writeFileSync(file, script);
  shell.stdin.write(`${file}\n`);
  await once(shell.stdout, 'data');
  unlinkSync(file);
  rmdirSync(folder);
  process.send?.(pickedAt);
});
process.on('disconnect', () => shell.stdin.end());
