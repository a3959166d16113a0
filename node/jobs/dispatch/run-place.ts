/**
 * Where a job's tool runs and what its programs need before it, as the toolbox's resolver decides at that moment. Whoever
 * must be confined and cannot be, is refused here too: programs may have gone since the job was submitted.
 */

import { basename, dirname } from 'node:path';
import type { JobOutcome } from '../../../protocol/account/entries.js';
import { toolErrors } from '../../toolbox/errors.js';
import { condaPrefixes, type RequirementResolver } from '../../toolbox/requirements/requirements.js';
import type { PreparedCommand, Tool } from '../../toolbox/tool.js';
import type { RunPlace } from '../run-spec.js';

export type Programs = Pick<RequirementResolver, 'refuse'>;

/** Each entry takes up to about 150 bytes of the outcome. */
const RECORDED_MAX = 40;

/** The record of where a job's programs come from. It has no path of this machine. */
export function programsUsed(programs: Programs | undefined, tool: Tool): JobOutcome['programs'] {
  if (programs === undefined || !tool.requirements?.length) return undefined;
  const { packages, container } = programs.refuse(tool);
  const image = container && (container.image.startsWith('/') ? basename(container.image) : container.image);
  if (packages.length === 0)
    return image ? [{ name: tool.name, by: 'container', source: image, exact: true }] : undefined;
  return packages.slice(0, RECORDED_MAX).map(({ name, version, by, prefix, exact = false }) => {
    const source = image ?? (prefix && basename(prefix));
    return { name, by, exact, ...(version && { version }), ...(source && { source }) };
  });
}

/** `reads`: files of this node that the job's command names. Errors: `toolbox/programs`, `toolbox/unconfined`. */
export function runPlace(
  programs: Programs | undefined,
  tool: Tool,
  command: Pick<PreparedCommand, 'confine'>,
  reads: readonly string[],
): { place?: RunPlace; setUp?: string } {
  const confine = tool.confine ?? command.confine;
  if (programs === undefined) {
    if (confine !== undefined) throw toolErrors('unconfined', { tool: tool.id });
    return {};
  }
  const { id, requirements = [], entryPoints } = tool;
  const needs = { id, requirements, ...(entryPoints ? { entryPoints } : {}), ...(confine ? { confine } : {}) };
  const { place, container, setUp, packages } = programs.refuse(needs);
  const before = setUp === '' ? {} : { setUp };
  if (place === 'here') return before;
  if (place === 'sandbox')
    return { ...before, place: { kind: 'sandbox', reads: [...reads, ...condaPrefixes(packages)] } };
  if (place === 'nowhere' || container === undefined) throw toolErrors('unconfined', { tool: tool.id });
  const { readable, engineEnvironment, ...use } = container;
  // Beside a file that a user wrote lie those of others.
  const beside = confine === undefined ? [dirname(tool.file)] : [];
  return {
    ...before,
    place: {
      kind: 'container',
      ...use,
      reads: [...reads, ...beside, ...readable],
      confined: confine !== undefined,
      engineEnvironment: { ...engineEnvironment },
    },
  };
}
