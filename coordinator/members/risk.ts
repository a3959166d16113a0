/** Turns a member's last reports into what is at risk or lost there, and into what revoking it would lose. Pure. */
import type { StopReport } from '../../protocol/calls/stop-report.js';
import { type DataAmount, hasData, NO_DATA } from '../../protocol/risk/amount.js';
import { assessRisk, type RiskAssessment, type RiskFinding } from '../../protocol/risk/assessment.js';
import type { Holding } from '../../protocol/risk/holding.js';
import { formatBytes, formatDuration, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { LastNodeReport } from './last-report.js';

export interface MemberRiskInputs {
  name: string;
  /** `gone` is a node that has nothing to answer for: it has never registered, or has its receipt. */
  standing: 'up' | 'down' | 'revoked' | 'gone';
  report: LastNodeReport | undefined;
  /** Its orderly stop, if it has not registered since. */
  stop: { at: number; waiting: StopReport } | undefined;
  /** Whether the directory lists accounts at it. */
  isHome: boolean;
}

/** `lostAtRevoked` is what the rows of revoked nodes count. The next homes report those files as lost too. */
export function assessMemberRisk(inputs: MemberRiskInputs, lostAtRevoked: DataAmount = NO_DATA): RiskAssessment {
  const { standing, report, isHome } = inputs;
  const amount = standing === 'up' || (standing === 'down' && isHome) ? (report?.risk?.lost ?? NO_DATA) : NO_DATA;
  const lost: Holding = { place: { is: 'nowhere' }, amount, countedElsewhere: lostAtRevoked };
  return assessRisk([...listHoldings(inputs), lost], 'operator');
}

/** Whether the finding is about files that a home has found lost, and not about the data of a revoked node. */
export function isLossAtHome({ state, node }: RiskFinding): boolean {
  return state === 'lost' && node === null;
}

function listHoldings({ name: node, standing, report, stop, isHome }: MemberRiskInputs): Holding[] {
  if (standing === 'gone') return [];
  if (stop !== undefined && (report?.risk === undefined || report.at <= stop.at)) {
    // A later heartbeat of release 0.6.0 counts only bytes, so it can add to the stop's report but not replace it.
    const bytes = Math.max(stop.waiting.bytes, report !== undefined && report.at > stop.at ? report.atRiskBytes : 0);
    // The stop's report has only the data without another copy.
    const amount = isHome && standing !== 'revoked' ? (report?.risk?.fewCopies ?? NO_DATA) : NO_DATA;
    return [
      { place: { is: standing === 'revoked' ? 'revoked' : 'down', node }, amount: { ...stop.waiting, bytes } },
      { place: { is: 'several' }, amount, isOutdated: true },
    ];
  }
  if (report === undefined) return [];
  const place = { is: standing, node };
  const isOutdated = standing !== 'up' && stop === undefined;
  if (report.risk === undefined) {
    // Release 0.6.0 reports one size, and not whether that data has another copy.
    const amount = { bytes: report.atRiskBytes };
    const what = formatBytes(report.atRiskBytes);
    if (standing === 'up') return [{ place: { is: 'several' }, amount, what }];
    return [{ place, amount, what: `up to ${what}`, isOutdated }];
  }
  const { onlyCopy, fewCopies, countedElsewhere } = report.risk;
  const few: Holding = { place: { is: 'several' }, amount: fewCopies, isOutdated };
  if (standing === 'up') return [{ place, amount: onlyCopy, countedElsewhere }, few];
  // The next homes of its accounts count the data that has another copy, and never the data that has none.
  return [{ place, amount: stop?.waiting ?? onlyCopy, isOutdated }, ...(isHome && standing === 'down' ? [few] : [])];
}

export interface RevocationInputs extends MemberRiskInputs {
  isDraining: boolean;
  accounts: number;
  isLastOfInstitution: boolean;
  /** The other members that are down, and had data with too few copies. This node may hold its last copy. */
  dependants: readonly string[];
  now: number;
}

export interface RevocationLosses {
  /** What a revocation would put out of reach or interrupt, in whole sentences. */
  losses: string[];
  /** What only the node has, according to its last report. */
  onlyCopy: StopReport;
  /** Whether the node has the only copy of something, or may have. */
  needsConfirmation: boolean;
}

export function assessRevocation(inputs: RevocationInputs): RevocationLosses {
  const { name, standing, report, stop, accounts, dependants } = inputs;
  if (standing === 'revoked' || standing === 'gone') return { losses: [], onlyCopy: NO_DATA, needsConfirmation: false };
  // The node still has this data, also while it is down.
  const held = listHoldings(inputs).flatMap((holding): Holding[] =>
    holding.place.is === 'several' ? [] : [{ ...holding, place: { is: 'up', node: name } }],
  );
  const [finding] = assessRisk(held, 'operator').findings;
  const dangers = finding === undefined ? [] : [finding.text];
  if (standing === 'down' && stop === undefined) {
    const since = report && ` since ${formatUtcDateTime(report.at)} (${formatDuration(inputs.now - report.at)} ago)`;
    dangers.push(`${name} has not reported${since ?? ''}, so it is unknown what data only it has now.`);
  } else if (stop === undefined && report?.risk === undefined) {
    const amount = report?.atRiskBytes ? `${formatBytes(report.atRiskBytes)} of files at risk` : 'no files at risk';
    dangers.push(`${name} reports ${amount}, but its release does not report which files and changes only it has.`);
  }
  if (inputs.isDraining) dangers.push('Its drain has not finished, so it may still have last copies.');
  if (dependants.length > 0)
    dangers.push(`It may hold the last reachable copy of data from nodes that are down: ${dependants.join(', ')}.`);
  const losses = [...dangers];
  if (report?.localOnlyBytes)
    losses.push(`${name} has ${formatBytes(report.localOnlyBytes)} of local-only data with too few copies.`);
  if (accounts > 0)
    losses.push(`It is the home of ${pluralise(accounts, 'account')}, whose work on it a revocation interrupts.`);
  if (inputs.isLastOfInstitution && accounts > 0)
    losses.push(`No other node belongs to ${name}, so a revocation leaves any local-only accounts with no home.`);
  return { losses, onlyCopy: finding?.amount ?? NO_DATA, needsConfirmation: dangers.length > 0 };
}

/**
 * Whether the node is down, and the copies of some of its accounts' data are too few and not being repaired. An orderly
 * stop does not change that, because it waits for only one copy.
 */
export function dependsOnFewCopies({ standing, report, isHome }: MemberRiskInputs): boolean {
  if (standing !== 'down' || !isHome || report === undefined) return false;
  return hasData(report.risk?.fewCopies ?? { bytes: report.atRiskBytes });
}
