/**
 * Counts the jobs of participants whose home is this node. This is the only code that reads their accounts for a
 * trainer, and it passes on nothing but a public name, the names of installed tools, states and times.
 */
import { type AccountView, isAccountPurged, type JobRecord } from '../../../protocol/account/records.js';
import {
  COURSE_NAME_CHARS_MAX,
  COURSE_RECENT_JOBS_MAX,
  COURSE_TOOLS_MAX,
  type CourseJob,
  type CourseJobCounts,
  type CourseJobState,
  type CourseTally,
} from '../../../protocol/calls/course.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { refreshJobIndex } from '../../data/datasets/job-queries.js';
import { getSortedJobIndex, toJobIndexRow } from '../../data/datasets/job-rows.js';
import { getJobState, isUploadJob, type JobState, type JobStateSource } from '../../data/datasets/job-state.js';
import { getOwnStartTime } from '../../data/provenance/job-figures.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { redactIfPurged } from '../administration/administration.js';

export interface CourseJobTallyDeps {
  log: Pick<AccountLog, 'view' | 'onApplied'>;
  isHome: (account: string) => boolean;
  /** Whether placement rules let a peer hold the account's log. */
  mayPlace: (account: string, peer: string) => boolean;
  jobs: Pick<JobStateSource, 'local'>;
  toolbox: Pick<Toolbox, 'tool'>;
}

/** What an account's log says about its jobs in a course. The states of open jobs are added at each query. */
interface LoggedJobs {
  name: string;
  /** Whether the user agrees to be shown. Otherwise there are no jobs. */
  isAgreed: boolean;
  /** The counts of finished jobs, by tool name. */
  finished: Map<string, CourseJobCounts>;
  open: { id: string; tool: string; state: CourseJobState }[];
  recent: { id: string; job: CourseJob }[];
}

const CACHED_ACCOUNTS_MAX = 10_000;
/** Keeps one participant's large collection from filling the list of recent jobs. */
const RECENT_PER_PARTICIPANT = 10;
const OTHER_TOOL = 'Own or unlisted tool';
const SHOWN_STATES: Record<JobState, CourseJobState> = {
  ...{ new: 'new', waiting: 'new', paused: 'paused', queued: 'queued', running: 'running' },
  ...{ ok: 'ok', skipped: 'ok', error: 'error', failed: 'error', deleted: 'deleted', stopped: 'deleted' },
};

export class CourseJobTally {
  /** By account, then by course. A participant who does nothing costs no read, even if the account is not in memory. */
  private readonly cache = new LruCache<string, Map<string, LoggedJobs>>(CACHED_ACCOUNTS_MAX);
  private isFollowing = false;

  constructor(private readonly deps: CourseJobTallyDeps) {}

  /** `peer` is the node that will show the result, if it is not this one. */
  async tally(course: string, accounts: readonly string[], peer?: string): Promise<CourseTally> {
    const { isHome, mayPlace, jobs } = this.deps;
    const slices = new EventLoopYielder("counting a course's jobs");
    const parts: CourseTally[] = [];
    const omit = (one: CourseTally['participants'][number]) =>
      parts.push({ participants: [one], tools: [], recent: [] });
    for (const account of accounts) {
      if (!isHome(account) || (peer !== undefined && !mayPlace(account, peer))) {
        omit({ is: isHome(account) ? 'restricted' : 'elsewhere', account });
        continue;
      }
      const logged = await this.read(course, account);
      if (!logged.isAgreed) {
        omit({ is: 'withheld', account, name: logged.name });
        continue;
      }
      const tools = new Map(Array.from(logged.finished, ([name, counts]) => [name, { ...counts }]));
      const states = new Map<string, CourseJobState>();
      await slices.each(logged.open, ({ id, tool, state: loggedState }) => {
        const local = jobs.local(id);
        const state = local ? SHOWN_STATES[local.state] : loggedState;
        states.set(id, state);
        addCounts(tools, tool, { [state]: 1 });
      });
      const recent = logged.recent.map(({ id, job }) => ({ ...job, state: states.get(id) ?? job.state }));
      const counts = sumJobCounts(tools.values());
      parts.push({
        participants: [{ is: 'shown', account, name: logged.name, counts, lastJobAt: recent[0]?.createdAt ?? null }],
        tools: Array.from(tools, ([name, counts]) => ({ name, counts })),
        recent,
      });
    }
    return mergeTallies(parts);
  }

