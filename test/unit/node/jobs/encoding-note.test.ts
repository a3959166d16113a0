import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { getDisplayedStderr } from '../../../../node/api/serializers/job.js';
import { findEncodingNote } from '../../../../node/jobs/outputs/encoding-note.js';
import type { JobRunSpec } from '../../../../node/jobs/run-spec.js';
import type { JobRecord } from '../../../../protocol/account/records.js';

it('beyond the byte limit, only a report of grep gives the note, which stays out of stderr', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-encoding-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const input = join(folder, 'input');
  writeFileSync(input, gzipSync(Buffer.from(`${'a'.repeat(200_000)}é`, 'latin1')));
  const work = { kind: 'command', textInputs: [input], command: { script: 'zgrep a input', configFiles: [] } };
  const find = (stderr: string) =>
    findEncodingNote({ folder, work } as unknown as JobRunSpec, () => stderr, new AbortController().signal, 100_000);
  expect(await find('')).toBeUndefined();
  const message = await find('grep: input: binary file matches');
  expect(message).toContain('not UTF-8');
  expect(getDisplayedStderr({ message, stderr: 'own' } as JobRecord['outcome'])).toBe('own');
});
