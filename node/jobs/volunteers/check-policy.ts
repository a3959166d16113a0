/** Decides which of a volunteer's results are checked, and what a check has shown. Has no side effects. */

import type { ResultComparison } from '../rules/result-comparison.js';

/** How long a failed check makes a tool suspect. */
const SUSPICION_MS = 7 * 24 * 3_600_000;

/** What checks have shown of a tool on volunteers. */
export interface CheckedToolRecord {
  /** `passed`: a result was confirmed. `varies`: results cannot be compared. `unfit`: the tool stays at nodes. */
  state?: 'passed' | 'varies' | 'unfit' | undefined;
  /** The latest volunteer that failed a check of this tool, and when. */
  failure?: { peer: string; at: number } | undefined;
}

export interface ResultHandlingInput {
  volunteer: { hasPassed: boolean; isCheckOwed: boolean; checks: number };
  tool: CheckedToolRecord['state'];
  /**
   * Whether an output is empty, and no check has compared this volunteer's results of this tool yet. A pipeline that
   * calls a program which the wrapper does not declare, and the machine lacks, succeeds with such an output.
   */
  isDoubtful: boolean;
  /** False if an input has been deleted since the run, so that a check would pause or fail the job. */
  hasInputs: boolean;
  /** The checks in progress: of this volunteer, of this tool, and of this volunteer after a difference. */
  running: { ofVolunteer: boolean; ofTool: boolean; afterDifference: boolean };
  checkEvery: number;
  /** A random number in [0, 1). */
  draw: number;
}

/** `hold` means that the decision is repeated when a check has ended. */
export function decideResultHandling(input: ResultHandlingInput): 'accept' | 'check' | 'hold' {
  const { volunteer, tool, isDoubtful, hasInputs, running, checkEvery, draw } = input;
  if (running.afterDifference) return 'hold';
  if (tool === 'unfit') return 'check';
  // A tool that varies proves nothing, so an unproven volunteer's check stays owed until it runs another.
  const canProve = tool !== 'varies';
  if (!volunteer.hasPassed && (canProve || volunteer.checks === 0)) return running.ofVolunteer ? 'hold' : 'check';
  if (tool === undefined) return running.ofTool ? 'hold' : 'check';
  if (isDoubtful) return running.ofVolunteer ? 'hold' : 'check';
  if (!hasInputs) return 'accept';
  if (canProve && volunteer.isCheckOwed && !running.ofVolunteer) return 'check';
  return draw * checkEvery < 1 ? 'check' : 'accept';
}

/** Whether bash or dash has reported a missing program. That need not change a pipeline's exit status. */
export function reportsMissingProgram(stderr: string): boolean {
  return /: command not found$|: \d+: [^\s:]+: not found$/m.test(stderr);
}

export type CheckVerdict =
  | { is: 'passed' }
  /** The node's runs differ too. `isPartlyConfirmed`: some output does not vary, and the volunteer has it right. */
  | { is: 'inconclusive'; isPartlyConfirmed: boolean }
  | { is: 'failed'; part: string };

/** Judges a volunteer's result that differs from a node's first run, by the node's second run. */
export function judgeDifference(compared: {
  withFirst: ResultComparison;
  withSecond: ResultComparison;
  betweenOwn: ResultComparison;
}): CheckVerdict {
  const { withFirst, withSecond, betweenOwn } = compared;
  const [stable, differsAgain] = [new Set(betweenOwn.same), new Set(withSecond.different)];
  // If the tool varies, even the names of its files may, so only content that both own runs share is evidence.
  const part = withFirst.different.find(
    (name) => differsAgain.has(name) && (betweenOwn.different.length === 0 || stable.has(name)),
  );
  if (part !== undefined) return { is: 'failed', part };
  return { is: 'inconclusive', isPartlyConfirmed: withFirst.same.length > 0 };
}

/**
 * Returns a tool's record after a verdict. If two machines fail the same tool, it probably depends on its machine, for
 * example by printing the host's name. The second is then excused, unless it already was since its last pass.
 */
export function updateToolRecord(
  { state, failure }: CheckedToolRecord,
  verdict: CheckVerdict,
  { peer, wasExcused, now }: { peer: string; wasExcused: boolean; now: number },
): { tool: CheckedToolRecord; isExcused: boolean } {
  if (verdict.is === 'failed') {
    const isSuspect = failure !== undefined && failure.peer !== peer && now - failure.at < SUSPICION_MS;
    const isExcused = state === 'unfit' || (isSuspect && !wasExcused);
    return { tool: { state: isExcused ? 'unfit' : state, failure: { peer, at: now } }, isExcused };
  }
  const isConfirmed = verdict.is === 'passed' || verdict.isPartlyConfirmed;
  const next = state === 'unfit' ? state : isConfirmed || state === 'passed' ? 'passed' : 'varies';
  return { tool: { state: next, failure }, isExcused: false };
}
