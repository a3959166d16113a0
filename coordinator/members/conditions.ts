/**
 * What is wrong in a network, each with its cause, age and remedy. Commands, the dashboard and the metrics all show this
 * one list, which app/conditions.ts assembles. Pure.
 */
import { isMissing } from '../../protocol/risk/assessment.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import { formatDuration, formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';
import type { OperatorNodeListEntry } from './peer.js';
import { isLossAtHome } from './risk.js';

/** `critical`: users or data are affected now. `notice`: the state is intended, or has always been so. */
const SEVERITIES = ['critical', 'warning', 'notice'] as const;

export type NetworkConditionCode =
  | 'node-down'
  | 'node-stopped'
  | 'node-away'
  | 'node-not-started'
  | 'node-refused'
  | 'data-stranded'
  | 'data-lost'
  | 'node-full'
  | 'node-failing'
  | 'replication-paused'
  | 'url-stopped'
  | 'url-unverified'
  | 'no-backup'
  | 'repository-refuses'
  | 'repository-incomplete'
  | 'task-failing'
  | 'standby'
  | 'no-geolocation';

export interface NetworkCondition {
  code: NetworkConditionCode;
  severity: (typeof SEVERITIES)[number];
  /** The node that it concerns. Null for the coordinator's own conditions. */
  node: Pick<OperatorNodeListEntry, 'peerId' | 'name' | 'nodeNumber'> | null;
  /** Whole sentences, like `remedy`. */
  cause: string;
  /** When it began, in Unix milliseconds. Null if that is not known. */
  sinceMs: number | null;
  remedy: string;
}

export interface NodeConditionFacts {
  row: OperatorNodeListEntry;
  joinedAt: number;
  fullSince: number | undefined;
  /** When the oldest data arrived that waits because replication is paused. */
  withheldSince: number | undefined;
  urlFailure: { since: number; hasStopped: boolean } | undefined;
  /** The commands and background tasks that fail at the node. */
  failure: { text: string; since: number | undefined } | undefined;
  /** Why the node's version is refused. */
  refusal: { message: string; mend: string } | undefined;
}

type NodeCondition = Omit<NetworkCondition, 'node'>;

export function listNodeConditions(facts: NodeConditionFacts): NetworkCondition[] {
  const { peerId, name, nodeNumber, state, presence } = facts.row;
  const node = { peerId, name, nodeNumber };
  if (state === 'revoked') return listMissingData(facts.row).map((condition) => ({ ...condition, node }));
  const isResuming = facts.row.status === 'joining' && presence !== 'alive';
  if (presence === 'left' || isResuming) return [];
  const found =
    presence === 'alive' ? listRunningConditions(facts) : [describeAbsence(facts), ...listMissingData(facts.row)];
  if (facts.failure !== undefined) {
    found.push({
      code: 'node-failing',
      severity: 'warning',
      cause: `Problem at ${name}: ${facts.failure.text.replace(/\.$/, '')}.`,
      sinceMs: facts.failure.since ?? null,
      remedy: 'Ask its administrator to run `galaxy-node status`.',
    });
  }
  return found.map((condition) => ({ ...condition, node }));
}

function listRunningConditions({ row, fullSince, withheldSince, urlFailure }: NodeConditionFacts): NodeCondition[] {
  const found: NodeCondition[] = [];
  if (fullSince !== undefined) {
    found.push({
      code: 'node-full',
      severity: 'critical',
      cause: `The disk of ${row.name} is full, so its users cannot upload, and it gets no new ones.`,
      sinceMs: fullSince,
      remedy:
        'Ask its administrator to free space with `galaxy-node storage reclaim`, or to add a disk with `galaxy-node storage add`.',
    });
  }
  if (withheldSince !== undefined) {
    found.push({
      code: 'replication-paused',
      severity: 'warning',
      cause: [`Replication is paused at ${row.name}.`, ...row.risk.findings.map(({ text }) => text)].join(' '),
      sinceMs: withheldSince,
      remedy: 'Ask its administrator to run `galaxy-node config set replication.paused false`.',
    });
  }
  if (urlFailure !== undefined && row.publicUrl !== null) {
    found.push({
      code: urlFailure.hasStopped ? 'url-stopped' : 'url-unverified',
      severity: urlFailure.hasStopped ? 'warning' : 'notice',
      cause: `The users of ${row.name} are served through the coordinator, because ${row.publicUrl} cannot be used: ${row.urlReason}.`,
      sinceMs: urlFailure.since,
      remedy: getRejectedPublicUrlHint(row.urlReason),
    });
  }
  return found;
}

