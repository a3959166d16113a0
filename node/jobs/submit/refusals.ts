/**
 * What is refused before a job is written down: nothing is begun that could only end with a shell's "not found", must not
 * run here at all, or reads what another node has not given out.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import { sourceErrors } from '../../remote/errors.js';
import type { Tool } from '../../toolbox/tool.js';
import { operationOf } from '../collection-ops/operations.js';
import { staysElsewhere } from '../dispatch/readiness.js';
import type { Submission } from '../job.js';
import { type ConversionDeps, cannotConvert, conversionsFor, toolOf } from './conversions.js';

/** Errors: those of the toolbox, `jobs/not-converted`, `file-sources/linked-elsewhere`. */
export function refuseUnrunnable(
  deps: ConversionDeps,
  view: AccountView,
  submissions: readonly Submission[],
  { peerId, now }: { peerId: string; now: number },
): void {
  const asked = submissions.map(({ tool, toolVersion, history, state: params, inputs }) => {
    return { tool, toolVersion, history, params, inputs, createdAt: now };
  });
  const { programs } = deps;
  if (programs) {
    const known = new Set<Tool>();
    for (const one of asked) {
      const tool = toolOf(deps, view, one);
      if (tool !== undefined) known.add(tool);
    }
    for (const tool of known) programs.refuse(tool);
  }
  for (const one of asked) {
    // These move datasets, whose bytes may be anywhere.
    if (operationOf(one.tool)) continue;
    const conversions = conversionsFor(deps, view, one);
    const away = staysElsewhere(view, one, conversions, peerId);
    if (away) throw sourceErrors('linked-elsewhere', { name: away.dataset.name, node: away.linked.nodeName });
    const failed = programs && conversions.find(({ is }) => is === 'failed');
    if (failed?.is === 'failed') throw cannotConvert(failed, failed.reason);
  }
}
