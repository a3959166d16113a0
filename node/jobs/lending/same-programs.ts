/**
 * Keeps a result independent of where its job runs. The home node names the versions that its administrator has accepted
 * in place of the pinned ones. A lender or volunteer must have exactly these, and the pinned versions of all the rest.
 */
import type { LentJobAccountData } from '../../../protocol/calls/lending.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import {
  describeUnpinnedPrograms,
  listUnpinnedPrograms,
  type UnpinnedProgram,
} from '../../toolbox/requirements/pinned-versions.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ToolProgramResolver } from '../dispatch/run-sandbox.js';

type OtherVersions = Pick<LentJobAccountData, 'otherVersions'>;

/** At the home node: returns what to send with a job, or why it must stay. A tool that cannot run here needs its pins. */
export function describeOtherVersions(
  programs: ToolProgramResolver | undefined,
  tool: Tool | undefined,
): OtherVersions | { why: string } {
  let unpinned: UnpinnedProgram[] = [];
  try {
    if (programs && tool) unpinned = listUnpinnedPrograms(tool, programs.refuse(tool));
  } catch (error) {
    if (!isDomainError(error)) throw error;
  }
  const otherVersions = unpinned.flatMap(({ name, found }) => (found === undefined ? [] : { name, found }));
  if (otherVersions.length < unpinned.length)
    return { why: `it takes ${describeUnpinnedPrograms(unpinned)}, which no other machine can be shown to have` };
  return otherVersions.length > 0 ? { otherVersions } : {};
}

/** At a lender or volunteer: returns why its own unpinned programs do not fit the job, as a clause. */
export function checkSameVersions(
  own: readonly UnpinnedProgram[],
  { otherVersions = [] }: OtherVersions,
): string | undefined {
  const isSame = (a: UnpinnedProgram, b: UnpinnedProgram) => a.name === b.name && a.found === b.found;
  const unwanted = own.filter((one) => !otherVersions.some((wanted) => isSame(one, wanted)));
  if (unwanted.length > 0) return `it has ${describeUnpinnedPrograms(unwanted)}, unlike the job's home node`;
  const lacking = otherVersions.find((wanted) => !own.some((one) => isSame(one, wanted)));
  return lacking && `it would not use ${lacking.name} ${lacking.found}, as the job's home node does`;
}