function describeAbsence({ row, joinedAt, refusal }: NodeConditionFacts): NodeCondition {
  const { name, state, status, stop, awayUntilMs, lastHeardMs, reason } = row;
  if (refusal !== undefined) {
    return {
      code: 'node-refused',
      severity: 'warning',
      cause: refusal.message,
      sinceMs: lastHeardMs,
      remedy: refusal.mend,
    };
  }
  if (state === 'joined') {
    return {
      code: 'node-not-started',
      severity: 'notice',
      cause: `${name} has joined, but has not registered yet.`,
      sinceMs: joinedAt,
      remedy: 'Ask its administrator to start it.',
    };
  }
  const copies = stop?.waitingText === '' ? ' All its data had a copy elsewhere.' : '';
  const stopped = stop === undefined ? '' : `${name} was stopped at ${formatUtcDateTime(stop.atMs)}.${copies}`;
  if (awayUntilMs !== null) {
    return {
      code: 'node-away',
      severity: 'notice',
      cause: `${name} is temporarily away, expected back by ${formatUtcDateTime(awayUntilMs)}. ${stopped}`.trim(),
      sinceMs: lastHeardMs,
      remedy: 'Wait for its return.',
    };
  }
  if (status === 'stopped') {
    return {
      code: 'node-stopped',
      severity: 'warning',
      cause: stopped || `${name} was stopped while it had no connection to the coordinator.`,
      sinceMs: stop?.atMs ?? lastHeardMs,
      remedy: 'Ask its administrator to start it, and to drain it if it is to leave.',
    };
  }
  const data = row.risk.findings.some(isMissing) || row.isAtRiskKnown ? '' : ' Whether it has data at risk is unknown.';
  return {
    code: 'node-down',
    severity: 'warning',
    // A duration in the reason would repeat the age, and change with every look.
    cause: `${name} cannot be reached: ${reason.replace(/has been silent for \d+ ms/, 'has fallen silent')}.${data}`,
    sinceMs: lastHeardMs,
    remedy:
      status === 'unknown'
        ? 'Wait a moment, because the coordinator has just started.'
        : 'Ask its administrator to run `galaxy-node doctor`. Revoke it only if it will never return.',
  };
}

const AWAY_REMEDY = 'Wait for its return, and do not revoke it before it has sent that data.';

function listMissingData({ peerId, risk, lastHeardMs, awayUntilMs }: OperatorNodeListEntry): NodeCondition[] {
  const dismissal = ` Once they have what can be saved, run \`galaxy-coordinator dismiss-loss ${peerId}\`.`;
  // The operator can neither repair nor dismiss the lost files of a home, whose own health reports them.
  const missing = risk.findings.filter((finding) => isMissing(finding) && !isLossAtHome(finding));
  return missing.map(({ state, text, remedy }) => ({
    code: state === 'lost' ? 'data-lost' : 'data-stranded',
    severity: 'critical',
    cause: text,
    sinceMs: lastHeardMs,
    remedy: state === 'lost' ? remedy + dismissal : awayUntilMs === null ? remedy : AWAY_REMEDY,
  }));
}

/** Orders conditions by severity, and then the oldest first. */
export function sortConditions(conditions: readonly NetworkCondition[]): NetworkCondition[] {
  const rank = ({ severity }: NetworkCondition) => SEVERITIES.indexOf(severity);
  return [...conditions].sort((a, b) => rank(a) - rank(b) || (a.sinceMs ?? 0) - (b.sinceMs ?? 0));
}

/** Returns the cause with its age. */
export function describeCondition({ cause, sinceMs }: NetworkCondition, now: number): string {
  return sinceMs === null ? cause : `${cause} This began ${formatDuration(now - sinceMs)} ago.`;
}
