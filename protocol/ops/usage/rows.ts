/**
 * Pure conversion of account records to usage rows. This file alone decides which user data enters the usage tables:
 * every string is a pseudonym, a fixed value, or the name of a node, installed tool or datatype. Records come from
 * peers, so all values are clamped to what DuckDB accepts.
 */
import { createHmac } from 'node:crypto';
import type { DatasetContent } from '../../account/content.js';
import { wasJobUnableToRun } from '../../account/outcome-rank.js';
import type { AccountRecord, InvocationRecord, JobRecord } from '../../account/records.js';
import { withoutControlCharacters } from '../../runtime/text/text.js';
import { toUtcDateString, type UsageRow } from './tables.js';

export const USAGE_USER_DEFINED_TOOL_LABEL = '(user tool)';
/** Label for deriving the pseudonym key from the network key or a node's own key. */
export const PSEUDONYM_KEY_LABEL = 'usage pseudonyms';

/** Matches the ids of user-defined tools, which are UUIDs. */
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
const DATATYPE = /^[a-z0-9][a-z0-9_.-]{0,31}$/;
const LAST_MS = Date.UTC(2200, 0, 1);

export function deriveUsagePseudonymKey(networkKeyHex: string): Uint8Array {
  return createHmac('sha256', Buffer.from(networkKeyHex, 'hex')).update(PSEUDONYM_KEY_LABEL).digest();
}

/** Returns a stable keyed pseudonym for an id. It cannot be reversed without the key. */
export function derivePseudonym(key: Uint8Array, kind: string, id: string): string {
  // User pseudonyms have 12 characters, which DuckDB groups fastest and which suffices for the number of users.
  return createHmac('sha256', key)
    .update(`${kind}/${id}`)
    .digest('hex')
    .slice(0, kind === 'user' ? 12 : 20);
}

export interface UsageStatsRowAndUserIds {
  id: string;
  user: string | null;
}

export interface JobUsageContext extends UsageStatsRowAndUserIds {
  nameOf(peer: string): string | undefined;
  /** The name of the owner's institution, if it is known. */
  institution?: string | undefined;
  bytesIn: number | null;
  /** Total size of the job's discovered outputs. */
  bytesFound: number;
  /** Pseudonym of the workflow invocation that the job belongs to. */
  run: string | null;
}

type Outcome = NonNullable<JobRecord['outcome']>;

export function toJobUsageRow(job: JobRecord, context: JobUsageContext): UsageRow<'jobs'> {
  const { outcome } = job;
  const attempts = Object.values(job.attempts).sort((a, b) => a.startedAt - b.startedAt);
  // A repeated skipped job names the earlier one, but has reused no work.
  const isCached = (job.copiedFrom ?? outcome?.reusedFrom) !== undefined && outcome?.state !== 'skipped';
  // Ignore a cached job's outcome, which only repeats the times and resources of the original job.
  const ran = isCached ? undefined : outcome;
  const startedAt = attempts[0]?.startedAt ?? ran?.startedAt ?? null;
  const isOwnTool = UUID.test(job.tool);
  const executor = outcome?.executor ?? attempts.at(-1)?.executor;
  const calledThen = typeof ran?.metrics?.node === 'string' ? ran.metrics.node : attempts.at(-1)?.lender;
  const state = stateOf(job, attempts.length);
  const bytesOut = Object.values(outcome?.outputs ?? {}).reduce((sum, { size }) => sum + size, context.bytesFound);
  return {
    id: context.id,
    day: toUtcDateString(clampTime(job.createdAt)),
    user_id: context.user,
    tool: isOwnTool ? USAGE_USER_DEFINED_TOOL_LABEL : text(job.tool),
    tool_version: isOwnTool ? null : text(job.toolVersion),
    node: executor === undefined ? null : text(context.nameOf(executor) ?? calledThen ?? executor),
    state,
    failure: outcome && state === 'error' ? classifyJobFailure(outcome, attempts.length) : null,
    attempts: Math.max(attempts.length, startedAt === null ? 0 : 1),
    submitted_at: clampTime(job.createdAt),
    started_at: startedAt === null ? null : clampTime(startedAt),
    ended_at: outcome ? clampTime(outcome.endedAt) : null,
    wait_seconds: seconds(job.createdAt, startedAt),
    run_seconds: ran ? seconds(ran.startedAt, ran.endedAt) : null,
    cores: amount(ran?.metrics?.galaxy_slots),
    memory_mb: amount(ran?.metrics?.galaxy_memory_mb),
    bytes_in: amount(context.bytesIn),
    bytes_out: outcome ? amount(bytesOut) : null,
    is_cached: isCached,
    in_workflow: context.run !== null,
    workflow_run_id: context.run,
    institution: context.institution === undefined ? null : text(context.institution),
    by_volunteer: ran?.metrics?.volunteer !== undefined && ran.metrics.volunteer_check !== 'failed',
  };
}

