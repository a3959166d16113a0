/** The control commands `away` and `can-stop`. Each responds with readable text and with structured values. */
import { z } from 'zod';
import { AWAY_MAX_MS } from '../../../protocol/calls/handover.js';
import type { ControlHandler } from '../../../protocol/runtime/control.js';
import { counted, inBytes, inDate, inTime } from '../../../protocol/runtime/text/amounts.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import type { DrainState } from '../drain/drain.js';
import { limitsText } from '../drain/estimate.js';
import type { Leaving } from '../drain/leaving.js';
import type { DrainPlan } from '../drain/plan.js';
import { type Absence, type AwayEnd, LEAVING_MS, type LeftHere, leftHere, type OnlyHere } from './absence.js';
import { awayErrors } from './errors.js';

const argumentsSchema = z.object({ forMs: z.number().int().positive().max(AWAY_MAX_MS).optional() });

export interface AwayCommandDeps {
  absence: () => Absence | undefined;
  drainState: () => DrainState;
  /** The default duration of the absence, used when the operator gives none. */
  usualMs: number;
  /** Exits the process after the command's response has been sent. */
  end: () => void;
}

export function awayCommand(deps: AwayCommandDeps): ControlHandler {
  const { absence, drainState, end } = deps;
  return async (args, progress) => {
    const { data, problem } = check(argumentsSchema, args);
    if (problem !== undefined) throw awayErrors('bad-arguments', { reason: sentenceOf(problem) });
    if (drainState() !== 'serving') throw awayErrors('draining');
    const ended = await absence()?.go(data.forMs ?? deps.usualMs, progress);
    end();
    if (ended === undefined)
      return { text: ['This node is not in a network. It is stopping, and its data stays on its disk.'] };
    return { text: awayText(ended), ...ended };
  };
}

export function awayText({ until, problem, moved, stayed, runs, waiting }: AwayEnd): string[] {
  const lines: string[] = [];
  if (moved > 0) lines.push(`Moved ${counted(moved, 'active user')} to other nodes.`);
  if (stayed > 0)
    lines.push(`Could not move ${counted(stayed, 'active account')} yet. The network will look for another home node.`);
  if (runs.elsewhere + runs.here > 0) lines.push(describeRunningJobs(runs.elsewhere + runs.here));
  const left = leftText(waiting);
  lines.push(
    left === ''
      ? 'All data on this node has a copy elsewhere in the network.'
      : `Stored only on this node until it is back: ${left}. Keep the data folder.`,
    until === undefined
      ? `The node is stopping. The network could not be notified that it will return: ${problem}`
      : `The node is stopping. It is expected back by ${inDate(until)}; start it before then.`,
  );
  return lines;
}

export interface CanStopDeps {
  absence: () => Absence | undefined;
  leaving: () => Leaving | undefined;
  drainState: () => DrainState;
  onlyHere: () => OnlyHere;
  jobs: { counts(): { queued: number; running: number }; readonly uploadsLeft: number; readonly undelivered: number };
  uploads: { readonly unused: number };
}

export interface StopReport extends Record<string, unknown> {
  /** Whether the machine can be switched off now without making any data unavailable to the network. */
  may: boolean;
  state: DrainState | 'away' | 'alone';
  onlyHere: LeftHere;
  jobs: { queued: number; running: number };
  /** Estimated duration of `galaxy-node away` (and of a drain, in `drainMs`); null if unknown. */
  awayMs: number | null;
  drainMs: number | null;
  drainPossible: boolean | null;
  text: string[];
}

export function canStopCommand(deps: CanStopDeps): ControlHandler {
  return async (_args, _progress, signal): Promise<StopReport> => {
    const { queued, running } = deps.jobs.counts();
    const leaving = deps.leaving();
    const onlyHere = leftHere(deps);
    const jobs = { queued, running };
    if (leaving === undefined) {
      const text = [
        'Yes: this node is not in a network, and it resumes its work at the next start.',
        'No other node has a copy of its data: if the disk is lost, all data is lost.',
      ];
      return { may: true, state: 'alone', onlyHere, jobs, awayMs: 0, drainMs: 0, drainPossible: null, text };
    }
    const drain = deps.drainState();
    const state = drain === 'serving' && deps.absence()?.isGoing ? 'away' : drain;
    const plan = await leaving.plan(undefined, signal);
    const may = leftText(onlyHere) === '';
    const report = { may, state, onlyHere, jobs, awayMs: awayMs(onlyHere, plan) } as const;
    const rest = { drainMs: plan.estimateMs, drainPossible: plan.possible };
    return { ...report, ...rest, text: canStopText(report, plan) };
  };
}

