/** Filters, sorts and pages a user's jobs. */

import { JOBS_BY_HISTORY } from '../../../protocol/account/job-groupings.js';
import { loadRecordGroup, type RecordGrouping, refreshRecordGroups } from '../../../protocol/account/record-groups.js';
import { type AccountView, getLastChangeTime, type JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { EXPORT_HISTORY_TOOL_ID, IMPORT_HISTORY_TOOL_ID } from '../model-store/import-job.js';
import { compareJobRowsOldestFirst, getSortedJobIndex, type JobIndexRow, toJobIndexRow } from './job-rows.js';
import type { JobState } from './job-state.js';

export interface JobQuery {
  states?: readonly string[] | undefined;
  tools?: readonly string[] | undefined;
  /** Substrings of the tool id to match, like Galaxy's `tool_ids_like` with `%`. */
  toolsLike?: readonly string[] | undefined;
  history?: string | undefined;
  /** Restricts the result to these job ids. */
  among?: ReadonlySet<string> | undefined;
  /** Excludes the jobs that the reader of another user's history may not see. */
  isReadable?: ((job: string) => boolean) | undefined;
  /** Search text in Galaxy's syntax: `tool:cat1`, `user:'ann@example.org'`, or part of a tool id. */
  words?: string | undefined;
  /** The job owner's e-mail address, if search terms may match it. */
  email?: string | undefined;
  /** Whether search terms may match a job's `runner:` and `handler:`, which only administrators see. */
  searchesRunners?: boolean | undefined;
  /** Earliest update time to include, in milliseconds. `from` and `to` are both inclusive. */
  from?: number | undefined;
  to?: number | undefined;
  /** Latest creation time to include. */
  createdUntil?: number | undefined;
  orderBy: 'update_time' | 'create_time';
  limit?: number | undefined;
  offset?: number | undefined;
}

/** Returns the matching jobs, newest first. `state` is only called for jobs without an outcome. */
export function selectJobs(view: AccountView, query: JobQuery, state: (job: JobRecord) => JobState): JobRecord[] {
  const { offset = 0, limit = Number.POSITIVE_INFINITY } = query;
  const matchesSearch = compileJobSearch(query.words, query.email);
  const recordOf = ({ id }: JobIndexRow) => view.get('job', id) as JobRecord;
  // Import and export jobs are not part of a history's analysis, so they are only listed when filtering by tool id.
  const isListed = ({ tool }: JobIndexRow) =>
    query.tools !== undefined || (tool !== IMPORT_HISTORY_TOOL_ID && tool !== EXPORT_HISTORY_TOOL_ID);
  const fits = (job: JobIndexRow) =>
    (query.history === undefined || (job.history === query.history && isListed(job))) &&
    (query.tools === undefined || query.tools.includes(job.tool)) &&
    (query.toolsLike === undefined || query.toolsLike.some((part) => containsInOrder(job.tool, part.split('%')))) &&
    (query.from === undefined || job.update_time >= query.from) &&
    (query.to === undefined || job.update_time <= query.to) &&
    (query.createdUntil === undefined || job.create_time <= query.createdUntil) &&
    (query.states === undefined || query.states.includes(job.outcome ?? state(recordOf(job)))) &&
    (query.isReadable?.(job.id) ?? true) &&
    matchesSearch(job, query.searchesRunners ? () => recordOf(job) : undefined);
  const rows = rowsFor(view, query);
  const kept: JobIndexRow[] = [];
  for (let index = rows.length - 1; index >= 0 && kept.length < offset + limit; index--) {
    const row = rows[index] as JobIndexRow;
    if (fits(row)) kept.push(row);
  }
  return kept.slice(offset).map(recordOf);
}

/**
 * Updates the job index in batches that yield. Await this before `selectJobs`, which would otherwise block to do so.
 */
export async function refreshJobIndex(
  view: AccountView,
  { among, history }: Pick<JobQuery, 'among' | 'history'> = {},
): Promise<void> {
  if (among !== undefined || view.changes === undefined) return;
  if (history !== undefined) await refreshRecordGroups(view, JOBS_BY_HISTORY, new EventLoopYielder('listing jobs'));
  await getSortedJobIndex(view, history)?.backlog.shorten();
}

export interface JobGroups {
  grouping: RecordGrouping<'job'>;
  keys: readonly string[];
}

/** Returns the jobs of some groups that satisfy `isWanted`, newest first. Loads them in batches. */
export async function findGroupedJobs(
  view: AccountView,
  { grouping, keys }: JobGroups,
  isWanted: (job: JobRecord) => boolean,
  slices: EventLoopYielder,
): Promise<JobRecord[]> {
  const wanted = new Map<string, JobRecord>();
  for (const key of new Set(keys)) {
    await slices.each(await loadRecordGroup(view, grouping, key, slices), (job) => {
      if (isWanted(job)) wanted.set(job.id, job);
    });
    if (slices.isDue()) await slices.pause();
  }
  return [...wanted.values()].sort(compareJobsNewestFirst('create_time'));
}

export async function countAccountJobs(view: AccountView): Promise<number> {
  await refreshJobIndex(view);
  return rowsFor(view, { orderBy: 'create_time' }).length;
}

function rowsFor(view: AccountView, { among, history, orderBy }: JobQuery): readonly JobIndexRow[] {
  const kept = among === undefined ? getSortedJobIndex(view, history)?.by(orderBy) : undefined;
  if (kept !== undefined) return kept;
  const jobs = among === undefined ? [...view.list('job')] : [...among].flatMap((id) => view.get('job', id) ?? []);
  return jobs.map(toJobIndexRow).sort(compareJobRowsOldestFirst(orderBy));
}

export function compareJobsNewestFirst(orderBy: JobQuery['orderBy']): (a: JobRecord, b: JobRecord) => number {
  const at = (job: JobRecord) => (orderBy === 'create_time' ? job.createdAt : getLastChangeTime(job));
  return (a, b) => at(b) - at(a) || (a.id < b.id ? 1 : -1);
}

/** Returns the batch system and the node that ran a job, which Galaxy calls its runner and handler. */
export function getJobRunnerAndHandler({ outcome, attempts }: JobRecord): { runner: string; handler: string | null } {
  return {
    runner: String(outcome?.metrics?.runner ?? 'local'),
    handler: outcome?.executor ?? Object.values(attempts).at(-1)?.executor ?? null,
  };
}

function containsInOrder(text: string, parts: readonly string[]): boolean {
  let from = 0;
  return parts.every((part) => {
    const at = text.indexOf(part, from);
    from = at + part.length;
    return at >= 0;
  });
}

const FIELDS = new Map([
  ['tool', 'tool'],
  ['t', 'tool'],
  ['user', 'user'],
  ['u', 'user'],
  ['runner', 'runner'],
  ['r', 'runner'],
  ['handler', 'handler'],
  ['h', 'handler'],
]);

/** Compiles search text into a job filter. All terms must match; a quoted field value must match exactly. */
export function compileJobSearch(
  search: string | undefined,
  email: string | undefined,
): (job: Pick<JobRecord, 'tool'>, load?: () => JobRecord) => boolean {
  const terms = [...(search ?? '').matchAll(/(?:(\w+):)?(?:'([^']*)'|"([^"]*)"|(\S+))/g)].map(
    ([whole, name = '', single, double, plain]) => {
      const field = FIELDS.get(name.toLowerCase());
      const exact = single ?? double;
      // A term with an unknown field prefix is treated as ordinary text.
      const text = (field === undefined ? (exact ?? whole) : (exact ?? plain ?? '')).toLowerCase();
      return { field, text, isWhole: field !== undefined && exact !== undefined };
    },
  );
  return (job, load) =>
    terms.every(({ field, text, isWhole }) => {
      const values = (
        field === 'runner' || field === 'handler'
          ? [load && getJobRunnerAndHandler(load())[field]]
          : [field === 'user' ? undefined : job.tool, field === 'tool' ? undefined : email]
      ).flatMap((value) => value?.toLowerCase() ?? []);
      return values.some((value) => (isWhole ? value === text : value.includes(text)));
    });
}
