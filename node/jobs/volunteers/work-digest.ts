/**
 * Verifies that a volunteer of another release would run what its sponsor would. Both build the job's command, files and
 * outputs from the assignment, and compare digests. That covers changed templates' semantics, unknown datatypes and
 * fields that the older program drops, and affects only the jobs for which they matter.
 */

import { dirname, isAbsolute } from 'node:path';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { LendingRejection } from '../../../protocol/calls/lending.js';
import type { VolunteerAssignment, VolunteerReport } from '../../../protocol/calls/volunteer.js';
import { canonicalJson } from '../../../protocol/log/canonical.js';
import { packageVersion } from '../../../protocol/runtime/package.js';
import { createTextReplacer } from '../../../protocol/runtime/text/replace-texts.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { DATATYPE_TABLE } from '../../formats/datatypes/datatypes-table.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import { digestOfJson } from '../../toolbox/data-tables/line-files.js';
import { restrictTablesToRows } from '../../toolbox/data-tables/used-lines.js';
import { getTabularToolsLaunchCommand } from '../../toolbox/table-program/launch.js';
import { mayProvideMetadata } from '../../toolbox/tool-digest.js';
import { type JobOffloadCheckDeps, renderForComparison } from '../lending/lendable.js';
import { isAutoDetectExtension } from '../outputs/collect.js';
import { createLentJobAccountView, listLentJobInputFiles } from '../rules/loan.js';
import { canHideProgramFault } from '../runners/program-checks.js';
import { checkJobFeatures, type JobFeatureNeeds } from './compatibility.js';

type WorkDeps = Pick<JobOffloadCheckDeps, 'toolbox' | 'tables' | 'blobs'>;
type AssignedJob = Pick<VolunteerAssignment, 'account' | 'records' | 'workDigest'>;

/** A command reads its resources from the environment, so any will do. */
const RUN = { cores: 1, memoryMb: 0, limits: { walltimeMs: null, logBytesMax: 0, killGraceMs: 0, fetchBytesMax: 0 } };
/** A volunteer of 0.6.0 trims the outcome of a job with more datasets, or rejects the job. */
const SHORT_LIST_DATASETS_MAX = 200;
const PARENTS = new Map(DATATYPE_TABLE.map(({ extension, parent }) => [extension, parent]));

/** At the sponsor: returns why the volunteer's program cannot run the job, or else the assignment's `workDigest`. */
export async function matchVolunteerProgram(
  deps: WorkDeps,
  report: Pick<VolunteerReport, 'release' | 'features'>,
  job: AssignedJob,
): Promise<{ refusal?: LendingRejection; workDigest?: string }> {
  if (report.release === packageVersion()) return {};
  const { digest, needs } = await describeWork(deps, job);
  const reason = checkJobFeatures(report, needs);
  return reason === undefined ? { workDigest: digest } : { refusal: { of: 'tool', reason } };
}

/** At the volunteer. It has not fetched the inputs yet, so it may reject a job whose template reads them. */
export async function checkWorkDigest(
  { toolbox, tables, blobs }: WorkDeps & { blobs: Pick<BlobStore, 'has'> },
  job: AssignedJob,
): Promise<LendingRejection | undefined> {
  if (job.workDigest === undefined) return undefined;
  toolbox.siteDatatypes?.borrow(job.records.datatypes);
  const path = (blob: string) => (blobs.has(blob) ? blobs.path(blob) : `/nonexistent/${blob}`);
  const own = await describeWork({ toolbox, tables, blobs: { path } }, job).catch(() => undefined);
  const reason = `its release ${packageVersion()} does not build the same command and outputs as the sponsor's; its owner can install the sponsor's release`;
  return own?.digest === job.workDigest ? undefined : { of: 'tool', reason };
}

async function describeWork(
  { toolbox, blobs, tables: allTables }: WorkDeps,
  { account, records }: AssignedJob,
): Promise<{ digest: string; needs: JobFeatureNeeds }> {
  const view = createLentJobAccountView(account, records);
  const job = view.get('job', records.job.id);
  const tool = job && toolbox.tool(job.tool, job.toolVersion);
  if (job === undefined || tool === undefined) throw new Error('the tool is not installed');
  const { references = [] } = job;
  const tables = restrictTablesToRows(allTables, references, 'emptied');
  const { work } = (await renderForComparison({ toolbox, blobs, tables }, view, job, RUN)).spec;
  if (work.kind !== 'command') throw new Error('the job runs no command');

  const rowFields = references.flatMap(
    (row) => restrictTablesToRows(tables, [row], 'emptied').table(row.table)?.rows[0] ?? [],
  );
  const mask = createMask([
    getTabularToolsLaunchCommand(),
    dirname(tool.file),
    ...listLentJobInputFiles(records).map(({ blob }) => blobs.path(blob)),
    ...rowFields.filter((field) => isAbsolute(field)),
  ]);
  // `isVarying` does not change the run.
  const compared = { ...work, command: { ...work.command, isVarying: undefined } };
  const portable = JSON.stringify(compared, (_key, value: unknown) =>
    typeof value === 'string' ? mask(value) : value,
  );

  const rules = [...work.outputs, ...(work.collections ?? [])].flatMap(({ discover = [] }) => discover);
  const extensions = [
    ...work.outputs.map(({ extension }) => extension),
    ...rules.map((rule) => rule.fixedFormat ?? (rule.pattern.includes('<ext>') ? 'auto' : rule.format)),
  ];
  const datatypes = [...new Set(extensions)].flatMap((one) =>
    listLineage(getBaseExtension(toolbox.siteDatatypes, one.toLowerCase())),
  );
  const providesMetadata = mayProvideMetadata(tool);
  return {
    digest: digestOfJson([canonicalJson(JSON.parse(portable)), datatypes]),
    needs: {
      hasLongLists: records.datasets.length > SHORT_LIST_DATASETS_MAX,
      hasSiteDatatypes: records.datatypes !== undefined,
      canHideFault: canHideProgramFault(work.command),
      isBundled: Boolean(tool.bundled),
      hasDiscovery: providesMetadata || rules.length > 0,
      datatypes: providesMetadata || extensions.some(isAutoDetectExtension) ? 'any' : datatypes,
    },
  };
}

/** Returns a function that replaces each of this machine's paths by its index. No command contains a NUL. */
function createMask(paths: readonly string[]): (text: string) => string {
  return createTextReplacer(new Map(paths.map((path, index) => [path, `\0${index}\0`])));
}

/** A compressed file gets the metadata of its content's datatype. An unknown datatype has no ancestors. */
export function listLineage(extension: string): string[] {
  const lineage = new Set([extension, stripCompressionSuffix(extension)]);
  for (const one of lineage) lineage.add(PARENTS.get(one) ?? one);
  return [...lineage];
}