/** Minimum estimate for `galaxy-node away`: the time to notify the coordinator and hand over active users. */
const AWAY_ESTIMATE_MS_MIN = 5000;

function awayMs({ bytes }: OnlyHere, { bytesPerSecond, copies }: DrainPlan): number | null {
  if (bytes === 0) return AWAY_ESTIMATE_MS_MIN;
  // All copies of a new file are sent in parallel and share the bandwidth.
  return bytesPerSecond
    ? Math.min(LEAVING_MS, AWAY_ESTIMATE_MS_MIN + Math.ceil((bytes * copies * 1000) / bytesPerSecond))
    : null;
}

function canStopText(
  { may, state, onlyHere, jobs, awayMs: away }: Pick<StopReport, 'may' | 'state' | 'onlyHere' | 'jobs' | 'awayMs'>,
  plan: DrainPlan,
): string[] {
  const lines = [
    may
      ? 'Yes: all data that users created on this node has a copy elsewhere in the network.'
      : `Not yet. Only this node has ${leftText(onlyHere)}.`,
  ];
  if (plan.unknown.blobs > 0) {
    lines.push(
      `This node holds ${counted(plan.unknown.blobs, 'copy', 'copies')} of other nodes' files (${inBytes(plan.unknown.bytes)}), and does not know whether other copies exist. A drain checks this.`,
    );
  }
  if (jobs.running > 0) lines.push(describeRunningJobs(jobs.running));
  if (state === 'draining') lines.push('A drain is in progress. Run `galaxy-node status` to see how far it is.');
  lines.push(
    away === null
      ? `\`galaxy-node away\` takes ${inTime(LEAVING_MS)} at most. There is no estimate, because no transfer rate has been measured since startup.`
      : `\`galaxy-node away\` takes about ${inTime(away)}${away < LEAVING_MS ? '' : ', which may be too short to replicate all data'}.`,
    plan.possible
      ? `\`galaxy-node drain\` ${describeDrainTime(plan)}.`
      : `\`galaxy-node drain\` cannot complete at the moment: ${plan.reasons.join('; ')}.`,
  );
  if (plan.possible && plan.estimate) lines.push(...limitsText(plan.estimate));
  return lines;
}

function describeRunningJobs(jobs: number): string {
  return `${counted(jobs, 'job')} will keep running while the node is stopped. If this machine is rebooted, jobs on it start again from the beginning.`;
}

function describeDrainTime({ estimateMs, lacking, jobs }: DrainPlan): string {
  const and = jobs.running > 0 ? ', and it also waits for running jobs' : '';
  if (estimateMs === null) return `has ${inBytes(lacking.bytes)} to copy (duration unknown)${and}`;
  return `takes about ${inTime(Math.max(AWAY_ESTIMATE_MS_MIN, estimateMs))}${and}`;
}

/** Describes the data that exists only on this node. Returns an empty string if there is none. */
export function leftText(left: LeftHere): string {
  const { uploads, unusedUploads, outcomes } = left;
  const parts: string[] = [];
  if (left.changes + left.objects > 0) parts.push(describeUnreplicatedData(left));
  if (uploads > 0) parts.push(`${counted(uploads, 'upload')} being processed`);
  if (unusedUploads > 0) parts.push(`${counted(unusedUploads, 'upload')} not finished or not used yet`);
  if (outcomes > 0) parts.push(`${counted(outcomes, 'job result')} not yet delivered to other nodes`);
  return parts.join(', ');
}

function describeUnreplicatedData({ changes, objects, bytes }: OnlyHere): string {
  const parts: string[] = [];
  if (changes > 0) parts.push(counted(changes, 'change'));
  if (objects > 0) parts.push(`${counted(objects, 'file')}, ${inBytes(bytes)}`);
  return parts.join(' and ');
}
