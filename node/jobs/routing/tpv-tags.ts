/** TPV's scheduling tags: which go together, and how well. */
import { Halt } from './problems.js';
import { TAG_KINDS, type Tags } from './tpv-entity.js';

const WEIGHT = { require: 2, prefer: 1, accept: 0, reject: -1 };

/** The tags of a tool with those of a role or a user: the stronger word holds. Throws Halt when they contradict each other. */
export function combinedTags(one: Tags, other: Tags): Tags {
  const all = new Map(one);
  for (const [tag, kind] of other) {
    const held = all.get(tag) ?? 'accept';
    if ((held === 'require' && kind === 'reject') || (held === 'reject' && kind === 'require')) {
      throw new Halt('fails', `The rules for this tool and this user both require and reject the tag ${tag}.`);
    }
    all.set(tag, TAG_KINDS.indexOf(kind) > TAG_KINDS.indexOf(held) ? kind : held);
  }
  return all;
}

/** Why the destination does not take the job, as a clause. As in TPV, a tag that both reject keeps them apart too. */
export function tagMismatch(job: Tags, destination: Tags): string | undefined {
  for (const [tag, kind] of job) {
    if (kind === 'require' && !destination.has(tag)) return `the job requires the tag ${tag}`;
    if (kind === 'reject' && destination.has(tag)) return `the job rejects the tag ${tag}`;
  }
  for (const [tag, kind] of destination) {
    if (kind === 'require' && !job.has(tag)) return `it requires the tag ${tag}`;
    if (kind === 'reject' && job.has(tag)) return `it rejects the tag ${tag}`;
  }
  return undefined;
}

/** Shared tags count for a destination; those that it wants and the job lacks count against it. */
export function tagScore(job: Tags, destination: Tags): number {
  let score = 0;
  for (const [tag, kind] of destination) {
    const wanted = job.get(tag);
    score += WEIGHT[kind] * (wanted === undefined ? -1 : WEIGHT[wanted]);
  }
  return score;
}
