/** The check of both programs that names the machines which this version refuses. */
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { OLDEST_SUPPORTED_PEER_VERSION } from '../../protocol/wire/versions.js';
import { listKnownMachines } from '../cli/known-machines.js';
import { describeOutdatedMachines, selectOutdatedMachines } from '../cli/outdated-machines.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

export async function checkVersions(folder: DataFolder): Promise<DoctorCheckResult | undefined> {
  const machines = await listKnownMachines(folder);
  if (machines.length === 0) return undefined;
  const findings = describeOutdatedMachines(selectOutdatedMachines(machines));
  if (findings.length === 0)
    return createDoctorOkResult(`Every known machine runs version ${OLDEST_SUPPORTED_PEER_VERSION} or later.`);
  return createDoctorWarning(
    findings.map(({ problem }) => problem).join(' '),
    findings.map(({ remedy }) => remedy).join(' '),
  );
}
