/** Builds the search for published results. Called by services.ts. */
import type { Courses } from '../accounts/courses/courses.js';
import { SharedItemOwnerLookup } from '../data/sharing/owners.js';
import { PublishedResults } from '../jobs/reuse/published-results.js';
import type { PublishedResultSource } from '../jobs/reuse/reuser.js';
import type { Toolbox } from '../toolbox/tool.js';
import { computeNodeSpecificToolDigest } from '../toolbox/tool-digest.js';
import type { NodeCore } from './core.js';
import { createShareableItemDeps } from './data-services.js';

/** `courses` is a function, because courses are built after the jobs. */
export function createPublishedResultSource(
  core: NodeCore,
  courses: () => Courses,
  toolbox?: Pick<Toolbox, 'tool'>,
): PublishedResultSource {
  const { options, live, key, membership, institutions, neighbours, placement } = core;
  const sharing = createShareableItemDeps(core);
  const results = new PublishedResults(
    {
      ...sharing,
      owners: new SharedItemOwnerLookup(sharing),
      listCourseHistories: (user) => courses().listReusedHistories(user),
      findWriter: (account, stamp) => institutions.affiliations.findWriter(account, stamp),
      findToolDigest(job) {
        const tool = toolbox?.tool(job.tool, job.toolVersion);
        return tool && computeNodeSpecificToolDigest(tool);
      },
      findInstitution(peer) {
        const own = membership.record?.name ?? options.name;
        const name = peer === key.peerId ? own : membership.members?.institutionOf(peer);
        return name !== undefined && !membership.members?.revocationOf(peer)
          ? { name, isOwn: name === own }
          : undefined;
      },
    },
    live.follow(() => ({
      isEnabled: options['reuse.enabled'],
      trustedInstitutions: options['reuse.trustedInstitutions'],
      histories: options['reuse.histories'],
      excludedTools: options['reuse.excludedTools'],
      repeatableTools: options['reuse.repeatableTools'],
    })),
  );
  return {
    results,
    fetch: (account, blob, size, signal) =>
      placement.isLocalOnly(account)
        ? neighbours.now.bringBlobFromSiblings(blob, signal, size)
        : neighbours.now.bringBlob(blob, signal, undefined, undefined, size),
  };
}
