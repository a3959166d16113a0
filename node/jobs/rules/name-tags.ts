/**
 * Propagates `name:` tags (`#sample1` in the client) from a tool's inputs to its outputs. Other tags, including
 * `group:` tags, describe a single dataset and are not propagated.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';

const PREFIX = 'name:';
/** Maximum number of inherited tags. A dataset can have 200, and some should remain for the user. */
const TAGS_MAX = 100;

/** Returns the distinct `name:` tags in the lists, in order. */
export function collectNameTags(given: Iterable<readonly string[] | undefined>): string[] {
  const found = new Set<string>();
  for (const tags of given) {
    for (const tag of tags ?? []) {
      if (found.size >= TAGS_MAX) return [...found];
      if (tag.startsWith(PREFIX)) found.add(tag);
    }
  }
  return [...found];
}

/** Returns the `name:` tags of all of a job's inputs. */
export function inputNameTags(view: AccountView, job: Pick<JobRecord, 'inputs'>): string[] {
  return collectNameTags(
    Object.values(job.inputs).flatMap((list) => list.map(({ kind, id }) => view.get(kind, id)?.tags)),
  );
}
