/** Builds what a volunteer receives for a job, or finds why the job must stay at a node. */

import type { JobResources, LendingRejection } from '../../../protocol/calls/lending.js';
import type { VolunteerAssignment, VolunteerJobKind } from '../../../protocol/calls/volunteer.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { restrictTablesToRows } from '../../toolbox/data-tables/used-lines.js';
import { computeVolunteerToolDigest } from '../../toolbox/tool-digest.js';
import type { JobRunResources } from '../dispatch/router.js';
import type { JobPoolSide } from '../lending/job-side.js';
import {
  buildUncheckedLentJobRecords,
  checkOffloadedParameters,
  getLocalToolDigest,
  renderForComparison,
} from '../lending/lendable.js';
import type { VolunteerRun } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { createLentJobAccountView, listLentJobInputFiles } from '../rules/loan.js';
import { checkJobFitsVolunteer } from '../rules/volunteer-limits.js';
import type { PresentVolunteer } from './presence.js';
import { getCheckedToolKey } from './registry.js';
import { matchVolunteerProgram } from './work-digest.js';

export type OfferedJob = Pick<VolunteerRun, 'inputBlobs' | 'inputsDigest' | 'mayDiscover' | 'resources'> &
  Pick<VolunteerAssignment, 'account' | 'records' | 'announcedMemoryMb'>;

/** A job for one volunteer: what it is asked first, what it is then sent, and what this node keeps. */
export interface VolunteerOffer {
  kind: VolunteerJobKind;
  assignment: Omit<VolunteerAssignment, 'attempt'>;
  run: VolunteerRun;
}

/** A volunteer gets the resources of a run on this node, because they can change a tool's result. */
export function toJobResources(
  { cores, limits }: JobRunResources,
  { destination }: Pick<TrackedJob, 'destination'> = {},
): JobResources {
  const { memoryMbMax = null, walltimeMs, outputBytesMax = null } = limits;
  return {
    cores,
    ...(destination?.sharedCores && { mayShareCores: true }),
    memoryMb: memoryMbMax,
    gpus: 0,
    walltimeMs,
    outputBytesMax,
  };
}

/** The records omit the job's owner. They are used only if they render the same command as the whole account does. */
export async function buildOfferedJob(deps: JobPoolSide, item: TrackedJob): Promise<OfferedJob | { why: string }> {
  const view = await deps.jobs.viewOf(item);
  const job = view.get('job', item.job);
  if (job === undefined) return { why: 'the job no longer exists' };
  const run = deps.router.provision(item);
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
    return {
      account: item.account,
      resources: toJobResources(run, item),
      announcedMemoryMb: run.memoryMb,
      records,
      inputBlobs: own.inputBlobs,
      inputsDigest: own.digests?.inputs,
      mayDiscover,
    };
  } catch (error) {
    return { why: `its command could not be built: ${describeError(error)}` };
  }
}

export async function buildVolunteerOffer(
  side: JobPoolSide,
  { peer, name, report }: Pick<PresentVolunteer, 'peer' | 'report'> & { name: string },
  { account, records, resources, announcedMemoryMb, inputBlobs, inputsDigest, mayDiscover }: OfferedJob,
): Promise<VolunteerOffer | { refusal: LendingRejection }> {
  const { refusal, workDigest } = await matchVolunteerProgram(side, report, { account, records });
  if (refusal !== undefined) return { refusal };
  const { tool, toolVersion, toolCode, references } = records.job;
  const { otherVersions } = records;
  const installed = side.toolbox.tool(tool, toolVersion);
  const toolDigest = getLocalToolDigest(side, records.job) && installed && computeVolunteerToolDigest(installed);
  const inputs = { files: listLentJobInputFiles(records), inputBlobs, inputsDigest };
  return {
    kind: { tool, toolVersion, toolDigest, toolCode, references, resources, ...(otherVersions && { otherVersions }) },
    assignment: { account, records, toolDigest, workDigest, resources, announcedMemoryMb },
    run: {
      peer,
      name,
      startedAt: side.clock.now(),
      tool: getCheckedToolKey(records.job),
      resources,
      mayDiscover,
      ...inputs,
    },
  };
}
