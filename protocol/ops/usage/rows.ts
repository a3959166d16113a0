/**
 * Folded records become rows. Pure. This is the one place that decides what of a user's records is kept for counting: every
 * text that leaves here is a pseudonym, a word of ours, or the name of a node, of an installed tool or of a datatype. Peers
 * wrote the records, so each number and text is brought into a range that DuckDB takes.
 */
import { createHmac } from 'node:crypto';
import type { Content } from '../../account/content.js';
import { isUnable } from '../../account/outcome-rank.js';
import type { AccountRecord, InvocationRecord, JobRecord } from '../../account/records.js';
import { withoutControlCharacters } from '../../runtime/text/text.js';
import { dayOf, type RowOf } from './tables.js';

export const USER_TOOL = '(user tool)';
/** The purpose for which the key of the pseudonyms is derived from the network's key, or from a node's own. */
export const KEY_PURPOSE = 'usage pseudonyms';

/** Jobs name a tool that a user wrote by its UUID. */
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
const DATATYPE = /^[a-z0-9][a-z0-9_.-]{0,31}$/;
const LAST_MS = Date.UTC(2200, 0, 1);

export function usageKey(networkKeyHex: string): Uint8Array {
  return createHmac('sha256', Buffer.from(networkKeyHex, 'hex')).update(KEY_PURPOSE).digest();
}

/** The same id gives the same pseudonym under the same key, and nobody without the key finds the id. */
export function pseudonym(key: Uint8Array, kind: string, id: string): string {
  // DuckDB groups texts of up to 12 characters fastest, and there are far fewer users than rows.
  return createHmac('sha256', key)
    .update(`${kind}/${id}`)
    .digest('hex')
    .slice(0, kind === 'user' ? 12 : 20);
}

export interface Whose {
  id: string;
  user: string | null;
}

export interface JobFacts extends Whose {
  nameOf(peer: string): string | undefined;
  bytesIn: number | null;
  /** The size of what was discovered after the run. */
  bytesFound: number;
  /** The pseudonym of the run of a workflow that it is a step of. */
  run: string | null;
}

type Outcome = NonNullable<JobRecord['outcome']>;

export function jobRow(job: JobRecord, facts: JobFacts): RowOf<'jobs'> {
  const { outcome } = job;
  const attempts = Object.values(job.attempts).sort((a, b) => a.startedAt - b.startedAt);
  const isCached = job.copiedFrom !== undefined;
  // The outcome of a cached job repeats the times and the resources of the job that ran.
  const ran = isCached ? undefined : outcome;
  const startedAt = attempts[0]?.startedAt ?? ran?.startedAt ?? null;
  const isOwnTool = UUID.test(job.tool);
  const executor = outcome?.executor ?? attempts.at(-1)?.executor;
  const calledThen = typeof ran?.metrics?.node === 'string' ? ran.metrics.node : attempts.at(-1)?.lender;
  const state = stateOf(job, attempts.length);
  const made = Object.values(outcome?.outputs ?? {}).reduce((sum, { size }) => sum + size, facts.bytesFound);
  return {
    id: facts.id,
    day: dayOf(moment(job.createdAt)),
    user_id: facts.user,
    tool: isOwnTool ? USER_TOOL : text(job.tool),
    tool_version: isOwnTool ? null : text(job.toolVersion),
    node: executor === undefined ? null : text(facts.nameOf(executor) ?? calledThen ?? executor),
    state,
    failure: outcome && state === 'error' ? failureOf(outcome, attempts.length) : null,
    attempts: Math.max(attempts.length, startedAt === null ? 0 : 1),
    submitted_at: moment(job.createdAt),
    started_at: startedAt === null ? null : moment(startedAt),
    ended_at: outcome ? moment(outcome.endedAt) : null,
    wait_seconds: seconds(job.createdAt, startedAt),
    run_seconds: ran ? seconds(ran.startedAt, ran.endedAt) : null,
    cores: amount(ran?.metrics?.galaxy_slots),
    memory_mb: amount(ran?.metrics?.galaxy_memory_mb),
    bytes_in: amount(facts.bytesIn),
    bytes_out: outcome ? amount(made) : null,
    is_cached: isCached,
    in_workflow: facts.run !== null,
    workflow_run_id: facts.run,
  };
}

function stateOf({ outcome, cancelled }: JobRecord, attempts: number): string {
  if (outcome === undefined) return cancelled ? 'cancelled' : attempts > 0 ? 'running' : 'queued';
  if (outcome.state === 'deleted') return 'cancelled';
  return outcome.state === 'failed' ? 'error' : outcome.state;
}

/** An outcome has no field for the kind of its failure, so it is told by the sentences that nodes write. */
const FAILURES: [kind: string, said: RegExp][] = [
  ['memory', /^The (job|tool) ran out of memory/m],
  ['time', /^The job ran longer than /],
  ['disk', /^The (job filled the disk|disk of the node is full)/m],
  ['output', /^(The tool wrote more than|An output grew beyond) /],
  ['signal', /^The tool was ended by signal /],
  ['other', /^The (job was ended|outputs could not be saved):/],
];

export function failureOf(
  outcome: Pick<Outcome, 'state' | 'message' | 'exitCode' | 'startedAt' | 'unable'>,
  attempts: number,
): string {
  if (isUnable(outcome)) return 'unable';
  const known = FAILURES.find(([, said]) => said.test(outcome.message ?? ''));
  if (known) return known[0];
  if (outcome.exitCode !== null) return 'tool';
  return outcome.startedAt === null && attempts === 0 ? 'not_started' : 'other';
}

export interface Happening extends Whose {
  event: 'made' | 'purged';
  at: number;
}

function happened({ id, user, event, at }: Happening) {
  return { id, day: dayOf(moment(at)), user_id: user, event, happened_at: moment(at) };
}

export function storageRow(content: Content, isCopy: boolean, happening: Happening): RowOf<'storage'> {
  return {
    ...happened(happening),
    datatype: DATATYPE.test(content.extension) ? content.extension : '(other)',
    bytes: content.linked ? 0 : amount(content.size),
    is_copy: isCopy,
  };
}

export function accountRow({ email }: Pick<AccountRecord, 'email'>, happening: Happening): RowOf<'accounts'> {
  return { ...happened(happening), is_visitor: email === '' };
}

export function runRow(
  { createdAt, ended }: InvocationRecord,
  facts: Whose & { workflow: string; steps: number | undefined },
): RowOf<'workflow_runs'> {
  return {
    id: facts.id,
    day: dayOf(moment(createdAt)),
    user_id: facts.user,
    workflow_id: facts.workflow,
    steps: amount(facts.steps),
    state: ended?.state ?? 'scheduling',
    submitted_at: moment(createdAt),
    ended_at: ended ? moment(ended.endedAt) : null,
  };
}

function moment(ms: number): number {
  return Math.min(ms, LAST_MS);
}

/** The two times may come from the clocks of two machines. */
function seconds(from: number | null, to: number | null): number | null {
  return from === null || to === null ? null : Math.max(0, moment(to) - moment(from)) / 1000;
}

function amount(value: unknown): number | null {
  return typeof value === 'number' && value >= 0 ? Math.min(Math.round(value), Number.MAX_SAFE_INTEGER) : null;
}

/** The way through UTF-8 replaces half characters, for which DuckDB would refuse the whole file. */
function text(given: string): string {
  return Buffer.from(withoutControlCharacters(given).slice(0, 255)).toString();
}
