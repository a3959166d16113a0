/** What one user was told about her jobs, and the figures that follow for all users: pure. */
import { percentile } from '../rows.js';

/** A line of `GET /api/jobs`. */
export interface Listed {
  id: string;
  state: string;
  update_time: string;
}

/** What the API says of a job when all is over. */
export interface LastWord {
  startedAt: number | undefined;
  /** Its output is `ok`, and holds what this job was to write. */
  hasOutput: boolean;
}

const ENDS = new Set(['ok', 'error', 'failed', 'deleted', 'stopped', 'skipped']);

/** A second run that also ends well differs from the first by its time alone. */
const endOf = (job: Listed | undefined) =>
  job && ENDS.has(job.state) ? `${job.state} at ${job.update_time}` : undefined;

export class JobBook {
  /** Job → when its submission was first sent, ms since 1970. */
  readonly accepted = new Map<string, number>();
  /** Job → how its end changed. */
  readonly changed = new Map<string, string>();
  readonly lastWords = new Map<string, LastWord>();
  listed = new Map<string, Listed>();
  private readonly firstEnds = new Map<string, string>();

  /** Takes her whole list. An end that was shown and is another, is none, or is gone with its job, has changed. */
  saw(jobs: readonly Listed[]): void {
    this.listed = new Map(jobs.map((job) => [job.id, job]));
    for (const [id, first] of this.firstEnds) {
      const job = this.listed.get(id);
      if (endOf(job) === first || this.changed.has(id)) continue;
      this.changed.set(id, `${first}, then ${endOf(job) ?? job?.state ?? 'not listed'}`);
    }
    for (const job of jobs) {
      const end = endOf(job);
      if (end !== undefined && !this.firstEnds.has(job.id)) this.firstEnds.set(job.id, end);
    }
  }

  /** How many of her jobs she has ever seen ended. */
  get ends(): number {
    return this.firstEnds.size;
  }

  /** Listed, without an end. */
  get open(): string[] {
    return [...this.listed.values()].filter((job) => endOf(job) === undefined).map(({ id }) => id);
  }

  /** Accepted, and not listed. */
  get missing(): string[] {
    return [...this.accepted.keys()].filter((id) => !this.listed.has(id));
  }
}

/** 1 when all are equal, 1/n when one has everything. */
export function jain(values: readonly number[]): number {
  const squares = sum(values.map((value) => value ** 2));
  if (values.length === 0) return 0;
  return squares === 0 ? 1 : sum(values) ** 2 / (values.length * squares);
}

export interface Tally {
  accepted: number;
  finished: number;
  /** Each of these three has a line for each job. */
  lost: string[];
  failed: string[];
  doubleEnds: string[];
  /** Jobs of submissions that got no answer. */
  surplus: number;
  waitP50Ms: number;
  waitP99Ms: number;
  jain: number;
}

export function tally(books: readonly JobBook[]): Tally {
  const lost: string[] = [];
  const failed: string[] = [];
  const waitsByUser: number[][] = [];
  for (const book of books) {
    lost.push(...book.missing.map((id) => `${id} is not listed`));
    lost.push(...book.open.map((id) => `${id} is still ${book.listed.get(id)?.state}`));
    const waits: number[] = [];
    for (const [id, sentAt] of book.accepted) {
      const job = book.listed.get(id);
      if (job === undefined || endOf(job) === undefined) continue;
      const { startedAt, hasOutput } = book.lastWords.get(id) ?? {};
      if (job.state !== 'ok') failed.push(`${id} ended as ${job.state}`);
      else if (!hasOutput || startedAt === undefined) failed.push(`${id} is ok without its output or its start`);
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
    jain: jain(waitsByUser.map((own) => sum(own) / own.length)),
  };
}

export function sum(values: readonly number[]): number {
  return values.reduce((all, value) => all + value, 0);
}
