/** Checks the options for reusing published results. */
import type { NodeOptions } from '../../node/options.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

/** `institutions` has the names of the network's nodes, this one included. */
export function assessReuse(
  options: Pick<NodeOptions, 'reuse.enabled' | 'reuse.trustedInstitutions'>,
  institutions: readonly string[],
): DoctorCheckResult | undefined {
  if (!options['reuse.enabled']) return undefined;
  const unknown = options['reuse.trustedInstitutions'].filter((name) => !institutions.includes(name));
  if (unknown.length === 0) return createDoctorOkResult('Jobs can reuse published results.');
  return createDoctorWarning(
    `These names in reuse.trustedInstitutions belong to no current node: ${unknown.map((name) => JSON.stringify(name)).join(', ')}.`,
    'Spell each as `galaxy-node status` does, unless the institution has left the network.',
  );
}
