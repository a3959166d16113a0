/** What `doctor` says about imports of Galaxy servers. */
import { describeOpenImport, type ImportedServerState } from '../../node/import/state.js';
import { createDoctorWarning, type DoctorCheckResult } from './findings.js';

export function assessImports(states: readonly ImportedServerState[]): DoctorCheckResult | undefined {
  const open = states.flatMap((state) => describeOpenImport(state) ?? []);
  if (open.length === 0) return undefined;
  return createDoctorWarning(open.map(({ what }) => what).join(' '), open.map(({ remedy }) => remedy).join(' '));
}
