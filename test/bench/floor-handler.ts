/** The handler of floor.ts: gives each script to one shell that waits, and says when it got the message. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmdirSync, unlinkSync, writeFileSync } from 'node:fs';
import { machineMs } from './receipts.js';

export interface FloorRun {
  folder: string;
  script: string;
}

// As the product's supervisor does, it forks before the job comes.
const shell = spawn('/bin/sh', ['-c', 'while (IFS= read -r file && exec /bin/sh "$file"); do echo; done'], {
  stdio: ['pipe', 'pipe', 'inherit'],
});

process.on('message', async ({ folder, script }: FloorRun) => {
  const pickedAt = machineMs();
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
