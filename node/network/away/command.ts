/** The control commands `away` and `can-stop`: what they answer, in plain words and as values. */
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

const argumentsShape = z.object({ forMs: z.number().int().positive().max(AWAY_MAX_MS).optional() });

export interface AwayCommandDeps {
  absence: () => Absence | undefined;
  drainState: () => DrainState;
  /** How long a node is away when nobody says it. */
  usualMs: number;
  /** The process ends once the answer has left. */
  end: () => void;
}

export function awayCommand(deps: AwayCommandDeps): ControlHandler {
  const { absence, drainState, end } = deps;
  return async (args, progress) => {
    const { data, problem } = check(argumentsShape, args);
    if (problem !== undefined) throw awayErrors('bad-arguments', { reason: sentenceOf(problem) });
    if (drainState() !== 'serving') throw awayErrors('draining');
    const ended = await absence()?.go(data.forMs ?? deps.usualMs, progress);
    end();
    if (ended === undefined) return { text: ['This node belongs to no network: it stops, and its data stays here.'] };
    return { text: awayText(ended), ...ended };
  };
}

export function awayText({ until, problem, moved, stayed, runs, waiting }: AwayEnd): string[] {
  const lines: string[] = [];
  if (moved > 0) lines.push(`${counted(moved, 'person', 'people')} at work went on at other nodes.`);
  if (stayed > 0)
    lines.push(`${counted(stayed, 'account')} in use could not go yet: the network looks for another home.`);
  if (runs.elsewhere + runs.here > 0) lines.push(runningOn(runs.elsewhere + runs.here));
  const left = leftText(waiting);
  lines.push(
    left === ''
      ? 'Others have everything that is here.'
      : `Here alone until this node is back: ${left}. Keep the data folder.`,
    until === undefined
      ? `The node stops. Others do not know that it comes back: ${problem}`
      : `The node stops. It is expected back by ${inDate(until)}; start it before then.`,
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
  /** Whether the machine may be switched off now and nobody would miss anything. */
  may: boolean;
  state: DrainState | 'away' | 'alone';
  onlyHere: LeftHere;
  jobs: { queued: number; running: number };
  /** How long each would take; null: not known. */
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
        'Yes: this node belongs to no network, and what is on its disk goes on at the next start.',
        'Nobody else has its data: if the disk is lost, so is everything.',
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

/** Telling, and handing over who is at work. */
const AWAY_LEAST_MS = 5000;

function awayMs({ bytes }: OnlyHere, { bytesPerSecond, copies }: DrainPlan): number | null {
  if (bytes === 0) return AWAY_LEAST_MS;
  // All copies of a new file leave side by side and share the line.
  return bytesPerSecond
    ? Math.min(LEAVING_MS, AWAY_LEAST_MS + Math.ceil((bytes * copies * 1000) / bytesPerSecond))
    : null;
}

function canStopText(
  { may, state, onlyHere, jobs, awayMs: away }: Pick<StopReport, 'may' | 'state' | 'onlyHere' | 'jobs' | 'awayMs'>,
  plan: DrainPlan,
): string[] {
  const lines = [
    may ? 'Yes: others have everything that users made here.' : `Not yet. Only this node has ${leftText(onlyHere)}.`,
  ];
  if (plan.unknown.blobs > 0) {
    lines.push(
      `Not known: whether others have the ${counted(plan.unknown.blobs, 'copy', 'copies')} that are held here for them (${inBytes(plan.unknown.bytes)}). A drain finds out.`,
    );
  }
  if (jobs.running > 0) lines.push(runningOn(jobs.running));
  if (state === 'draining') lines.push('A drain is under way: `galaxy-node status` says how far it is.');
  lines.push(
    away === null
      ? `\`galaxy-node away\` takes ${inTime(LEAVING_MS)} at most; how long is not known: no rate was measured since the start.`
      : `\`galaxy-node away\` takes about ${inTime(away)}${away < LEAVING_MS ? '' : ', which may be too short for all of it to leave'}.`,
    plan.possible
      ? `\`galaxy-node drain\` ${drainTime(plan)}.`
      : `\`galaxy-node drain\` could not be completed now: ${plan.reasons.join('; ')}.`,
  );
  if (plan.possible && plan.estimate) lines.push(...limitsText(plan.estimate));
  return lines;
}

function runningOn(jobs: number): string {
  return `Running on while the node is off: ${counted(jobs, 'job')}. What runs on this machine begins again if that is restarted.`;
}

function drainTime({ estimateMs, lacking, jobs }: DrainPlan): string {
  const and = jobs.running > 0 ? ', and as long as its running jobs' : '';
  if (estimateMs === null) return `has ${inBytes(lacking.bytes)} to copy; how long that takes is not known${and}`;
  return `takes about ${inTime(Math.max(AWAY_LEAST_MS, estimateMs))}${and}`;
}

/** Empty when others have everything. */
export function leftText(left: LeftHere): string {
  const { uploads, unusedUploads, outcomes } = left;
  const parts: string[] = [];
  if (left.changes + left.objects > 0) parts.push(onlyHereText(left));
  if (uploads > 0) parts.push(`${counted(uploads, 'upload')} on the way in`);
  if (unusedUploads > 0) parts.push(`${counted(unusedUploads, 'upload')} not finished or not used yet`);
  if (outcomes > 0) parts.push(`${counted(outcomes, 'end')} of jobs that other nodes wait for`);
  return parts.join(', ');
}

function onlyHereText({ changes, objects, bytes }: OnlyHere): string {
  const parts: string[] = [];
  if (changes > 0) parts.push(counted(changes, 'change'));
  if (objects > 0) parts.push(`${counted(objects, 'file')}, ${inBytes(bytes)}`);
  return parts.join(' and ');
}