  private async read(course: string, account: string): Promise<LoggedJobs> {
    const { log } = this.deps;
    if (!this.isFollowing) log.onApplied((applied) => this.cache.delete(applied.account));
    this.isFollowing = true;
    // A change during the read discards this map, and the result with it.
    const cached = this.cache.getOrMake(account, () => new Map());
    const known = cached.get(course);
    if (known) return known;
    const view = await log.view(account, { inPassing: true });
    const since = isAccountPurged(view) ? null : (view.get('enrolment', course)?.joinedAt ?? null);
    if (since !== null) await refreshJobIndex(view);
    const logged = this.summarise(view, since);
    cached.set(course, logged);
    return logged;
  }

  private summarise(view: AccountView, since: number | null): LoggedJobs {
    const user = view.get('account', view.account);
    const name = user ? redactIfPurged(user).username.slice(0, COURSE_NAME_CHARS_MAX) : '';
    const logged: LoggedJobs = { name, isAgreed: since !== null, finished: new Map(), open: [], recent: [] };
    if (since === null) return logged;
    const rows = getSortedJobIndex(view)?.by('create_time') ?? Array.from(view.list('job'), toJobIndexRow);
    const toolNames = new Map<string, string>();
    for (const row of rows.slice(rows.findLastIndex(({ create_time }) => create_time < since) + 1).reverse()) {
      // The jobs of a copied history belong to another user, who has not agreed to show them.
      if (row.isImported) continue;
      const tool = toolNames.get(row.tool) ?? this.nameTool(row.tool);
      toolNames.set(row.tool, tool);
      const isRecent = logged.recent.length < RECENT_PER_PARTICIPANT;
      const record = row.outcome === undefined || isRecent ? view.get('job', row.id) : undefined;
      const state = SHOWN_STATES[record ? getJobState(record, undefined) : (row.outcome ?? 'new')];
      if (row.outcome === undefined && state !== 'deleted') logged.open.push({ id: row.id, tool, state });
      else addCounts(logged.finished, tool, { [state]: 1 });
      if (record && isRecent)
        logged.recent.push({ id: row.id, job: { participant: name, tool, state, ...getJobTimes(record) } });
    }
    return logged;
  }

  /** The id of a tool that is not installed is not shown, because a user may have chosen it. */
  private nameTool(tool: string): string {
    if (isUploadJob({ tool })) return 'Upload';
    return this.deps.toolbox.tool(tool)?.name.slice(0, COURSE_NAME_CHARS_MAX) ?? OTHER_TOOL;
  }
}

function getJobTimes(job: JobRecord) {
  const { createdAt, attempts, outcome } = job;
  const startedAt = getOwnStartTime(job) ?? Object.values(attempts).at(-1)?.startedAt ?? null;
  return { createdAt, startedAt, endedAt: outcome?.endedAt ?? null };
}

function addCounts(tools: Map<string, CourseJobCounts>, name: string, counts: CourseJobCounts): void {
  tools.set(name, sumJobCounts([tools.get(name) ?? {}, counts]));
}

export function sumJobCounts(all: Iterable<CourseJobCounts>): CourseJobCounts {
  const sum: CourseJobCounts = {};
  for (const counts of all) {
    for (const [state, count] of Object.entries(counts) as [CourseJobState, number][])
      sum[state] = (sum[state] ?? 0) + count;
  }
  return sum;
}

/** Merges the tallies of different participants. The most used tools come first, and the rarest share one row. */
export function mergeTallies(parts: readonly CourseTally[]): CourseTally {
  const byName = new Map<string, CourseJobCounts>();
  for (const { name, counts } of parts.flatMap(({ tools }) => tools)) addCounts(byName, name, counts);
  const total = (counts: CourseJobCounts) => Object.values(counts).reduce((sum, count) => sum + count, 0);
  const tools = Array.from(byName, ([name, counts]) => ({ name, counts }));
  tools.sort((a, b) => total(b.counts) - total(a.counts) || (a.name < b.name ? -1 : 1));
  const rest = tools.splice(COURSE_TOOLS_MAX).map(({ counts }) => counts);
  if (rest.length > 0) tools.push({ name: 'Further tools', counts: sumJobCounts(rest) });
  const recent = parts.flatMap((part) => part.recent).sort((a, b) => b.createdAt - a.createdAt);
  const participants = parts.flatMap((part) => part.participants);
  return { participants, tools, recent: recent.slice(0, COURSE_RECENT_JOBS_MAX) };
}
