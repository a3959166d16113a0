/** The control commands `away` and `can-stop`. Each responds with readable text and with structured values. */

import { z } from 'zod';
import { NODE_ABSENCE_MS_MAX } from '../../../protocol/calls/handover.js';
import { describeUnreplicatedWork } from '../../../protocol/calls/stop-report.js';
import { formatFinding, isMissing, type RiskAssessment } from '../../../protocol/risk/assessment.js';
import type { ControlCommandHandler } from '../../../protocol/runtime/control.js';
import { formatBytes, formatDuration, formatUtcDateTime, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { UPLOAD_KEEP_DAYS } from '../../data/uploads/uploads.js';
import type { DrainState } from '../drain/drain.js';
import { describeReplicationLimits } from '../drain/estimate.js';
import type { DrainDryRunReport } from '../drain/plan.js';
import { describeDoubtedHolders } from '../drain/plan.js';
import type { DrainProcedure } from '../drain/procedure.js';
import { type DrainTransferControl, formatBoundImports, formatBoundTransfers } from '../drain/transfers.js';
import {
  countUnreplicatedWork,
  TEMPORARY_SHUTDOWN_TIMEOUT_MS,
  type TemporaryNodeShutdown,
  type TemporaryShutdownResult,
  type UnreplicatedChangeAndBlobCounts,
  type UnreplicatedWorkCounts,
} from './absence.js';
import { plannedNodeDowntimeErrors } from './errors.js';
import type { StopRemainder } from './stop-handover.js';

const argumentsSchema = z.object({ forMs: z.number().int().positive().max(NODE_ABSENCE_MS_MAX).optional() });

export interface TemporaryShutdownCommandDeps {
  absence: () => TemporaryNodeShutdown | undefined;
  drainState: () => DrainState;
  /** The default duration of the absence, used when the operator gives none. */
  usualMs: number;
  /** Exits the process after the command's response has been sent. */
  end: () => void;
}

export function createTemporaryShutdownCommand(
  deps: TemporaryShutdownCommandDeps,
  findRemainder: () => StopRemainder | undefined = () => undefined,
): ControlCommandHandler {
  const { absence, drainState, end } = deps;
  return async (args, progress) => {
    const { data, problem } = validateWithSchema(argumentsSchema, args);
    if (problem !== undefined)
      throw plannedNodeDowntimeErrors('bad-arguments', { reason: formatSchemaProblem(problem) });
    if (drainState() !== 'serving') throw plannedNodeDowntimeErrors('draining');
    const ended = await absence()?.go(data.forMs ?? deps.usualMs, progress);
    end();
    if (ended === undefined)
      return { text: ['This node is not in a network. It is stopping, and its data stays on its disk.'] };
    const result = { ...ended, ...findRemainder() };
    return { text: formatTemporaryShutdownResult(result), ...result };
  };
}

export function formatTemporaryShutdownResult({
  until,
  problem,
  moved,
  stayed,
  runs,
  transfers,
  ...remainder
}: TemporaryShutdownResult & StopRemainder): string[] {
  const lines: string[] = [];
  if (moved > 0) lines.push(`Moved ${pluralise(moved, 'active user')} to other nodes.`);
  const outlook =
    remainder.localOnly?.nodes === 1
      ? 'Local-only accounts have no other home node, and wait for this one. The network will look for a home for any others.'
      : 'The network will look for another home node.';
  if (stayed > 0) lines.push(`Could not move ${pluralise(stayed, 'active account')}. ${outlook}`);
  if (runs.elsewhere + runs.here > 0) lines.push(describeRunningJobs(runs.elsewhere + runs.here));
  if (transfers > 0) lines.push(describeInterruptedTransfers(transfers));
  const left = formatStopRemainder(remainder);
  lines.push(
    ...(left.length > 0 ? left : ['All data on this node has a copy elsewhere in the network.']),
    until === undefined
      ? `The node is stopping. The network could not be notified that it will return: ${problem}`
      : `The node is stopping. It is expected back by ${formatUtcDateTime(until)}; start it before then.`,
  );
  return lines;
}

const CAUSE_TEXTS: Record<NonNullable<StopRemainder['cause']>, string> = {
  paused: 'Replication is paused. To send this data, start the node and run `galaxy-node away`.',
  unreachable: 'No holder could be reached. To send this data, start the node once the network is reachable.',
  rejected: 'No holder accepts this data. Check the free space of the holders, and the placement rules.',
  timeout: 'The time ran out. To send the rest, start the node and follow its progress with `galaxy-node can-stop`.',
};

/** Says what a stop leaves only on this node, and why. Returns no line if nothing remains. */
export function formatStopRemainder({ waiting, cause, localOnly }: StopRemainder): string[] {
  const left = describeUnreplicatedWork(waiting);
  if (left === '') return [];
  const isAllLocal = localOnly && waiting.objects <= localOnly.blobs && waiting.changes <= localOnly.accounts;
  return [
    `Stored only on this node until it is back: ${left}. Keep the data folder.`,
    ...describeLocalOnly(localOnly),
    ...(cause && !isAllLocal ? [CAUSE_TEXTS[cause]] : []),
  ];
}

function describeLocalOnly(localOnly: StopRemainder['localOnly']): string[] {
  if (localOnly?.nodes !== 1) return [];
  return [
    `The data of local-only accounts (${pluralise(localOnly.blobs, 'file')}, ${formatBytes(localOnly.bytes)}) is counted too. It can get no copy until this institution has a second node.`,
  ];
}

export interface CanStopCommandDeps {
  absence: () => TemporaryNodeShutdown | undefined;
  leaving: () => DrainProcedure | undefined;
  drainState: () => DrainState;
  isRevoked: () => boolean;
  onlyHere: () => UnreplicatedChangeAndBlobCounts;
  jobs: {
    counts(): { queued: number; running: number };
    readonly uploadsLeft: number;
    readonly undelivered: number;
    transfers: Pick<DrainTransferControl, 'count'>;
  };
  uploads: { readonly unused: number };
  uploadOwners?: { list(): string[]; nameOf(account: string): Promise<string> };
}

const UNREPLICATED_WORK_HINT = 'Run `galaxy-node away`, which hands over what it can before it stops the node.';
const REVOKED_TEXT = [
  'This node was revoked from the network, so it can hand nothing over. Stopping it affects only its local-only users.',
  "Keep the data folder, which may have the only copy of some data. To save a user's work, run `galaxy-node export FOLDER --user ADDRESS --include-unconfirmed`.",
];
const UPLOAD_OWNERS_SHOWN_MAX = 5;

export interface SafeToStopReport extends Record<string, unknown> {
  /** Whether the machine can be switched off now without making any data unavailable to the network. */
  may: boolean;
  state: DrainState | 'away' | 'alone';
  onlyHere: UnreplicatedWorkCounts;
  jobs: { queued: number; running: number };
  /** Estimated duration of `galaxy-node away` (and of a drain, in `drainMs`); null if unknown. */
  awayMs: number | null;
  drainMs: number | null;
  drainPossible: boolean | null;
  text: string[];
}

export function createCanStopCommand(
  deps: CanStopCommandDeps,
  assessRisk: () => RiskAssessment,
  countLocalOnly: () => StopRemainder['localOnly'],
): ControlCommandHandler {
  return async (_args, _progress, signal): Promise<SafeToStopReport> => {
    const { queued, running } = deps.jobs.counts();
    // The plan comes first, because it waits for the checks of holders that have lost files.
    const plan = await deps.leaving()?.plan(undefined, signal);
    const onlyHere = countUnreplicatedWork(deps);
    const jobs = { queued, running };
    if (plan === undefined) {
      const text = [
        'Yes: this node is not in a network, and it resumes its work at the next start.',
        'No other node has a copy of its data: if the disk is lost, all data is lost.',
      ];
      return { may: true, state: 'alone', onlyHere, jobs, awayMs: 0, drainMs: 0, drainPossible: null, text };
    }
    const drain = deps.drainState();
    const state = drain === 'serving' && deps.absence()?.isGoing ? 'away' : drain;
    const risk = assessRisk();
    const may = judgeStop(risk).may && plan.doubted === undefined;
    const report = { may, state, onlyHere, jobs, awayMs: awayMs(onlyHere, plan) } as const;
    const transfers = deps.jobs.transfers.count();
    const rest = { drainMs: plan.estimateMs, drainPossible: plan.possible };
    if (deps.isRevoked()) return { ...report, ...rest, text: REVOKED_TEXT };
    return {
      ...report,
      ...rest,
      text: [
        ...canStopText(report, plan, risk),
        ...(transfers > 0 ? [describeInterruptedTransfers(transfers)] : []),
        ...describeLocalOnly(countLocalOnly()),
        ...(await describeUploadOwners(deps)),
      ],
    };
  };
}

async function describeUploadOwners({ uploadOwners: owners }: CanStopCommandDeps): Promise<string[]> {
  const accounts = owners?.list() ?? [];
  if (owners === undefined || accounts.length === 0) return [];
  const shown = accounts.slice(0, UPLOAD_OWNERS_SHOWN_MAX);
  const names = await Promise.all(shown.map((account) => owners.nameOf(account).catch(() => account)));
  const others = accounts.length > shown.length ? ` and ${accounts.length - shown.length} more` : '';
  return [
    `The unfinished or unused uploads belong to ${names.join(', ')}${others}. They survive a restart, and expire after ${UPLOAD_KEEP_DAYS} days.`,
  ];
}

/** Minimum estimate for `galaxy-node away`: the time to notify the coordinator and hand over active users. */
const AWAY_ESTIMATE_MS_MIN = 5000;

function awayMs({ bytes }: UnreplicatedChangeAndBlobCounts, { bytesPerSecond }: DrainDryRunReport): number | null {
  if (bytes === 0) return AWAY_ESTIMATE_MS_MIN;
  return bytesPerSecond
    ? Math.min(TEMPORARY_SHUTDOWN_TIMEOUT_MS, AWAY_ESTIMATE_MS_MIN + Math.ceil((bytes * 1000) / bytesPerSecond))
    : null;
}

/** Says whether the node can stop without taking data with it. Data that is missing already does not prevent that. */
export function judgeStop({ findings }: RiskAssessment): { may: boolean; say: string } {
  const onlyCopy = findings.find(({ state }) => state === 'only-copy');
  if (onlyCopy !== undefined) return { may: false, say: `Not yet. ${onlyCopy.text} ${UNREPLICATED_WORK_HINT}` };
  return { may: true, say: 'Yes: all data that users created on this node has a copy elsewhere in the network.' };
}

function canStopText(
  { state, jobs, awayMs: away }: Pick<SafeToStopReport, 'state' | 'jobs' | 'awayMs'>,
  plan: DrainDryRunReport,
  risk: RiskAssessment,
): string[] {
  const { may, say } = judgeStop(risk);
  const lines = may && plan.doubted ? [] : [say];
  if (plan.doubted) lines.push(`Not yet: ${describeDoubtedHolders(plan.doubted)}. Try again shortly.`);
  lines.push(...risk.findings.filter(isMissing).map(formatFinding));
  if (plan.unknown.blobs > 0) {
    lines.push(
      `This node holds ${pluralise(plan.unknown.blobs, 'copy', 'copies')} of other nodes' files (${formatBytes(plan.unknown.bytes)}), and does not know whether other copies exist. A drain checks this.`,
    );
  }
  if (jobs.running > 0) lines.push(describeRunningJobs(jobs.running));
  if (state === 'draining') lines.push('A drain is in progress. Run `galaxy-node status` to see how far it is.');
  lines.push(
    away === null
      ? `\`galaxy-node away\` takes ${formatDuration(TEMPORARY_SHUTDOWN_TIMEOUT_MS)} at most. There is no estimate, because no transfer rate has been measured since startup.`
      : `\`galaxy-node away\` takes about ${formatDuration(away)}${away < TEMPORARY_SHUTDOWN_TIMEOUT_MS ? '' : ', which may be too short to replicate all data'}.`,
    plan.possible
      ? `\`galaxy-node drain\` ${describeDrainTime(plan)}.`
      : `\`galaxy-node drain\` cannot complete at the moment: ${(plan.blockers ?? plan.reasons).join('; ')}.`,
  );
  if (!plan.possible && plan.boundTransfers) lines.push(`Note: ${formatBoundTransfers(plan.boundTransfers)}.`);
  if (plan.boundImports) lines.push(`Note: ${formatBoundImports(plan.boundImports)}.`);
  if (plan.possible && plan.estimate) lines.push(...describeReplicationLimits(plan.estimate));
  return lines;
}

function describeRunningJobs(jobs: number): string {
  return `${pluralise(jobs, 'job')} will keep running while the node is stopped. If this machine is rebooted, jobs on it start again from the beginning.`;
}

function describeInterruptedTransfers(count: number): string {
  return `Stopping does not wait for ${pluralise(count, 'download')}. A download continues at its user's new home node if that may read the source, and otherwise when this node is back.`;
}

function describeDrainTime({ estimateMs, lacking, jobs, boundTransfers }: DrainDryRunReport): string {
  const awaited = [
    ...(jobs.running > 0 ? ['running jobs'] : []),
    ...(boundTransfers ? [`downloads that cannot move (possibly ${boundTransfers})`] : []),
  ];
  const and = awaited.length > 0 ? `, and it also waits for ${awaited.join(' and ')}` : '';
  if (estimateMs === null) return `has ${formatBytes(lacking.bytes)} to copy (duration unknown)${and}`;
  return `takes about ${formatDuration(Math.max(AWAY_ESTIMATE_MS_MIN, estimateMs))}${and}`;
}
