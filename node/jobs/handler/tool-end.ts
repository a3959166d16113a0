/** What a run's marks, and its runner's last word, say of how its tool ended. Pure. */
import { constants } from 'node:os';
import type { Failure } from '../destination.js';
import type { RunSpec } from '../run-spec.js';
import { describeMs } from '../runners/local.js';
import type { RunState } from '../runners/runner.js';
import type { Marks } from './run-state.js';

export interface ToolEnd {
  /** null: it was ended by a signal, or did not say. */
  exitCode: number | null;
  signal: string | null;
  /** It did not end by itself. `room`: for want of room on the disk. */
  stopped?: { by: 'limit' | 'room'; message: string; failure: Failure };
}

export interface EndFacts {
  marks: Marks;
  /** Asked for when the marks do not say enough. */
  gone: Extract<RunState, { is: 'gone' }> | undefined;
  /** The shell saw it die of a signal; an exit code alone can be the tool's own. */
  isSignalled: boolean;
  logBytes: { stdout: number; stderr: number };
  /** The size of its largest output. */
  outputBytes: number;
}

export const FILLED = 'The job filled the disk that it works on and was stopped. What it had written is removed.';

/** `lost`: nothing of the job's own ended it, so another attempt may end well. */
export function toolEnd(spec: RunSpec, facts: EndFacts): ToolEnd | { lost: string } {
  const { marks, gone, isSignalled } = facts;
  const code = marks.exitCode;
  const isKilled = code !== undefined && code > 128 && (isSignalled || code === 128 + constants.signals.SIGKILL);
  const end = { exitCode: isKilled ? null : (code ?? null), signal: isKilled ? signalName(code - 128) : null };
  const stopped = stoppedBy(spec, facts, end);
  if (stopped !== undefined) return { ...end, stopped };
  if (marks.stopped === 'signal' || marks.stopped === 'cancel') return { lost: gone?.why ?? 'it was told to end' };
  return code === undefined || !marks.isDone ? { lost: gone?.why ?? 'it left no word' } : end;
}

function stoppedBy({ limits, work }: RunSpec, facts: EndFacts, end: ToolEnd): ToolEnd['stopped'] {
  const { marks, gone, logBytes, outputBytes } = facts;
  const limit = (message: string, failure: Failure = 'unknown_error') => ({ by: 'limit' as const, message, failure });
  // One process of a pipe may be killed while the last one ends well, with half of the data.
  const place = work.kind === 'command' ? work.place : undefined;
  const isEngineKill = place?.kind === 'container' && place.limits && end.signal === 'SIGKILL' && !marks.stopped;
  if (marks.isOutOfMemory || gone?.failure === 'memory_limit_reached' || isEngineKill) {
    const allowed =
      limits.memoryMbMax === undefined ? 'than it may have' : `than the ${limits.memoryMbMax} MB it may have`;
    return limit(`The job ran out of memory: it used more ${allowed}, and was killed.`, 'memory_limit_reached');
  }
  if (marks.stopped === 'walltime' || gone?.failure === 'walltime_reached') {
    const allowed = limits.walltimeMs === null ? '' : `the ${describeMs(limits.walltimeMs)} `;
    return limit(`The job ran longer than ${allowed}it may take.`, 'walltime_reached');
  }
  for (const [log, name] of [
    ['stdout', 'output'],
    ['stderr', 'error'],
  ] as const) {
    if (marks.stopped === log || logBytes[log] > limits.logBytesMax) {
      return limit(`The tool wrote more than ${limits.logBytesMax} bytes to its standard ${name} and was stopped.`);
    }
  }
  if (marks.stopped === 'output' || outputBytes > (limits.outputBytesMax ?? Number.POSITIVE_INFINITY)) {
    return limit(`An output grew beyond the ${limits.outputBytesMax} bytes that it may have, and the job was stopped.`);
  }
  if (marks.stopped === 'filled' || marks.stopped === 'room') {
    return { by: 'room', message: FILLED, failure: 'unknown_error' };
  }
  return gone?.failure === undefined ? undefined : limit(`The job was ended: ${gone.why}.`, gone.failure);
}

function signalName(number: number): string {
  return Object.entries(constants.signals).find(([, one]) => one === number)?.[0] ?? String(number);
}
