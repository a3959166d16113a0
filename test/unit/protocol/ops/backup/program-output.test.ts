/** Tests the reading of a program's output into reused buffers. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { readProgramOutput } from '../../../../../protocol/ops/backup/program-output.js';
import { BLOB_CHUNK_BYTES } from '../../../../../protocol/wire/limits.js';

it.each([0, 1, 4 * BLOB_CHUNK_BYTES, 5 * BLOB_CHUNK_BYTES + 100])(
  'yields %i bytes unchanged, although the program exits while a part is in use',
  async (size) => {
    const content = createHash('shake256', { outputLength: size }).digest();
    const child = spawn('cat');
    const exited = once(child, 'exit');
    child.stdin.end(content);
    let read = Buffer.alloc(0);
    for await (const part of readProgramOutput(child.stdout)) {
      if (read.length >= 3 * BLOB_CHUNK_BYTES) await exited;
      read = Buffer.concat([read, part]);
    }
    expect(read.equals(content)).toBe(true);
  },
);
