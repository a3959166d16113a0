/** The checks of `galaxy-node doctor` for conda, and for tools whose programs may not be those that they name. */
import { listEnvironmentUse } from '../../node/commands/tool-admin/environment-use.js';
import { readMachineFacts } from '../../node/commands/tool-admin/prerequisites.js';
import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import { buildReadinessReport } from '../../node/commands/tool-admin/tool-programs.js';
import type { ReadOnlyCliToolbox } from '../../node/commands/tool-admin/toolbox-offline.js';
import { shortToolId } from '../../node/toolbox/tool-address.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult, formatNames } from './findings.js';

const REMEDY = 'Run `galaxy-node tool programs`.';

export function checkProgramVersions(tools: ReadOnlyCliToolbox): DoctorCheckResult {
  const { unchecked, heldBack } = buildReadinessReport(tools.toolbox.tools(), tools);
  const list = (some: readonly { tool: string }[]) =>
    formatNames([...new Set(some.map(({ tool }) => shortToolId(tool)))]);
  const lines = [
    ...(unchecked.length > 0 ? [`These tools use programs of unchecked versions from PATH: ${list(unchecked)}.`] : []),
    ...(heldBack.length > 0 ? [`The newest versions of these tools wait for their programs: ${list(heldBack)}.`] : []),
  ];
  return lines.length === 0
    ? createDoctorOkResult('No installed tool uses a program of an unchecked version.')
    : createDoctorWarning(lines.join(' '), `${REMEDY} With --check, it only names the programs.`);
}

export function checkConda(place: NodeOptionsAndDataFolder, tools: ReadOnlyCliToolbox): DoctorCheckResult {
  const environments = listEnvironmentUse(place, tools, []);
  const moved = environments.filter((one) => one.hasMoved && one.tools > 0).map(({ name }) => name);
  if (moved.length > 0)
    return createDoctorWarning(`These environments were built in another folder: ${formatNames(moved)}.`, REMEDY);
  return createDoctorOkResult(
    readMachineFacts(place).hasConda
      ? `Conda is available, and the node has ${pluralise(environments.length, 'environment')}.`
      : 'Conda is not installed. `galaxy-node tool install` offers to download it when tools need it.',
  );
}
