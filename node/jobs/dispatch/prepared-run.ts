/**
 * Builds the specification that a handler needs to run a job (command, files and outputs) from the current account log.
 * Starts and writes nothing.
 */

import { getPrimaryFile, type JobOutcome } from '../../../protocol/account/entries.js';
import { type AccountView, getDatasetContent, type JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { ToolCredentials } from '../../accounts/tool-credentials/tool-credentials.js';
import { explainMissingIndex, findAbsentIndex, findUnfitIndex } from '../../data/datasets/metadata-subject.js';
import type { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import { hasTemplateTableLookups } from '../../toolbox/data-tables/used-lines.js';
import { toolErrors } from '../../toolbox/errors.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import { createParameterFinder, formatParameterName } from '../../toolbox/parameters/finder.js';
import { migrateLegacyToolJobParameters, migrateLegacyToolOutputName } from '../../toolbox/parameters/former.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { DataManagers } from '../data-managers/data-managers.js';
import type { JobDestination } from '../destination.js';
import { adaptSpecForInteractiveTool } from '../interactive/interactive-run.js';
import { redirectInputs } from '../isolation/input-copies.js';
import type { JobIsolation } from '../isolation/job-isolation.js';
import type { DataTableRowList } from '../isolation/reference-files.js';
import { pickStorageProbes, withStagedBlobs } from '../isolation/staged-inputs.js';
import type { SpooledUploadItem } from '../job.js';
import { extraFilesFolder } from '../outputs/collect.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { isSafeRelativePath } from '../run-folder/work-files.js';
import {
  getJobRunFolderPaths,
  isConfinedAsUntrusted,
  type JobInputFileLink,
  type JobRunOutputSpec,
  type JobRunSpec,
  type JobRunWorkload,
} from '../run-spec.js';
import {
  applyFinishedConversions,
  createConvertedInputLookup,
  findJobTool,
  getRequiredConversions,
} from '../submit/conversions.js';
import { computeFingerprint, toFingerprintedInput } from '../submit/fingerprint.js';
import { computeJobCacheDigests } from '../submit/job-cache.js';
import { findUnpinnedTableRows, trackDataTableAccess } from '../submit/references.js';
import {
  createToolParameterDataLookup,
  type ToolParameterDataLookupDeps,
  withDatasetsTreatedAsUnfinished,
} from '../submit/tool-context.js';
import { buildUploadWorkload } from '../upload/fetch-work.js';
import { findUntestedIndex, type MissingIndex } from './inputs/missing-index.js';
import {
  addEngineArguments,
  describeProgramsUsed,
  type JobConfinement,
  resolveRunEnvironment,
  type ToolProgramResolver,
} from './run-sandbox.js';

export interface PreparedJobRun {
  spec: JobRunSpec;
  commandLine: string;
  /** Input dataset id → the blob that held its content when the run was prepared. */
  inputBlobs: Record<string, string>;
  /** Total size of those datasets. */
  inputBytes?: number | undefined;
  programs?: JobOutcome['programs'];
  digests?: JobOutcome['digests'];
}

export interface JobRunPreparationRequest {
  job: JobRecord;
  view: AccountView;
  /** The files of an upload. */
  fetch: readonly SpooledUploadItem[] | undefined;
  sharedHome: string;
  /** Whether the job belongs to another node. It may then read only the reference data recorded at submission. */
  isLoan?: boolean;
  run: Omit<JobRunSpec, 'job' | 'work'>;
  destination?: Pick<JobDestination, 'env' | 'setUp' | 'engineArguments' | 'isUnisolated'> | undefined;
}

class ToolMissing extends Error {}

/** Whether the error means that this node lacks something that the job needs, which another node might have. */
export function isUnrunnableOnThisNodeError(error: unknown): boolean {
  return (
    error instanceof ToolMissing ||
    isDomainError(error, 'data-manager/other-node') ||
    isDomainError(error, 'jobs/not-isolated') ||
    isDomainError(error, 'toolbox/programs') ||
    isDomainError(error, 'toolbox/program-version') ||
    isDomainError(error, 'toolbox/metadata-elsewhere') ||
    isDomainError(error, 'toolbox/interactive') ||
    isDomainError(error, 'toolbox/unconfined')
  );
}

/**
 * Builds the run specification for a job.
 * @throws A toolbox error, or a plain `Error` worded for the job's owner
 */
export async function prepareJobRun(
  deps: {
    toolbox: Pick<
      Toolbox,
      'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions' | 'siteDatatypes'
    > &
      Partial<Pick<Toolbox, 'expand'>>;
    blobs: Pick<BlobStore, 'path'>;
    tables: ToolParameterDataLookupDeps['tables'];
    programs?: ToolProgramResolver | undefined;
    isolation:
      | (Pick<JobIsolation, 'of' | 'isWanted' | 'problem'> & Partial<Pick<JobIsolation, 'ofBatchJob' | 'ofIndexing'>>)
      | undefined;
    confinement: JobConfinement | undefined;
    toolCredentials?: Pick<ToolCredentials, 'buildEnvironment'> | undefined;
    dataManagers: Pick<DataManagers, 'mayStart'> | undefined;
    interactiveWalltimeMs?: number;
    links: Pick<LinkedDatasetFileReader, 'path'>;
  },
  { job, view, fetch, run, sharedHome, destination, isLoan }: JobRunPreparationRequest,
): Promise<PreparedJobRun> {
  const { toolbox } = deps;
  // Record the files that the preparation accesses, because they are the only ones that the job will see.
  const reads = new Set<string>();
  const linkedFiles: string[] = [];
  const recorded = trackDataTableAccess(deps.tables);
  const { tables, asked } = trackTableReads(recorded.tables);
  const blobs = {
    path: (blob: string) => {
      const path = deps.blobs.path(blob);
      reads.add(path);
      return path;
    },
  };
  const datatypes = toolbox.siteDatatypes?.select() ?? [];
  const base = { ...run, job: job.id, ...(datatypes.length > 0 && { datatypes }) };
  const outputFile = (name: string) => {
    const id = job.outputs[name];
    if (id === undefined) throw new Error(`the job has no output named ${name}`);
    return `${getJobRunFolderPaths(run.folder).outputs}/dataset_${id}.dat`;
  };
  if (fetch !== undefined) {
    const work = buildUploadWorkload({ job, view }, fetch, run.folder, outputFile);
    const indexSandbox = await deps.isolation?.ofIndexing?.();
    return { spec: { ...base, work, indexSandbox }, commandLine: '', inputBlobs: {} };
  }
  const tool = findJobTool(deps, view, job);
  if (tool === undefined)
    throw new ToolMissing(`The tool ${job.tool} (version ${job.toolVersion}) is not installed on this node.`);
  if (tool.dataManager) deps.dataManagers?.mayStart(view.account, tool, job.params);
  const inputBlobs: Record<string, string> = {};
  let inputBytes = 0;
  const links: JobInputFileLink[] = [];
  const linked = new Map<string, string>();
  const unfitIndexes = new Map<string, string | undefined>();
  const missingIndexes: (MissingIndex & { hid: number })[] = [];
  const conversions = getRequiredConversions(deps, view, job);
  const findConverted = createConvertedInputLookup(conversions);
  const parameters = new Map<string, string>();
  const datasets = listJobInputDatasets(view, job, (path, id) => {
    const converted = findConverted(path, id);
    parameters.set(converted ?? id, path.replace(/_\d+\|/g, '|'));
    return converted;
  });
  const inputs = datasets.flatMap(({ dataset }) => toFingerprintedInput(view, dataset));
  for (const { id, dataset } of datasets) {
    const content = dataset && getDatasetContent(view, dataset);
    const main = getPrimaryFile(content);
    if (content === undefined || main === undefined) continue;
    if (inputBlobs[id] === undefined) inputBytes += content.size;
    inputBlobs[id] = main.id;
    unfitIndexes.set(id, await findUnfitIndex(view, dataset, deps, toolbox.siteDatatypes));
    const index = unfitIndexes.get(id) ?? findAbsentIndex(view, dataset, toolbox.siteDatatypes);
    if (dataset && index !== undefined)
      missingIndexes.push({ dataset: id, parameter: parameters.get(id), name: index, hid: dataset.hid });
    const extra = content.files.filter(({ role, path }) => role === 'extra' && isSafeRelativePath(path));
    if (extra.length === 0 && main.linked === undefined) continue;
    // Link the input under a standard name. Tools expect extra files in a folder named after the main file, and a
    // linked file's own name could contain shell syntax.
    const file = `${getJobRunFolderPaths(run.folder).inputs}/dataset_${id}.dat`;
    linked.set(id, file);
    if (main.linked) {
      const { size, changedAt } = main.linked;
      const target = await deps.links.path(main.linked, dataset?.name ?? id);
      linkedFiles.push(target);
      links.push({ path: file, target, stays: { size, changedAt, name: dataset?.name ?? id } });
    } else links.push({ path: file, target: blobs.path(main.id) });
    for (const one of extra)
      links.push({ path: `${extraFilesFolder(file)}/${one.path}`, target: blobs.path(one.blob) });
  }
  let digests = computeJobCacheDigests(view, tool, job.params);
  const submitted = migrateLegacyToolJobParameters(asLoadedTool(tool), { state: job.params, inputs: job.inputs });
  const known = createToolParameterDataLookup(view, job.history, { blobs, tables }, { isForRun: true });
  const { job: expanded, context } = applyFinishedConversions(view, submitted, known, conversions);
  // Validate again: validators, columns and options could not inspect unfinished or deferred data at submission.
  const errors = Object.entries(
    (Object.keys(job.inputs).length > 0 && toolbox.expand?.(tool, expanded.state, context).errors) || {},
  );
  const unrelated =
    errors.length > 0 ? toolbox.expand?.(tool, expanded.state, withDatasetsTreatedAsUnfinished(context)).errors : {};
  const invalid = errors.find(([path]) => unrelated?.[path] === undefined);
  if (invalid) {
    const [path, reason] = invalid;
    const [parameter] = createParameterFinder(tool.inputs, expanded.state)(path);
    throw new Error(`The input data is not valid for the parameter ${formatParameterName(path, parameter)}. ${reason}`);
  }
  const recordedNames = new Map(
    Object.keys(job.outputs).map((name) => [migrateLegacyToolOutputName(tool, name), name]),
  );
  const recordedOutputs = new Set([...recordedNames.keys(), ...Object.keys(job.outputCollections ?? {})]);
  const plan = toolbox.outputPlan(tool, expanded, { ...context, recordedOutputs });
  const planned = new Map(plan.outputs.map((output) => [output.name, output]));
  const linkTargets = new Map(links.map(({ path, target }) => [path, target]));
  const files: Parameters<Toolbox['prepare']>[3] = {
    inputPath: (dataset) => {
      const blob = inputBlobs[dataset];
      if (blob === undefined) throw new Error(`dataset ${dataset} is not an input of this job, or has no content`);
      return linked.get(dataset) ?? blobs.path(blob);
    },
    outputPath: (name) => outputFile(recordedNames.get(name) ?? name),
    now: job.createdAt,
    linkTarget: (path) => linkTargets.get(path),
    plan,
    workFolder: getJobRunFolderPaths(run.folder).working,
    // Templates see a metadata file as a path, for example `$input.metadata.bam_index`.
    metadataPath: (dataset, name) => {
      if (unfitIndexes.get(dataset) === name) return undefined;
      const record = view.get('dataset', dataset);
      const files = (record && getDatasetContent(view, record)?.files) ?? [];
      const blob = files.find(({ role, path }) => role === 'metadata' && path === name)?.blob;
      return blob === undefined ? undefined : blobs.path(blob);
    },
  };
  const { cores, memoryMb } = run;
  const command =
    (await toolbox.evaluate?.(tool, expanded, context, { ...files, cores, memoryMb })) ??
    toolbox.prepare(tool, expanded, context, files);
  const untested = findUntestedIndex(command, tool.confine ? [] : missingIndexes, (index, path) =>
    toolbox.prepare(tool, expanded, context, {
      ...files,
      metadataPath: (dataset, name) =>
        dataset === index.dataset && name === index.name ? path : files.metadataPath?.(dataset, name),
    }),
  );
  if (untested) {
    const cause = explainMissingIndex(view, view.get('dataset', untested.dataset), toolbox.siteDatatypes);
    throw toolErrors('no-index', { hid: untested.hid, cause });
  }
  // A template may read an unrecorded data table row if its key comes from an input that was unfinished at submission.
  const [unforeseen] = hasTemplateTableLookups(tool)
    ? findUnpinnedTableRows(command, recorded.read, job.references ?? [])
    : [];
  if (unforeseen && isLoan)
    throw new Error(
      `the job reads the reference data "${unforeseen.key}" (${unforeseen.table}), which was not recorded at submission`,
    );
  const outputs = Object.keys(job.outputs).map((name): JobRunOutputSpec => {
    const { fromWorkDir, metadata, discover, precreateFolder } =
      planned.get(migrateLegacyToolOutputName(tool, name)) ?? {};
    const record = view.get('dataset', job.outputs[name] ?? '');
    return {
      name,
      file: outputFile(name),
      extension: record?.extension ?? 'data',
      ...(record ? { label: record.name } : {}),
      ...(fromWorkDir ? { fromWorkDir } : {}),
      ...(metadata ? { metadata } : {}),
      ...(discover ? { discover } : {}),
      ...(precreateFolder ? { precreateFolder } : {}),
      ...(tool.dataManager ? { leavesFiles: true } : {}),
    };
  });
  const collections = plan.collections
    .filter(({ discover, name }) => discover.length > 0 && job.outputCollections?.[name] !== undefined)
    .map(({ name, collectionType, discover }) => {
      const fixedFormat = job.outputChanges?.[name]?.extension;
      return {
        name,
        collectionType,
        discover: fixedFormat ? discover.map((rule) => ({ ...rule, fixedFormat })) : discover,
      };
    });
  const commandLine = command.commandLine ?? command.script;
  const {
    place: ofTool,
    setUp: ofPrograms,
    renamedPrograms,
  } = resolveRunEnvironment(deps.programs, tool, command, [...reads, ...linkedFiles]);
  const confined = deps.confinement?.enclose({
    tool,
    command,
    inputs: [...reads],
    tables: asked,
    packages: deps.programs?.refuse(tool).packages ?? [],
    place: ofTool,
  });
  const place = confined ? await confined : ofTool;
  const setUp = [destination?.setUp, ofPrograms].filter(Boolean).join('\n');
  const environment = destination?.env ?? {};
  const needs = {
    tool,
    command,
    blobs: [...reads],
    linkedFiles,
    tables: asked,
    environment,
    setUp,
    destinationSetUp: destination?.setUp,
  };
  const isLocal = place === undefined && run.batch === undefined;
  const isolation = isLocal ? await deps.isolation?.of(needs) : undefined;
  const isClusterLoan = run.batch !== undefined && isLoan === true;
  const isPlainBatch = place === undefined && run.batch !== undefined && (isClusterLoan || !destination?.isUnisolated);
  const batchIsolation = isPlainBatch ? await deps.isolation?.ofBatchJob?.(needs, isClusterLoan) : undefined;
  if (isClusterLoan && !place && !batchIsolation) throw new Error('it cannot isolate jobs on its cluster');
  // A shared HOME folder would let a job read other users' files and plant start-up files for their jobs.
  const isIsolated = isolation || batchIsolation || isClusterLoan || (place !== undefined && deps.isolation?.isWanted);
  const credentials = tool.credentials && deps.toolCredentials?.buildEnvironment(view, tool, job.credentials ?? []);
  const storageProbes = run.batch !== undefined && place === undefined ? pickStorageProbes(reads) : [];
  const visible = new Set([...reads, ...linkedFiles]);
  const textInputs = tool.bundled ? [] : [...visible];
  const work: JobRunWorkload = {
    kind: 'command',
    command,
    ...(job.validates ? { validates: true } : {}),
    outputs,
    ...(collections.length > 0 ? { collections } : {}),
    ...(links.length > 0 ? { links } : {}),
    ...(storageProbes.length > 0 ? { storageProbes } : {}),
    ...(command.home === 'shared' && !isIsolated ? { sharedHome } : {}),
    ...(place ? { place: addEngineArguments(withStagedBlobs(place, reads), destination?.engineArguments) } : {}),
    ...(isolation ? { isolation } : {}),
    ...(batchIsolation ? { batchIsolation } : {}),
    ...(credentials ? { credentials } : {}),
    ...(setUp ? { setUp } : {}),
    ...(textInputs.length > 0 ? { textInputs } : {}),
    ...(tool.bundled ? {} : { hasWrapperEnvironment: true, ...(renamedPrograms && { renamedPrograms }) }),
    ...(destination && Object.keys(destination.env).length > 0 ? { environment: destination.env } : {}),
  };
  const { programs } = deps;
  // A volunteer's result is never reused.
  if (digests && programs?.searchPath !== undefined && !confined) {
    const compared = await computeFingerprint(deps, {
      tool,
      toolDigest: digests.tool,
      job,
      inputs,
      reads,
      run: base,
      work,
      destination,
      resolution: programs.refuse(tool),
      searchPath: programs.searchPath,
    });
    digests = { ...digests, ...compared };
  }
  const mayLackSandbox = run.batch ? !batchIsolation?.isRequired : deps.isolation?.problem !== undefined;
  // The bundled tools never edit an input. The fingerprint is the same with and without copies.
  const copies =
    deps.isolation && mayLackSandbox && !place && !tool.bundled && visible.size > 0
      ? { ...redirectInputs({ command, links }, reads, run.folder), copiesInputs: true }
      : {};
  const hasOwnSandbox = isolation || batchIsolation?.bubblewrap || isConfinedAsUntrusted(place);
  const indexSandbox = hasOwnSandbox ? undefined : await deps.isolation?.ofIndexing?.();
  return {
    spec: adaptSpecForInteractiveTool(
      { ...base, work: { ...work, ...copies }, indexSandbox },
      tool.id,
      deps.interactiveWalltimeMs,
    ),
    commandLine,
    inputBlobs,
    inputBytes,
    // Exclude the job from the job cache, which could not detect changes to an unrecorded data table row, or
    // to the service that the credentials give access to.
    digests: unforeseen || credentials ? undefined : digests,
    programs: describeProgramsUsed(deps.programs, tool, Boolean(run.batch || destination?.setUp || environment.PATH)),
  };
}

function trackTableReads(all: ToolParameterDataLookupDeps['tables']): {
  tables: ToolParameterDataLookupDeps['tables'];
  asked: DataTableRowList[];
} {
  const asked: DataTableRowList[] = [];
  const table = (name: string) => {
    const found = all.table(name);
    if (found) asked.push(found.rows);
    return found;
  };
  const file = (name: string, separator: string) => {
    const rows = all.file?.(name, separator);
    if (rows && !asked.includes(rows)) asked.push(rows);
    return rows;
  };
  return { tables: { table, file }, asked };
}

export function getDeclaredRunOutputs({ work }: JobRunSpec): JobRunOutputSpec[] {
  return work.kind === 'command' ? work.outputs : work.items.flatMap(({ output, place }) => (place ? [] : [output]));
}
