import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { compileEntry } from '../../fixtures/compile.js';

it('a command delivers all of a large output to a slow reader before it exits', async () => {
  const child = spawn(process.execPath, [compileEntry('test/integration/bin/long-answer.ts')], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const exited = once(child, 'exit');
  // Do not read stdout until the command has queued all its output.
  await once(child.stderr, 'data');
  let bytes = 0;
  for await (const chunk of child.stdout) bytes += (chunk as Buffer).length;
  expect(bytes).toBe(4 * 2 ** 20);
  expect((await exited)[0]).toBe(3);
});
