/** Describes in an RO-Crate the tools and programs that jobs ran. No I/O. */
import { createHash } from 'node:crypto';
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { describeRanSoftware, getRanSoftware } from '../provenance/job-programs.js';
import { findProducingJob } from '../provenance/lineage.js';
import { getDescribedJob } from '../sharing/reader-view.js';
import type { ExportArchiveFile } from './export.js';
import { pathToRoCrateId, type RoCrateBuilder, type RoCrateEntityRef } from './ro-crate.js';

/** Returns the fields with a wrapper's own version. Only its programs have a `softwareVersion`, so that none is misread. */
export function describeWrapperVersion(version: string): Record<string, JsonValue | undefined> {
  return {
    version: version || undefined,
    disambiguatingDescription:
      'A Galaxy tool. Its version is that of the wrapper, and not of the programs that it ran.',
  };
}

/**
 * Adds what a job ran to its tool's requirements, and to its action, because the jobs of one tool can differ. `note`
 * precedes that in the action's description.
 */
export function addRanSoftware(
  crate: RoCrateBuilder,
  job: JobRecord,
  { tool, action, note }: { tool: RoCrateEntityRef; action: RoCrateEntityRef; note?: string | undefined },
): void {
  const software = getRanSoftware(job);
  const sentences = [note, software && `Ran ${describeRanSoftware(software)}.`].filter(Boolean);
  if (sentences.length > 0) crate.set(action['@id'], 'disambiguatingDescription', sentences.join(' '));
  if (software === undefined) return;
  const { programs, image, reported } = software;
  const parts = [
    ...programs.map(({ name, version, source }) => ({
      name,
      softwareVersion: version,
      description: `Provided by: ${source}`,
    })),
    ...(image ? [{ name: image, description: 'Container image' }] : []),
    ...(reported
      ? [
          {
            name: `Programs of ${job.tool}`,
            softwareVersion: reported,
            description: "As printed by the tool's version command",
          },
        ]
      : []),
  ];
  for (const fields of parts) {
    const id = createHash('sha256').update(JSON.stringify(fields)).digest('hex').slice(0, 16);
    crate.link(tool['@id'], 'softwareRequirements', crate.add(`#program-${id}`, 'SoftwareApplication', fields));
  }
}

/** Adds the jobs that created the files of a crate without a workflow, if they have recorded their programs. */
export function* addProducingJobs(
  crate: RoCrateBuilder,
  view: AccountView,
  members: readonly ExportArchiveFile[],
): Generator<void> {
  const actions = new Map<string, RoCrateEntityRef | undefined>();
  for (const member of members) {
    yield;
    const dataset = 'text' in member || member.file !== undefined ? undefined : view.get('dataset', member.dataset);
    const [id, file] = [dataset && findProducingJob(view, dataset)?.job, dataset && crate.fileOf(dataset.id)];
    if (id === undefined || file === undefined) continue;
    if (!actions.has(id)) actions.set(id, addJob(crate, view, id));
    const action = actions.get(id);
    if (action) crate.link(action['@id'], 'result', file);
  }
}

function addJob(crate: RoCrateBuilder, view: AccountView, id: string): RoCrateEntityRef | undefined {
  const job = view.isListed?.('job', id) === false ? undefined : getDescribedJob(view, id);
  if (job === undefined || getRanSoftware(job) === undefined) return undefined;
  const tool = crate.add(`#tool-${pathToRoCrateId(`${job.tool}/${job.toolVersion}`)}`, 'SoftwareApplication', {
    name: job.tool,
    identifier: job.tool,
    ...describeWrapperVersion(job.toolVersion),
  });
  const action = crate.add(`#job-${id}`, 'CreateAction', {
    name: `Run of ${job.tool} ${job.toolVersion}`,
    instrument: tool,
  });
  crate.say('mentions', action);
  addRanSoftware(crate, job, { tool, action });
  return action;
}
