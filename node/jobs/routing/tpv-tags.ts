/** Compatibility and scoring of TPV's scheduling tags. */
import { JobRoutingAbort } from './problems.js';
import { TPV_TAG_KINDS, type TpvSchedulingTags } from './tpv-entity.js';

const WEIGHT = { require: 3, prefer: 2, accept: 1, reject: -1 };

/**
 * Merges two sets of tags; the stronger kind wins.
 * @throws `JobRoutingAbort` if a tag is both required and rejected
 */
export function mergeSchedulingTags(one: TpvSchedulingTags, other: TpvSchedulingTags): TpvSchedulingTags {
  const all = new Map(one);
  for (const [tag, kind] of other) {
    const held = all.get(tag) ?? 'accept';
    if ((held === 'require' && kind === 'reject') || (held === 'reject' && kind === 'require')) {
      throw new JobRoutingAbort(
        'fails',
        `The rules for this tool and this user both require and reject the tag ${tag}.`,
      );
    }
    all.set(tag, TPV_TAG_KINDS.indexOf(kind) > TPV_TAG_KINDS.indexOf(held) ? kind : held);
  }
  return all;
}

/** Returns why the job's and destination's tags are incompatible, if so. As in TPV, that includes a tag both reject. */
export function findSchedulingTagMismatch(job: TpvSchedulingTags, destination: TpvSchedulingTags): string | undefined {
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

/**
 * Scores how well a destination's tags match a job's. Shared tags raise the score; tags that the destination wants and
 * the job lacks lower it.
 */
export function scoreDestinationTags(job: TpvSchedulingTags, destination: TpvSchedulingTags): number {
  let score = 0;
  for (const [tag, kind] of destination) {
    const wanted = job.get(tag);
    score += WEIGHT[kind] * (wanted === undefined ? -1 : WEIGHT[wanted]);
  }
  return score;
}
