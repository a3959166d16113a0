/** Follows the link between a failed job and the job that was run in its place. No I/O. */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';

type SerializedAttempt = { id: string; state: string; exit_code: number | null; create_time: string };
type Records = Pick<AccountView, 'get'>;

/**
 * Returns the job that now stands in a job's place: the last of its replacements, or else the job itself. `onRead` gets
 * the id of each further record on which the result depends.
 */
export function findCurrentAttempt(view: Records, job: JobRecord, onRead?: (id: string) => void): JobRecord {
  if (!hasFailed(job)) return job;
  const seen = new Set<string>();
  let current = job;
  while (hasFailed(current) && !seen.has(current.id)) {
    seen.add(current.id);
    current = findSuccessor(view, current, onRead) ?? current;
  }
  return current;
}

/**
 * Lists the failed jobs that a job has replaced, oldest first. Releases up to 0.6.0 recorded no link, so a caller that
 * knows the job that was first submitted passes it as `first`.
 */
export function listEarlierAttempts(view: Records, job: JobRecord, first: JobRecord = job): JobRecord[] {
  const attempts = new Map([[job.id, job]]);
  for (const { replaces } of attempts.values()) {
    const earlier = replaces === undefined ? undefined : view.get('job', replaces);
    if (earlier) attempts.set(earlier.id, earlier);
  }
  if (!attempts.has(first.id)) attempts.set(first.id, first);
  return [...attempts.values()].slice(1).reverse();
}

/** Returns the field `earlier_attempts` of the API and of exports, if the job has any. It quotes nothing that they printed. */
export function serializeEarlierAttempts(
  view: Records,
  job: JobRecord,
  first?: JobRecord,
): { earlier_attempts?: SerializedAttempt[] } {
  const attempts = listEarlierAttempts(view, job, first).map(({ id, outcome, createdAt }) => ({
    id,
    state: outcome?.state ?? 'deleted',
    exit_code: outcome?.exitCode ?? null,
    create_time: new Date(createdAt).toISOString(),
  }));
  return attempts.length > 0 ? { earlier_attempts: attempts } : {};
}

/** Whether a job has ended without a result, or was cancelled. */
export function hasFailed({ outcome, cancelled }: JobRecord): boolean {
  return outcome ? outcome.state !== 'ok' && outcome.state !== 'skipped' : cancelled;
}

/**
 * The outputs decide before the link does. They name the job whose result the user sees, also if two home nodes have
 * each replaced the job, or if a release up to 0.6.0 has.
 */
function findSuccessor(view: Records, job: JobRecord, onRead?: (id: string) => void): JobRecord | undefined {
  const read = (id: string | undefined) => {
    if (id === undefined || id === job.id) return undefined;
    onRead?.(id);
    return view.get('job', id);
  };
  const parts = [
    ['dataset', 'outputs'],
    ['collection', 'outputCollections'],
  ] as const;
  for (const [kind, field] of parts) {
    for (const [name, id] of Object.entries(job[field] ?? {})) {
      onRead?.(id);
      const owner = read(view.get(kind, id)?.job);
      if (owner?.[field]?.[name] === id) return owner;
    }
  }
  return read(job.replacedBy);
}
