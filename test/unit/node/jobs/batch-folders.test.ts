import { expect, it, vi } from 'vitest';
import { BatchFolderChooser } from '../../../../node/jobs/dispatch/batch-folders.js';
import type { TrackedJob } from '../../../../node/jobs/queue/tracked.js';
import type { JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('jobs return to the shared folder some time after a failure there', () => {
  const clock = new ManualClock();
  const folders = new BatchFolderChooser({ clock, logger: { warn: vi.fn() } }, { sharedJobsFolder: '/shared' });
  const [failed, later] = [{} as TrackedJob, {} as TrackedJob];
  folders.tryOther(failed, { localPath: '/data' } as JobRunSpec);
  folders.noteStart(failed, { batch: {} } as JobRunSpec);
  expect(folders.choose(later)).toBeUndefined();
  clock.advance(15 * 60_000);
  expect(folders.choose(later)).toBe('/shared');
});
