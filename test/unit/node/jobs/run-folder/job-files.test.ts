import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { removeJobRunFolders } from '../../../../../node/jobs/run-folder/run-state.js';

it("a run's read-only folders are removed, and those that it links to are not touched", async () => {
  // Permissions do not stop root.
  const user = process.geteuid?.() ?? 0;
  process.seteuid?.(user || 65_534);
  onTestFinished(() => process.seteuid?.(user));
  const folder = mkdtempSync('/tmp/galaxy-job-files-');
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const at = (path: string) => join(folder, path);
  mkdirSync(at('reference'), 0o500);
  mkdirSync(at('run/a/b'), { recursive: true });
  writeFileSync(at('run/a/b/reads'), 'ACGT');
  symlinkSync(at('reference'), at('run/a/link'));
  chmodSync(at('run/a/b'), 0);
  chmodSync(at('run/a'), 0o500);
  await removeJobRunFolders(at('run'));
  expect([readdirSync(folder), statSync(at('reference')).mode & 0o777]).toEqual([['reference'], 0o500]);
});
