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
const VARYING_OPTIONS_MAX = 200;
/** A tool that has varied with this many sets of options is expected to vary with new ones too. */
const VARYING_OPTIONS_TYPICAL = 3;

/** A part that is empty on one side only. No variation of the content explains that. */
export const EMPTINESS_SUFFIX = ': emptiness';

/** Differences that nothing has explained. */
interface Doubt {
  part: string;
  /** The digest of the options of the jobs that have differed, if all had the same. */
  options?: string | undefined;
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
  /** The same, by the digest of the jobs' options. Only these excuse a difference. Absent up to 0.5.0. */
  variations?: Record<string, string[]> | undefined;
  /** By PeerId. */
  machines?: Record<string, MachineEvidence> | undefined;
}

/** Without `options`, a finding holds for all jobs of its tool. */
export type CheckFinding = CheckedDifference & { options?: string | undefined };

type CheckedDifference =
  /** The result differs only where the tool varies, if at all. `isConfirmed`: something could be compared. */
  | { is: 'explained'; isConfirmed: boolean; varyingParts: readonly string[] }
  /** It differs from one run at the node (`doubt`) or from two (`difference`), and its repetition too (`strike`). */
  | { is: 'doubt' | 'difference' | 'strike'; part: string };

export function isVarying({ state, varyingParts = [] }: CheckedToolRecord): boolean {
  return state === 'varies' || varyingParts.length > 0;
}

/** Returns what is known of the tool's jobs with these options. One random option says nothing about the others. */
export function narrowToOptions(tool: CheckedToolRecord, options: string | undefined): CheckedToolRecord {
  if (options === undefined) return tool;
  const { state, variations = {} } = tool;
  const varyingParts = variations[options] ?? [];
  const isOpen =
    state === 'varies' && varyingParts.length === 0 && Object.keys(variations).length < VARYING_OPTIONS_TYPICAL;
  return { ...tool, varyingParts, state: isOpen ? undefined : state };
}

/** Lists the differences in parts that have never varied at this node with these options. */
export function listUnexplainedParts(
  tool: CheckedToolRecord,
  different: readonly string[],
  options?: string,
): string[] {
  const { varyingParts = [] } = narrowToOptions(tool, options);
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
  const counted = isCountedAnew(tool, doubt, finding) ? undefined : doubt;
  const evidence = { agreements: agreements + Number(isConfirmed), doubt: updateDoubt(counted, finding) };
  const machines = { ...tool.machines, [peer]: evidence };
  if (finding.is !== 'explained') return drawConclusions({ ...tool, machines });
  return drawConclusions({
    state: isConfirmed && tool.state !== 'unfit' ? 'passed' : (tool.state ?? 'varies'),
    varyingParts: addParts(tool.varyingParts, finding.varyingParts),
    variations: addVariation(tool, finding.options, finding.varyingParts),
    machines,
  });
}

/**
 * In a part that has varied with other options, differences add up only among jobs with the same options. Otherwise a
 * random tool would collect strikes by chance, as long as each job has new options.
 */
function isCountedAnew(
  { varyingParts = [] }: CheckedToolRecord,
  doubt: Doubt | undefined,
  finding: CheckFinding,
): boolean {
  const isCounted = finding.is === 'difference' || finding.is === 'strike';
  return isCounted && varyingParts.includes(finding.part) && doubt?.options !== finding.options;
}

function addParts(known: readonly string[] = [], added: readonly string[]): string[] {
  return [...new Set([...known, ...added])].slice(0, VARYING_PARTS_MAX);
}

function addVariation({ variations }: CheckedToolRecord, options: string | undefined, parts: readonly string[]) {
  if (options === undefined || parts.length === 0) return variations;
  const all = { ...variations, [options]: addParts(variations?.[options], parts) };
  return Object.fromEntries(Object.entries(all).slice(-VARYING_OPTIONS_MAX));
}

function updateDoubt(doubt: Doubt | undefined, finding: CheckFinding): Doubt | undefined {
  const { differences = 0, strikes = 0, agreementsOwed = 0 } = doubt ?? {};
  const options = differences === 0 || doubt?.options === finding.options ? finding.options : undefined;
  if (finding.is === 'doubt') return doubt ?? { part: finding.part, options, differences, strikes, agreementsOwed };
  if (finding.is !== 'explained') {
    const counts = { differences: differences + 1, strikes: strikes + Number(finding.is === 'strike') };
    return { part: finding.part, options, ...counts, agreementsOwed: AGREEMENTS_OWED };
  }
  const agreed = Number(finding.isConfirmed);
  if (doubt === undefined || agreementsOwed <= agreed) return undefined;
  return { ...doubt, strikes: Math.max(0, strikes - agreed), agreementsOwed: agreementsOwed - agreed };
}

/** Drops the doubts that the tool's variation explains, and keeps a tool at nodes that depends on its machine. */
function drawConclusions(tool: CheckedToolRecord): CheckedToolRecord {
  const machines = { ...tool.machines };
  for (const [peer, { agreements, doubt }] of Object.entries(machines))
    if (doubt && listUnexplainedParts(tool, [doubt.part], doubt.options).length === 0) machines[peer] = { agreements };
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
