/** Waits for the end of a run, whichever runner has it and whichever process started it. */
import { constants } from 'node:os';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { RunSpec } from '../run-spec.js';
import type { Runner } from '../runners/runner.js';
import type { ActiveRun } from './active-run.js';
import { FillingWatch } from './full-disk.js';
import { type Marks, markStopped, readMarks, type StopReason } from './run-state.js';
import type { EndFacts } from './tool-end.js';

/** So long a batch system is waited for to say why it ended a tool, and a shared disk to show the last marks. */
const LAST_WORD_MS = 30_000;
const MARKS_LATE_MS = 2000;

/**
 * Resolves when no process of it is left, with the runner's word if that was needed. When the handler ends it resolves at once,
 * and the run goes on.
 */
export async function followRun(
  deps: { runner: Runner; clock: Clock; freeBytes: (folder: string) => Promise<number> },
  { spec, id, active }: { spec: RunSpec; id: string; active: ActiveRun },
  events: { started(): void; queued(why: string): void },
): Promise<EndFacts['gone']> {
  const { runner, clock } = deps;
  const { folder, batch } = spec;
  const stop = (reason: StopReason) => {
    markStopped(folder, reason);
    runner.cancel(spec, id);
  };
  const onAbort = () => {
    if (!active.isLeft) stop('cancel');
  };
  if (active.signal.aborted) onAbort();
  else active.signal.addEventListener('abort', onAbort, { once: true });
  const filling = new FillingWatch(deps.freeBytes, spec);
  let told: string | undefined;
  let doneAt: number | undefined;
  let gone: EndFacts['gone'];
  for (let isFirst = true; !active.isLeft; isFirst = false) {
    const marks = marksOf(folder);
    if (marks === undefined) {
      if (active.signal.aborted) break;
      await sleep(clock, MARKS_LATE_MS);
      continue;
    }
    if (told !== 'started' && (batch === undefined || marks.group !== undefined)) {
      told = 'started';
      events.started();
    }
    if (marks.isDone) doneAt ??= clock.monotonic();
    const mayKnowMore = batch !== undefined && !active.signal.aborted && isEndedFromOutside(marks);
    if (doneAt !== undefined && (!mayKnowMore || clock.monotonic() - doneAt > LAST_WORD_MS)) break;
    const state = await runner.state(spec, id);
    if (state.is === 'gone') {
      if (batch !== undefined && !marks.isDone) await sleep(clock, MARKS_LATE_MS);
      gone = state;
      break;
    }
    if (told !== 'started') {
      // Should it begin after all, its supervisor sees the mark first.
      if (active.signal.aborted) break;
      if (state.is === 'queued' && state.why !== told) {
        told = state.why;
        events.queued(told);
      }
    } else if (!isFirst && marks.stopped === undefined && (await filling.isFilling())) stop('filled');
    await runner.changed(spec, id);
  }
  active.signal.removeEventListener('abort', onAbort);
  if (!active.isLeft) await runner.release(spec, id);
  return gone;
}

/** Undefined while they cannot be read: a shared disk that stumbles must not end a run of days. Its owner can still cancel it. */
function marksOf(folder: string): Marks | undefined {
  try {
    return readMarks(folder);
  } catch {
    return undefined;
  }
}

function isEndedFromOutside({ stopped, exitCode }: Marks): boolean {
  if (stopped !== undefined) return stopped === 'signal';
  return exitCode === 128 + constants.signals.SIGKILL || exitCode === 128 + constants.signals.SIGTERM;
}
