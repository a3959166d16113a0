/**
 * Decides what checks have shown of a tool and of a machine. Has no side effects.
 *
 * One difference proves little: a tool that picks one of two lines agrees with itself on both sides, and differs
 * between them, in one check of eight. A machine is therefore blamed only for several differences, in tools that other
 * machines get right. Only the node's own runs can show that a tool varies, so no volunteer can excuse itself.
 */

import type { ResultComparison } from '../rules/result-comparison.js';

/** After this many repeated differences, a machine loses the tool, or is suspended if the tool is stable elsewhere. */
export const STRIKES_MAX = 3;
/**
 * This many differences weigh as much, even if the volunteer's second runs agree with the node. Bad memory does that. A
 * tool that varies would almost surely have done so at the node by then.
 */
const DIFFERENCES_MAX = 8;
/** The agreeing results in a row that end a doubt. */
const AGREEMENTS_OWED = 10;
/** The agreeing results of other machines that make a tool stable. */
const AGREEMENTS_MIN = 2;
const VARYING_PARTS_MAX = 64;

/** A part that is empty on one side only. No variation of the content explains that. */
export const EMPTINESS_SUFFIX = ': emptiness';

/** Differences that nothing has explained. */
interface Doubt {
  part: string;
  /** The results that have differed from two equal runs at the node, and those of them that did so twice. */
  differences: number;
  strikes: number;
  agreementsOwed: number;
}

/** What checks have shown of one tool on one machine. */
interface MachineEvidence {
  agreements: number;
  doubt?: Doubt | undefined;
}

export interface CheckedToolRecord {
  /** `passed`: a result was confirmed. `varies`: results cannot be compared. `unfit`: the tool stays at nodes. */
  state?: 'passed' | 'varies' | 'unfit' | undefined;
  /** The parts of a result in which two runs at this node have differed. */
  varyingParts?: string[] | undefined;
  /** By PeerId. */
  machines?: Record<string, MachineEvidence> | undefined;
}

export type CheckFinding =
  /** The result differs only where the tool varies, if at all. `isConfirmed`: something could be compared. */
  | { is: 'explained'; isConfirmed: boolean; varyingParts: string[] }
  /** It differs from one run at the node (`doubt`) or from two (`difference`), and its repetition too (`strike`). */
  | { is: 'doubt' | 'difference' | 'strike'; part: string };

export function isVarying({ state, varyingParts = [] }: CheckedToolRecord): boolean {
  return state === 'varies' || varyingParts.length > 0;
}

/** Lists the differences in parts that have never varied at this node. */
export function listUnexplainedParts({ varyingParts = [] }: CheckedToolRecord, different: readonly string[]): string[] {
  return different.filter((part) => !varyingParts.includes(part));
}

/** Lists the parts in which a volunteer's result differs from two runs at a node that agree there. */
export function listStableDifferences(compared: {
  withFirst: ResultComparison;
  withSecond: ResultComparison;
  betweenOwn: ResultComparison;
}): string[] {
  const { withFirst, withSecond, betweenOwn } = compared;
  const [stable, differsAgain] = [new Set(betweenOwn.same), new Set(withSecond.different)];
  // If the tool varies, even the names of its files may, so only content that both own runs share is evidence.
  const isEvidence = (name: string) =>
    betweenOwn.different.length === 0 || stable.has(name) || name.endsWith(EMPTINESS_SUFFIX);
  return withFirst.different.filter((name) => differsAgain.has(name) && isEvidence(name));
}

/** Returns a tool's record after a check of the machine `peer`. */
export function addFinding(tool: CheckedToolRecord, peer: string, finding: CheckFinding): CheckedToolRecord {
  const { agreements = 0, doubt } = tool.machines?.[peer] ?? {};
  const isConfirmed = finding.is === 'explained' && finding.isConfirmed;
  const evidence = { agreements: agreements + Number(isConfirmed), doubt: updateDoubt(doubt, finding) };
  const machines = { ...tool.machines, [peer]: evidence };
  if (finding.is !== 'explained') return drawConclusions({ ...tool, machines });
  return drawConclusions({
    state: isConfirmed && tool.state !== 'unfit' ? 'passed' : (tool.state ?? 'varies'),
    varyingParts: [...new Set([...(tool.varyingParts ?? []), ...finding.varyingParts])].slice(0, VARYING_PARTS_MAX),
    machines,
  });
}

function updateDoubt(doubt: Doubt | undefined, finding: CheckFinding): Doubt | undefined {
  const { differences = 0, strikes = 0, agreementsOwed = 0 } = doubt ?? {};
  if (finding.is === 'doubt') return doubt ?? { part: finding.part, differences, strikes, agreementsOwed };
  if (finding.is !== 'explained') {
    const counts = { differences: differences + 1, strikes: strikes + Number(finding.is === 'strike') };
    return { part: finding.part, ...counts, agreementsOwed: AGREEMENTS_OWED };
  }
  const agreed = Number(finding.isConfirmed);
  if (doubt === undefined || agreementsOwed <= agreed) return undefined;
  return { ...doubt, strikes: Math.max(0, strikes - agreed), agreementsOwed: agreementsOwed - agreed };
}

/** Drops the doubts that the tool's variation explains, and keeps a tool at nodes that depends on its machine. */
function drawConclusions(tool: CheckedToolRecord): CheckedToolRecord {
  const machines = { ...tool.machines };
  for (const [peer, { agreements, doubt }] of Object.entries(machines))
    if (doubt && tool.varyingParts?.includes(doubt.part)) machines[peer] = { agreements };
  const next = { ...tool, machines };
  const barred = Object.keys(machines).filter((peer) => isBarred(next, peer) && !isStableWithout(next, peer));
  return barred.length > 1 ? { ...next, state: 'unfit' } : next;
}

/** Whether the machine gets no further jobs of the tool. */
export function isBarred(tool: CheckedToolRecord, peer: string): boolean {
  return countStrikes(tool, peer) >= STRIKES_MAX;
}

/** Whether other machines' results are needed to tell if a difference is due to the tool or to its machine. */
export function isDisputed(tool: CheckedToolRecord): boolean {
  const machines = Object.values(tool.machines ?? {});
  return machines.some(({ doubt }) => doubt) && countAgreements(machines) < AGREEMENTS_MIN;
}

/** Counts a machine's repeated differences if the tool is stable elsewhere. They add up over all tools. */
export function countFaults(tool: CheckedToolRecord, peer: string): number {
  const strikes = countStrikes(tool, peer);
  return strikes > 0 && tool.state !== 'unfit' && isStableWithout(tool, peer) ? strikes : 0;
}

function countStrikes({ machines }: CheckedToolRecord, peer: string): number {
  const { differences = 0, strikes = 0 } = machines?.[peer]?.doubt ?? {};
  return differences >= DIFFERENCES_MAX ? STRIKES_MAX : strikes;
}

function isStableWithout({ machines = {} }: CheckedToolRecord, peer: string): boolean {
  const others = Object.entries(machines).flatMap(([one, evidence]) => (one === peer ? [] : evidence));
  const witnesses = others.filter(({ agreements, doubt }) => agreements > 0 && !doubt);
  return countAgreements(others) >= AGREEMENTS_MIN && witnesses.length > others.filter(({ doubt }) => doubt).length;
}

function countAgreements(machines: readonly MachineEvidence[]): number {
  return machines.reduce((sum, { agreements, doubt }) => sum + (doubt ? 0 : agreements), 0);
}
