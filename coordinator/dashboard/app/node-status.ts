/**
 * How the dashboard displays a node's status. Each has its own shape or label, so that nothing depends on colour alone.
 */
import type { DashboardNetworkEvent, DashboardNodeRow } from '../../watch/views.js';
import { capitalise, localiseTimes } from './format.js';

export interface StatusBadge {
  label: string;
  tone: DashboardNetworkEvent['tone'];
  /** An SVG path around 0,0 that fits 14 by 14. */
  shape: string;
}

export const STATUS_ICON_PATHS = {
  dot: 'M-5 0a5 5 0 1 0 10 0a5 5 0 1 0-10 0z',
  ring: 'M-5.5 0a5.5 5.5 0 1 0 11 0a5.5 5.5 0 1 0-11 0zM-3 0a3 3 0 1 1 6 0a3 3 0 1 1-6 0z',
  up: 'M0-6 6.5 5.5h-13z',
  down: 'M0 6 6.5-5h-13z',
  pause: 'M-5-5h4v10h-4zM1-5h4v10h-4z',
  cross: 'M-6-3.5-3.5-6 0-2.5 3.5-6 6-3.5 2.5 0 6 3.5 3.5 6 0 2.5-3.5 6-6 3.5-2.5 0z',
  diamond: 'M0-6.5 6.5 0 0 6.5-6.5 0z',
  dash: 'M-5.5-1.75h11v3.5h-11z',
  frame: 'M-5.5-5.5h11v11h-11zM-3-3v6h6v-6z',
  square: 'M-4.5-4.5h9v9h-9z',
  tick: 'M-6.5 0.5-4.5-1.5-2 1 4.5-5.5 6.5-3.5-2 5z',
};

/** Label, colour and shape of each node status, most severe first. */
export const NODE_STATUS_STYLES = {
  dead: { label: 'Dead', tone: 'bad', shape: STATUS_ICON_PATHS.cross },
  silent: { label: 'Not responding', tone: 'warn', shape: STATUS_ICON_PATHS.up },
  troubled: { label: 'Has a problem', tone: 'warn', shape: STATUS_ICON_PATHS.diamond },
  stopped: { label: 'Stopped', tone: 'warn', shape: STATUS_ICON_PATHS.frame },
  draining: { label: 'Draining', tone: 'warn', shape: STATUS_ICON_PATHS.down },
  away: { label: 'Away', tone: 'plain', shape: STATUS_ICON_PATHS.pause },
  unknown: { label: 'Not heard yet', tone: 'plain', shape: STATUS_ICON_PATHS.ring },
  joined: { label: 'Not started', tone: 'plain', shape: STATUS_ICON_PATHS.ring },
  joining: { label: 'Starting', tone: 'plain', shape: STATUS_ICON_PATHS.ring },
  serving: { label: 'Serving', tone: 'good', shape: STATUS_ICON_PATHS.dot },
  drained: { label: 'Drained', tone: 'plain', shape: STATUS_ICON_PATHS.dash },
  revoked: { label: 'Revoked', tone: 'plain', shape: STATUS_ICON_PATHS.square },
} satisfies Record<string, StatusBadge>;
export type NodeDisplayStatus = keyof typeof NODE_STATUS_STYLES;
export const STATUSES_BY_SEVERITY = Object.keys(NODE_STATUS_STYLES) as NodeDisplayStatus[];

/** Returns the coordinator's status of a node, unless the node runs and has a problem. */
export function getNodeStatus({ status, problem, conditions = [] }: DashboardNodeRow): NodeDisplayStatus {
  const isRunning = status === 'joining' || status === 'serving' || status === 'draining';
  const hasProblem = problem !== null || conditions.some(({ severity }) => severity !== 'notice');
  return isRunning && hasProblem ? 'troubled' : status;
}

/** Returns the reason why the node is not serving normally, or an empty string. */
export function getStatusReason(node: DashboardNodeRow): string {
  if (node.state === 'revoked') return '';
  const reason = localiseTimes(node.reason);
  if (node.stop && node.presence !== 'alive')
    return node.stop.waitingText ? `${reason}, and only this node has ${node.stop.waitingText}` : reason;
  if (node.problem !== null || node.presence !== 'alive') return node.problem ?? reason;
  const has = (wanted: string) => node.conditions?.some(({ code }) => code === wanted);
  if (has('node-full')) return 'its disk is full';
  if (has('replication-paused')) return 'its replication is paused, with data at risk';
  return has('url-stopped') ? 'its public URL has stopped working' : '';
}

/** Returns the amount at risk. An amount that is not current is marked, and never shown as none. */
export function formatAtRisk({ riskText, isAtRiskKnown = true }: DashboardNodeRow): string {
  if (riskText === '') return isAtRiskKnown ? 'Nothing' : 'Unknown';
  return capitalise(isAtRiskKnown ? riskText : `${riskText} when last seen`);
}

export const STATUS_ICON_PATH_BY_TONE: Record<StatusBadge['tone'], string> = {
  good: STATUS_ICON_PATHS.dot,
  plain: STATUS_ICON_PATHS.ring,
  warn: STATUS_ICON_PATHS.up,
  bad: STATUS_ICON_PATHS.cross,
};
