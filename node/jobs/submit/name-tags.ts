/**
 * `name:` tags (`#sample1` in the client) go with the data: what a tool makes of a dataset carries them on. Other tags say
 * something of one dataset only, and `group:` tags of its place in one experiment.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';

const PREFIX = 'name:';
/** An entry has room for 200 tags, and some should be left for the user. */
const TAGS_MAX = 100;

/** Each once, in order. */
export function nameTags(given: Iterable<readonly string[] | undefined>): string[] {
  const found = new Set<string>();
  for (const tags of given) {
    for (const tag of tags ?? []) {
      if (found.size >= TAGS_MAX) return [...found];
      if (tag.startsWith(PREFIX)) found.add(tag);
    }
  }
  return [...found];
}

/** The name tags of all that a job reads. */
export function inputNameTags(view: AccountView, job: Pick<JobRecord, 'inputs'>): string[] {
  return nameTags(Object.values(job.inputs).flatMap((list) => list.map(({ kind, id }) => view.get(kind, id)?.tags)));
}
