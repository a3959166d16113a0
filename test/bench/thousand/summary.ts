/** Tracks the job states that the API reported to each user, and aggregates them over all users. */
import { percentile } from '../rows.js';

/** One item in the response of `GET /api/jobs`. */
export interface ListedJob {
  id: string;
  state: string;
  update_time: string;
}

/** A job's details as read from the API after the load test. */
export interface FinalJobDetails {
  startedAt: number | undefined;
  /** Whether the job's output is `ok` and has the expected content. */
  hasOutput: boolean;
}

const FINAL_STATES = new Set(['ok', 'error', 'failed', 'deleted', 'stopped', 'skipped']);

/** Describes a finished job's state and time. Only the time distinguishes a second successful run from the first. */
const describeFinalState = (job: ListedJob | undefined) =>
  job && FINAL_STATES.has(job.state) ? `${job.state} at ${job.update_time}` : undefined;

export class UserJobObservations {
  /** Time of the first submission attempt (Unix ms), by job id. */
  readonly accepted = new Map<string, number>();
  /** Description of how a final state changed, by job id. */
  readonly changed = new Map<string, string>();
  readonly lastWords = new Map<string, FinalJobDetails>();
  listed = new Map<string, ListedJob>();
  private readonly firstEnds = new Map<string, string>();

  /**
   * Records the user's full job list, and flags each finished job whose final state has since changed or disappeared.
   */
  saw(jobs: readonly ListedJob[]): void {
    this.listed = new Map(jobs.map((job) => [job.id, job]));
    for (const [id, first] of this.firstEnds) {
      const job = this.listed.get(id);
      if (describeFinalState(job) === first || this.changed.has(id)) continue;
      this.changed.set(id, `${first}, then ${describeFinalState(job) ?? job?.state ?? 'not listed'}`);
    }
    for (const job of jobs) {
      const end = describeFinalState(job);
      if (end !== undefined && !this.firstEnds.has(job.id)) this.firstEnds.set(job.id, end);
    }
  }

  /** Number of jobs that the user has ever seen in a final state. */
  get ends(): number {
    return this.firstEnds.size;
  }

  /** Ids of the listed jobs that have not finished. */
  get open(): string[] {
    return [...this.listed.values()].filter((job) => describeFinalState(job) === undefined).map(({ id }) => id);
  }

  /** Ids of the accepted jobs that are absent from the job list. */
  get missing(): string[] {
    return [...this.accepted.keys()].filter((id) => !this.listed.has(id));
  }
}

/** Computes Jain's fairness index: 1 if all values are equal, 1/n if only one is non-zero. */
export function computeJainIndex(values: readonly number[]): number {
  const squares = sum(values.map((value) => value ** 2));
  if (values.length === 0) return 0;
  return squares === 0 ? 1 : sum(values) ** 2 / (values.length * squares);
}

export interface LoadTestSummary {
  accepted: number;
  finished: number;
  /** One description per lost job. `failed` and `doubleEnds` have the same form. */
  lost: string[];
  failed: string[];
  doubleEnds: string[];
  /** Number of extra jobs created by submissions whose response was lost. */
  surplus: number;
  waitP50Ms: number;
  waitP99Ms: number;
  jain: number;
}

export function summarizeLoadTest(books: readonly UserJobObservations[]): LoadTestSummary {
  const lost: string[] = [];
  const failed: string[] = [];
  const waitsByUser: number[][] = [];
  for (const book of books) {
    lost.push(...book.missing.map((id) => `${id} is not listed`));
    lost.push(...book.open.map((id) => `${id} is still ${book.listed.get(id)?.state}`));
    const waits: number[] = [];
    for (const [id, sentAt] of book.accepted) {
      const job = book.listed.get(id);
      if (job === undefined || describeFinalState(job) === undefined) continue;
      const { startedAt, hasOutput } = book.lastWords.get(id) ?? {};
      if (job.state !== 'ok') failed.push(`${id} ended as ${job.state}`);
      else if (!hasOutput || startedAt === undefined) failed.push(`${id} is ok but has no output or start time`);
      else waits.push(startedAt - sentAt);
    }
    if (waits.length > 0) waitsByUser.push(waits);
  }
  const waits = waitsByUser.flat();
  return {
    accepted: sum(books.map((book) => book.accepted.size)),
    finished: waits.length,
    lost,
    failed,
    doubleEnds: books.flatMap((book) => [...book.changed].map(([id, how]) => `${id} was ${how}`)),
    surplus: sum(books.map((book) => [...book.listed.keys()].filter((id) => !book.accepted.has(id)).length)),
    waitP50Ms: percentile(waits, 0.5),
    waitP99Ms: percentile(waits, 0.99),
    jain: computeJainIndex(waitsByUser.map((own) => sum(own) / own.length)),
  };
}

export function sum(values: readonly number[]): number {
  return values.reduce((all, value) => all + value, 0);
}
