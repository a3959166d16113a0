/** Builds what a volunteer receives for a job, or finds why the job must stay at a node. */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { JobResources, LentJobAccountData } from '../../../protocol/calls/lending.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { restrictTablesToRows } from '../../toolbox/data-tables/used-lines.js';
import type { JobRunResources } from '../dispatch/router.js';
import {
  buildUncheckedLentJobRecords,
  checkOffloadedParameters,
  type JobOffloadCheckDeps,
  renderForComparison,
} from '../lending/lendable.js';
import type { VolunteerRun } from '../queue/queue.js';
import { createLentJobAccountView } from '../rules/loan.js';
import { checkJobFitsVolunteer } from '../rules/volunteer-limits.js';

export type VolunteerJobRecords = Pick<VolunteerRun, 'inputBlobs' | 'inputsDigest' | 'mayDiscover'> & {
  records: LentJobAccountData;
};

/** A volunteer gets the resources of a run on this node, because they can change a tool's result. */
export function toJobResources({ cores, limits }: JobRunResources): JobResources {
  const { memoryMbMax = null, walltimeMs, outputBytesMax = null } = limits;
  return { cores, memoryMb: memoryMbMax, gpus: 0, walltimeMs, outputBytesMax };
}

/** The records omit the job's owner. They are used only if they render the same command as the whole account does. */
export async function buildVolunteerJobRecords(
  deps: JobOffloadCheckDeps,
  view: AccountView,
  job: JobRecord,
  run: JobRunResources,
): Promise<VolunteerJobRecords | { why: string }> {
  const tool = deps.toolbox.tool(job.tool, job.toolVersion);
  const packed = buildUncheckedLentJobRecords(deps, view, job);
  if (tool === undefined || 'why' in packed) return 'why' in packed ? packed : { why: 'the tool is not installed' };
  const { user: _, ...records } = packed.records;
  try {
    const own = await renderForComparison(deps, view, job, run);
    const recordsView = createLentJobAccountView(view.account, records);
    const tables = restrictTablesToRows(deps.tables, job.references ?? [], 'emptied');
    const theirs = await renderForComparison({ ...deps, tables }, recordsView, job, run).catch(() => undefined);
    if (JSON.stringify(own.spec.work) !== JSON.stringify(theirs?.spec.work))
      return { why: "its command uses the user's name or address, or other data that a volunteer does not get" };
    const { work } = own.spec;
    if (work.kind !== 'command') return { why: 'it runs no command' };
    const configFiles = work.command.configFiles.map(({ text }) => text);
    const why =
      checkJobFitsVolunteer(tool, job, [own.commandLine, ...configFiles].join('\n')) ??
      checkOffloadedParameters(deps, recordsView, job);
    if (why !== undefined) return { why };
    const mayDiscover = work.collections !== undefined || work.outputs.some(({ discover }) => discover?.length);
    return { records, inputBlobs: own.inputBlobs, inputsDigest: own.digests?.inputs, mayDiscover };
  } catch (error) {
    return { why: `its command could not be built: ${describeError(error)}` };
  }
}