function stateOf({ outcome, cancelled }: JobRecord, attempts: number): string {
  if (outcome === undefined) return cancelled ? 'cancelled' : attempts > 0 ? 'running' : 'queued';
  if (outcome.state === 'deleted') return 'cancelled';
  return outcome.state === 'failed' ? 'error' : outcome.state;
}

/** Patterns that classify a failure by its message, since outcomes have no field for the kind. */
const FAILURES: [kind: string, said: RegExp][] = [
  ['memory', /^The (job|tool) ran out of memory/m],
  ['time', /^The job ran longer than /],
  ['disk', /^The (job filled the disk|disk of the node is full)/m],
  ['output', /^(The tool wrote more than|An output grew beyond) /],
  ['signal', /^The tool was ended by signal /],
  ['other', /^The (job was ended|outputs could not be saved):/],
];

/** Returns the line of a job's message in which the node names the cause of its failure, such as a limit. */
export function findFailureDiagnosis(message: string): string | undefined {
  const lines = message.split('\n');
  return FAILURES.flatMap(([, pattern]) => lines.filter((line) => pattern.test(line)))[0];
}

export function classifyJobFailure(
  outcome: Pick<Outcome, 'state' | 'message' | 'exitCode' | 'startedAt' | 'unable'>,
  attempts: number,
): string {
  if (wasJobUnableToRun(outcome)) return 'unable';
  const known = FAILURES.find(([, pattern]) => pattern.test(outcome.message ?? ''));
  if (known) return known[0];
  if (outcome.exitCode !== null) return 'tool';
  return outcome.startedAt === null && attempts === 0 ? 'not_started' : 'other';
}

export interface UsageStatsCreateOrPurgeEvent extends UsageStatsRowAndUserIds {
  event: 'made' | 'purged';
  at: number;
}

function eventColumns({ id, user, event, at }: UsageStatsCreateOrPurgeEvent) {
  return { id, day: toUtcDateString(clampTime(at)), user_id: user, event, happened_at: clampTime(at) };
}

export function toStorageUsageRow(
  content: DatasetContent,
  isCopy: boolean,
  event: UsageStatsCreateOrPurgeEvent,
): UsageRow<'storage'> {
  return {
    ...eventColumns(event),
    datatype: DATATYPE.test(content.extension) ? content.extension : '(other)',
    bytes: content.linked ? 0 : amount(content.size),
    is_copy: isCopy,
  };
}

export function toAccountUsageRow(
  { email }: Pick<AccountRecord, 'email'>,
  event: UsageStatsCreateOrPurgeEvent,
): UsageRow<'accounts'> {
  return { ...eventColumns(event), is_visitor: email === '' };
}

export function toInvocationUsageRow(
  { createdAt, ended }: InvocationRecord,
  context: UsageStatsRowAndUserIds & { workflow: string; steps: number | undefined },
): UsageRow<'workflow_runs'> {
  return {
    id: context.id,
    day: toUtcDateString(clampTime(createdAt)),
    user_id: context.user,
    workflow_id: context.workflow,
    steps: amount(context.steps),
    state: ended?.state ?? 'scheduling',
    submitted_at: clampTime(createdAt),
    ended_at: ended ? clampTime(ended.endedAt) : null,
  };
}

function clampTime(ms: number): number {
  return Math.min(ms, LAST_MS);
}

/** Returns the duration in seconds, never negative, since the two times may come from different clocks. */
function seconds(from: number | null, to: number | null): number | null {
  return from === null || to === null ? null : Math.max(0, clampTime(to) - clampTime(from)) / 1000;
}

function amount(value: unknown): number | null {
  return typeof value === 'number' && value >= 0 ? Math.min(Math.round(value), Number.MAX_SAFE_INTEGER) : null;
}

/** Sanitises a string. The UTF-8 round trip replaces lone surrogates, for which DuckDB would reject the whole file. */
function text(given: string): string {
  return Buffer.from(withoutControlCharacters(given).slice(0, 255)).toString();
}
