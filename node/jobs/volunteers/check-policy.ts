/** Decides which of a volunteer's results are checked. Has no side effects. */

import { type CheckedToolRecord, isDisputed } from './verdicts.js';

/** A probed machine's first check waits for a quiet moment, but for no more than this many results. */
const UNPROVEN_RESULTS_MAX = 3;
/** Bundled tools are known to work in a volunteer's sandbox, so their first check can wait for this many results. */
const BUNDLED_RESULTS_MAX = 8;

export interface ResultHandlingInput {
  volunteer: { peer: string; isProbed?: boolean | undefined; hasPassed: boolean; isCheckOwed: boolean; jobs: number };
  tool: CheckedToolRecord;
  /** For a bundled tool, the number of its results that were accepted before its first check. */
  bundledResults: number | undefined;
  /** A pipeline that calls a program which the wrapper does not declare, and the machine lacks, leaves such an output. */
  hasEmptyOutput: boolean;
  /** False if an input has been deleted since the run, so that a check would pause or fail the job. */
  hasInputs: boolean;
  /** What is in progress: this volunteer's probe, and checks of this volunteer, of this tool, and of the two together. */
  running: { probe: boolean; ofVolunteer: boolean; ofTool: boolean; ofBoth: boolean };
  /** Whether the checks of this tool are stuck behind other jobs at this node. */
  isSponsorBusy: boolean;
  /** Whether this node has had no check to run since the job began. */
  isQuiet: boolean;
  checkEvery: number;
  /** A random number in [0, 1), drawn once for each run. */
  draw: number;
}

/** `hold` means that the decision is repeated later. */
export function decideResultHandling(input: ResultHandlingInput): 'accept' | 'check' | 'hold' {
  const { volunteer, tool, bundledResults, hasInputs, running } = input;
  const earlier = tool.machines?.[volunteer.peer];
  if (tool.state === 'unfit' || (hasInputs && input.draw * input.checkEvery < 1)) return 'check';

  // A result that there is a reason to doubt is never accepted, however busy this node is.
  if (running.probe) return 'hold';
  if (earlier?.doubt || (input.hasEmptyOutput && !earlier)) return running.ofBoth ? 'hold' : 'check';
  const needsWitness =
    isDisputed(tool) && (tool.state === undefined || (hasInputs && !(running.ofTool && input.isSponsorBusy)));
  if (needsWitness) return running.ofTool ? 'hold' : 'check';
  if (!volunteer.isProbed && !volunteer.hasPassed && !earlier) return running.ofVolunteer ? 'hold' : 'check';

  if (tool.state === undefined && bundledResults === undefined) {
    if (!running.ofTool) return 'check';
    if (!input.isSponsorBusy) return 'hold';
  }
  if (!hasInputs || running.ofVolunteer || tool.state === 'varies') return 'accept';
  const isToolDue = tool.state === undefined && !running.ofTool && (bundledResults ?? 0) >= BUNDLED_RESULTS_MAX;
  // If all new machines were checked at once, this node would run their whole first wave again.
  const isMachineDue =
    !volunteer.hasPassed && earlier?.agreements !== 0 && (input.isQuiet || volunteer.jobs >= UNPROVEN_RESULTS_MAX);
  return isToolDue || isMachineDue || volunteer.isCheckOwed ? 'check' : 'accept';
}

/** Whether bash or dash has reported a missing program. That need not change a pipeline's exit status. */
export function reportsMissingProgram(stderr: string): boolean {
  return /: command not found$|: \d+: [^\s:]+: not found$/m.test(stderr);
}
