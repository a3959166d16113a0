/** The line format of test/data/job-cases.txt and of a release's recorded jobs. test/data/README.md describes it. */
import { expandAlternatives, joinContinuedLines, parseReplayStep, type ReplayStep } from './steps.js';

const JOB_PHASES = ['waiting', 'paused', 'queued', 'running'] as const;
const JOB_SHAPES = ['single', 'double', 'copied', 'mapped', 'discovered', 'invoked'] as const;

export interface JobCase {
  /** The line that the case was parsed from. */
  text: string;
  phase: (typeof JOB_PHASES)[number];
  shape: (typeof JOB_SHAPES)[number];
  /** The request that is sent while the job is in that phase. */
  step: ReplayStep;
}

export function parseJobCase(text: string): JobCase {
  const [first, second, ...step] = text.split(' ');
  const phase = JOB_PHASES.find((name) => name === first);
  const shape = JOB_SHAPES.find((name) => name === second);
  if (!phase || !shape) throw new Error(`This line is not a job case: ${text}`);
  return { text, phase, shape, step: parseReplayStep(step.join(' ')) };
}

export function parseJobCases(text: string): JobCase[] {
  return joinContinuedLines(text).flatMap(expandAlternatives).map(parseJobCase);
}
