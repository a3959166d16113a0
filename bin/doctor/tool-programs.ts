/** The checks of `galaxy-node doctor` for conda, and for tools whose programs may not be those that they name. */

import { listEnvironmentUse } from '../../node/commands/tool-admin/environment-use.js';
import { readMachineFacts } from '../../node/commands/tool-admin/prerequisites.js';
import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import { buildReadinessReport } from '../../node/commands/tool-admin/tool-programs.js';
import type { ReadOnlyCliToolbox } from '../../node/commands/tool-admin/toolbox-offline.js';
import { describeUnpinnedPrograms } from '../../node/toolbox/requirements/pinned-versions.js';
import { shortToolId } from '../../node/toolbox/tool-address.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult, formatNames } from './findings.js';

const REMEDY = 'Run `galaxy-node tool programs`.';
const ACCEPT_REMEDY =
  'Install the pinned versions with `galaxy-node tool programs`, or accept the present ones with `galaxy-node tool accept --all`.';

export function checkProgramVersions(tools: ReadOnlyCliToolbox): DoctorCheckResult {
  const { unchecked, heldBack } = buildReadinessReport(tools.toolbox.tools(), tools);
  const list = (some: readonly { tool: string }[]) =>
    formatNames([...new Set(some.map(({ tool }) => shortToolId(tool)))]);
  const blocked = tools.toolbox.tools().flatMap((tool) => {
    const { unaccepted } = tools.resolver.resolve(tool);
    return unaccepted ? { tool: tool.id, unaccepted } : [];
  });
  const programs = formatNames([
    ...new Set(blocked.flatMap((one) => one.unaccepted.map((program) => describeUnpinnedPrograms([program])))),
  ]);
  const lines = [
    ...(blocked.length > 0 ? [`These tools cannot run, because they would get ${programs}: ${list(blocked)}.`] : []),
    ...(heldBack.length > 0 ? [`The newest versions of these tools wait for their programs: ${list(heldBack)}.`] : []),
  ];
  if (lines.length > 0) return createDoctorWarning(lines.join(' '), blocked.length > 0 ? ACCEPT_REMEDY : REMEDY);
  return createDoctorOkResult(
    unchecked.length > 0
      ? `These tools use other versions of their programs, which you have accepted: ${list(unchecked)}.`
      : 'No installed tool uses another version of a program than it pins.',
  );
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
