/** Builds what a trainer sees, from the tallies of the participants' home nodes. */
import type { CourseRecord } from '../../../protocol/account/kinds/course.js';
import {
  COURSE_ACCOUNTS_PER_CALL,
  type CourseJobCounts,
  type CourseTally,
  type CourseTallyRequest,
} from '../../../protocol/calls/course.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { type CourseJobTally, mergeTallies, sumJobCounts } from './job-tally.js';
import { findDateObstacle } from './rules.js';

export interface RemoteTallyClient {
  /** Returns the public name and the home of a user of another node, as far as they are known. */
  locate(account: string): Promise<UserLocation>;
  tally(home: string, request: CourseTallyRequest, signal: AbortSignal): Promise<CourseTally>;
  nameOf(peer: string): string;
}

export interface UserLocation {
  name: string | undefined;
  home: string | undefined;
}

export interface CourseReportsDeps {
  tally: Pick<CourseJobTally, 'tally'>;
  isHome: (account: string) => boolean;
  isErased: (account: string) => boolean;
  /** Undefined on a standalone node. */
  elsewhere: () => RemoteTallyClient | undefined;
  clock: Clock;
}

export interface ReportedParticipant {
  name: string;
  joined: string;
  /** The name of the participant's home, unless that is this node. */
  node: string | null;
  counts: CourseJobCounts;
  last_job: string | null;
  /** Why the participant's jobs are missing from the report. */
  not_shown: string | null;
}

export type CourseReport = Awaited<ReturnType<CourseReports['build']>>;

/** All trainers of a course share one report for this long. */
const REPORT_FRESH_MS = 2000;
/** Time limit for finding the homes, and again for their responses. */
const STAGE_MS = 4000;
const LOOKUPS_AT_ONCE = 8;
const CACHED_REPORTS_MAX = 100;
const CACHED_LOCATIONS_MAX = 20_000;
/** Interval at which the home of a participant who is not shown is looked up again. */
const RELOCATE_MS = 15_000;

const NOT_SHOWN = {
  restricted: "The account's placement rules keep its jobs from the node that shows this page.",
  withheld: 'The participant is leaving, or must open the link and join again.',
  elsewhere: 'The account is moving to another node.',
  unknown: "The account's home node cannot be found at the moment.",
  silent: "The account's home node does not respond.",
  older: "The account's home node runs a release without courses.",
};

const toIsoTime = (time: number | null) => (time === null ? null : new Date(time).toISOString());

export class CourseReports {
  private readonly reports = new LruCache<string, { builtAt: number; report: Promise<CourseReport> }>(
    CACHED_REPORTS_MAX,
  );
  /** `staleAt` is set once the home has failed to show the participant. */
  private readonly locations = new LruCache<string, UserLocation & { staleAt?: number }>(CACHED_LOCATIONS_MAX);

  constructor(private readonly deps: CourseReportsDeps) {}

  /**
   * Returns the report of a running course. The caller checks who may see it.
   * @throws `courses/not-started`, `courses/ended`
   */
  async get(course: CourseRecord): Promise<CourseReport> {
    const { clock } = this.deps;
    const obstacle = findDateObstacle(course, clock.now());
    if (obstacle) throw obstacle;
    // With the time of the last change in the key, a participant who has left disappears at once.
    const key = `${course.id} ${course.applied} ${Object.keys(course.participants).length}`;
    const known = this.reports.get(key);
    if (known && clock.monotonic() - known.builtAt < REPORT_FRESH_MS) return known.report;
    const entry = { builtAt: Number.POSITIVE_INFINITY, report: this.build(course) };
    this.reports.set(key, entry);
    return entry.report.finally(() => {
      entry.builtAt = clock.monotonic();
    });
  }

