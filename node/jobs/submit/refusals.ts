/**
 * Rejects jobs at submission if their programs are missing, they may not run on this node, or they read a file that is
 * linked on another node.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import { sourceErrors } from '../../remote/errors.js';
import type { Tool } from '../../toolbox/tool.js';
import { operationOf } from '../collection-ops/operations.js';
import { staysElsewhere } from '../dispatch/readiness.js';
import type { Submission } from '../job.js';
import { type ConversionDeps, cannotConvert, conversionsFor, toolOf } from './conversions.js';

/**
 * Throws if a submission cannot run.
 * @throws A toolbox error, `jobs/not-converted` or `file-sources/linked-elsewhere`
 */
export function refuseUnrunnable(
  deps: ConversionDeps,
  view: AccountView,
  submissions: readonly Submission[],
  { peerId, now }: { peerId: string; now: number },
): void {
  const jobs = submissions.map(({ tool, toolVersion, history, state: params, inputs }) => {
    return { tool, toolVersion, history, params, inputs, createdAt: now };
  });
  const { programs } = deps;
  if (programs) {
    const known = new Set<Tool>();
    for (const one of jobs) {
      const tool = toolOf(deps, view, one);
      if (tool !== undefined) known.add(tool);
    }
    for (const tool of known) programs.refuse(tool);
  }
  for (const one of jobs) {
    // Collection operations only rearrange datasets, so the content may be on any node.
    if (operationOf(one.tool)) continue;
    const conversions = conversionsFor(deps, view, one);
    const remote = staysElsewhere(view, one, conversions, peerId);
    if (remote) throw sourceErrors('linked-elsewhere', { name: remote.dataset.name, node: remote.linked.nodeName });
    const failed = programs && conversions.find(({ is }) => is === 'failed');
    if (failed?.is === 'failed') throw cannotConvert(failed, failed.reason);
  }
}
