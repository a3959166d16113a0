/** Waits for a run to finish, regardless of its runner and of the process that started it. */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { STALE_FILE_WAIT_MS } from '../run-folder/file-sizes.js';
import {
  type JobRunMarkerFileState,
  type JobRunStopReason,
  readJobRunMarkerFiles,
  writeStopMarker,
} from '../run-folder/run-state.js';
import type { JobRunSpec } from '../run-spec.js';
import type { JobRunner } from '../runners/runner.js';
import type { ActiveJobRun } from './active-run.js';
import { DiskFillingJobDetector } from './full-disk.js';
import type { ToolExitEvidence } from './tool-exit.js';

/** How long to wait for marker files to become visible on a shared disk. */
const MARKER_DELAY_MS = 2000;

/**
 * Waits until all of the run's processes have exited, and returns the runner's final state if it was queried. Resolves
 * immediately, leaving the run alive, if the handler exits.
 */
export async function waitForRunExit(
  deps: { runner: JobRunner; clock: Clock; freeBytes: (folder: string) => Promise<number> },
  { spec, id, active }: { spec: JobRunSpec; id: string; active: ActiveJobRun },
  events: { started(): void; queued(why: string): void },
): Promise<ToolExitEvidence['gone']> {
  const { runner, clock } = deps;
  const { folder, batch } = spec;
  const stop = (reason: JobRunStopReason) => {
    writeStopMarker(folder, reason);
    runner.cancel(spec, id);
  };
  const onAbort = () => {
    if (!active.isLeft) stop('cancel');
  };
  if (active.signal.aborted) onAbort();
  else active.signal.addEventListener('abort', onAbort, { once: true });
  const filling = new DiskFillingJobDetector(deps.freeBytes, spec);
  let reported: string | undefined;
  let gone: ToolExitEvidence['gone'];
  for (let isFirst = true; !active.isLeft; isFirst = false) {
    const marks = tryReadMarkers(folder);
    if (marks === undefined) {
      if (active.signal.aborted) break;
      await sleep(clock, MARKER_DELAY_MS);
      continue;
    }
    if (reported !== 'started' && (batch === undefined || marks.group !== undefined)) {
      reported = 'started';
      events.started();
    }
    // A batch system's final state decides even after exit code 0, because a pipeline can succeed with partial data
    // after one of its processes was killed.
    const needsFinalState = batch !== undefined && !active.signal.aborted && (marks.stopped ?? 'signal') === 'signal';
    if (marks.isDone && !needsFinalState) break;
    const state = await runner.state(spec, id, marks.isDone);
    if (state.is === 'gone') {
      // A supervisor that ended by itself has written its markers, but NFS may take a minute to show them.
      const waitMs = state.isInterrupted || state.failure ? MARKER_DELAY_MS : STALE_FILE_WAIT_MS;
      for (let ms = 0; batch !== undefined && ms < waitMs && !tryReadMarkers(folder)?.isDone; ms += MARKER_DELAY_MS) {
        await sleep(clock, MARKER_DELAY_MS);
        if (active.signal.aborted) break;
      }
      gone = state;
      break;
    }
    if (reported !== 'started') {
      // If the cancelled run starts anyway, its supervisor will see the stop marker first.
      if (active.signal.aborted) break;
      if (state.is === 'queued' && state.why !== reported) {
        reported = state.why;
        events.queued(reported);
      }
    } else if (!isFirst && !marks.isDone && marks.stopped === undefined && (await filling.isFilling())) stop('filled');
    await runner.changed(spec, id);
  }
  active.signal.removeEventListener('abort', onAbort);
  if (!active.isLeft) await runner.release(spec, id);
  return gone;
}

/** Reads the run's marker files, or returns undefined on an error: a shared disk glitch must not fail a long run. */
function tryReadMarkers(folder: string): JobRunMarkerFileState | undefined {
  try {
    return readJobRunMarkerFiles(folder);
  } catch {
    return undefined;
  }
}