  private async build(course: CourseRecord) {
    const { isHome, isErased, elsewhere, clock } = this.deps;
    const accounts = Object.keys(course.participants).filter((account) => !isErased(account));
    const [local, remote] = [accounts.filter(isHome), new Set(accounts.filter((account) => !isHome(account)))];
    const failures = new Map<string, string>();
    const [here, there] = await Promise.all([
      this.deps.tally.tally(course.id, local),
      this.askHomes(course, [...remote], failures),
    ]);
    const { participants: reported, tools, recent } = mergeTallies([here, ...there]);
    const byAccount = new Map(reported.map((one) => [one.account, one]));
    const participants = accounts.map((account): ReportedParticipant => {
      const one = byAccount.get(account);
      const location = remote.has(account) ? this.locations.get(account) : undefined;
      const node = (location?.home && elsewhere()?.nameOf(location.home)) ?? null;
      const joined = new Date(course.participants[account] ?? 0).toISOString();
      if (one?.is === 'shown')
        return {
          name: one.name,
          joined,
          node,
          counts: one.counts,
          last_job: toIsoTime(one.lastJobAt),
          not_shown: null,
        };
      if (location) location.staleAt ??= clock.monotonic() + (one?.is === 'elsewhere' ? 0 : RELOCATE_MS);
      const reason = one ? NOT_SHOWN[one.is] : (failures.get(account) ?? NOT_SHOWN.unknown);
      const name = one?.is === 'withheld' ? one.name : (location?.name ?? '(name unknown)');
      return { name, joined, node, counts: {}, last_job: null, not_shown: reason };
    });
    return {
      time: new Date(clock.now()).toISOString(),
      counts: sumJobCounts(tools.map(({ counts }) => counts)),
      participants: participants.sort((a, b) => (a.name < b.name ? -1 : 1)),
      tools,
      recent_jobs: recent.map(({ participant, tool, state, createdAt, startedAt, endedAt }) => ({
        ...{ participant, tool, state },
        ...{ created: toIsoTime(createdAt), started: toIsoTime(startedAt), ended: toIsoTime(endedAt) },
      })),
    };
  }

  /** Returns the tallies of the homes that respond, and adds the reason for each other account to `failures`. */
  private async askHomes(
    course: CourseRecord,
    accounts: string[],
    failures: Map<string, string>,
  ): Promise<CourseTally[]> {
    const { isHome, elsewhere, clock } = this.deps;
    const client = elsewhere();
    if (client === undefined || accounts.length === 0) return [];
    await this.locate(client, accounts);
    const tallies: CourseTally[] = [];
    const byHome = new Map<string, string[]>();
    for (const account of accounts) {
      const home = this.locations.get(account)?.home;
      if (home !== undefined) (byHome.get(home) ?? byHome.set(home, []).get(home))?.push(account);
    }
    const trainer = course.trainers.find(isHome);
    const subject = { course: course.id, ...(trainer === undefined ? {} : { trainer }) };
    const ask = async (home: string, left: string[], signal: AbortSignal) => {
      try {
        while (left.length > 0) {
          tallies.push(
            await client.tally(home, { ...subject, accounts: left.slice(0, COURSE_ACCOUNTS_PER_CALL) }, signal),
          );
          left.splice(0, COURSE_ACCOUNTS_PER_CALL);
        }
      } catch (error) {
        if (!signal.aborted && !isDomainError(error)) throw error;
        const reason = isDomainError(error, 'host/not-supported') ? NOT_SHOWN.older : NOT_SHOWN.silent;
        for (const account of left) failures.set(account, reason);
      }
    };
    await runWithTimeout(clock, STAGE_MS, undefined, (signal) =>
      Promise.all(Array.from(byHome, ([home, left]) => ask(home, left, signal))),
    );
    return tallies;
  }

  /** Looks up the homes that are unknown or in doubt. What the time limit leaves is looked up for the next report. */
  private async locate(client: RemoteTallyClient, accounts: readonly string[]): Promise<void> {
    const { clock } = this.deps;
    const now = clock.monotonic();
    const isDue = (account: string) => {
      const known = this.locations.get(account);
      return known === undefined || (known.staleAt !== undefined && known.staleAt <= now);
    };
    const left = accounts.filter(isDue).values();
    const work = async () => {
      for (const account of left) {
        if (clock.monotonic() - now >= STAGE_MS) return;
        const { name = this.locations.get(account)?.name, home } = await client.locate(account);
        this.locations.set(account, { name, home });
      }
    };
    await waitAtMost(clock, STAGE_MS, Promise.all(Array.from({ length: LOOKUPS_AT_ONCE }, work)));
  }
}
