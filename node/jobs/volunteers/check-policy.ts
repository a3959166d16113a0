/** Decides which of a volunteer's results are checked, and what a check has shown. Has no side effects. */

import type { ResultComparison } from '../rules/result-comparison.js';

/**
 * What checks have shown of a tool on volunteers. `passed`: a result was confirmed. `varies`: its results cannot be
 * compared. `doubted`: its first result differed. `unfit`: that happened on a second machine, so it stays at nodes.
 */
export type CheckedToolState = 'passed' | 'varies' | 'doubted' | 'unfit';

export interface ResultHandlingInput {
  volunteer: { hasPassed: boolean; isCheckOwed: boolean; checks: number };
  tool: CheckedToolState | undefined;
  /** The checks in progress: of this volunteer, of this tool, and of this volunteer after a difference. */
  running: { ofVolunteer: boolean; ofTool: boolean; afterDifference: boolean };
  checkEvery: number;
  /** A random number in [0, 1). */
  draw: number;
}

/** `hold` means that the decision is repeated when a check has ended. */
export function decideResultHandling(input: ResultHandlingInput): 'accept' | 'check' | 'hold' {
  const { volunteer, tool, running, checkEvery, draw } = input;
  if (running.afterDifference) return 'hold';
  if (tool === 'unfit') return 'check';
  // A tool that varies proves nothing, so an unproven volunteer's check stays owed until it runs another.
  const canProve = tool !== 'varies';
  if (!volunteer.hasPassed && (canProve || volunteer.checks === 0)) return running.ofVolunteer ? 'hold' : 'check';
  if (tool === undefined || tool === 'doubted') return running.ofTool ? 'hold' : 'check';
  if (canProve && volunteer.isCheckOwed && !running.ofVolunteer) return 'check';
  return draw * checkEvery < 1 ? 'check' : 'accept';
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

/** Returns a tool's state after a verdict, and whether the tool and not the volunteer is to blame for a failure. */
export function updateToolState(
  state: CheckedToolState | undefined,
  verdict: CheckVerdict,
): { state: CheckedToolState; isToolAtFault: boolean } {
  if (verdict.is === 'failed') {
    const isToolAtFault = state === 'doubted' || state === 'unfit';
    return { state: isToolAtFault ? 'unfit' : (state ?? 'doubted'), isToolAtFault };
  }
  const isConfirmed = verdict.is === 'passed' || verdict.isPartlyConfirmed;
  return { state: isConfirmed || state === 'passed' ? 'passed' : 'varies', isToolAtFault: false };
}
