/**
 * Collects the files of a run that has been assessed. Each move is journalled first, so that a process which takes over
 * an interrupted collection can undo it.
 */
import { existsSync, lstatSync, renameSync } from 'node:fs';
import { basename } from 'node:path';
import { z } from 'zod';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { DEFAULT_FILE_INSPECTION_LIMITS } from '../../formats/datatypes/inspect.js';
import type { DiskSpaceGuard } from '../disk-space.js';
import { collectJobOutputs, isAutoDetectExtension } from '../outputs/collect.js';
import { type DiscoveredOutputs, discoverDatasets } from '../outputs/discover.js';
import type { JobOutputFileIndexer } from '../outputs/index-files.js';
import { readToolProvidedMetadata, type ToolProvidedMetadata } from '../outputs/provided-metadata.js';
import { appendJobRunStateLine, readJobRunStateLines } from '../run-folder/run-state.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import { MovedJobOutputFileTracker } from '../run-folder/work-files.js';
import type { JobRunOutputResult, JobRunOutputSpec, JobRunResult, JobRunSpec } from '../run-spec.js';
import type { ToolCommandWorkload } from '../runners/start.js';
import type { RunAssessment } from './run-assessment.js';

const MOVES = 'moves';

interface RunFileDeps {
  datatypes: Datatypes;
  inRoom: DiskSpaceGuard;
  indexer: JobOutputFileIndexer;
}

/** Collects the declared outputs and the discovered datasets. */
export async function collectRunFiles(
  { datatypes, inRoom, indexer }: RunFileDeps,
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  assessment: RunAssessment,
): Promise<
  Pick<JobRunResult, 'outputs' | 'found' | 'elements' | 'message'> & Partial<Pick<JobRunResult, 'state' | 'failure'>>
> {
  const { outputs, collections = [], command } = work;
  const byName = new Map(
    outputs.toReversed().flatMap(({ file, name }) => [file, name, basename(file)].map((key) => [key, name] as const)),
  );
  const byPath = (named: string) => byName.get(named) ?? byName.get(`dataset_${named}.dat`);
  const { providedMetadataFile = 'galaxy.json' } = command;
  const unreadable: string[] = [];
  const provided = await readToolProvidedMetadata(spec.folder, providedMetadataFile, byPath, (reason) =>
    unreadable.push(reason),
  );
  const hasRules = collections.length > 0 || outputs.some((output) => output.discover !== undefined);
  const beforeMove = (from: string, to: string) => appendJobRunStateLine(getLocalRunPath(spec), MOVES, [from, to]);
  const deps = {
    datatypes: work.validates ? validating(datatypes) : datatypes,
    inRoom,
    beforeMove,
  };
  const inputBlobs = new Set(Object.values(spec.facts?.inputBlobs ?? {}));
  const taken = new MovedJobOutputFileTracker(spec.folder, inRoom, beforeMove, inputBlobs);
  let found: DiscoveredOutputs | undefined;
  if (assessment.state === 'ok' && hasRules) {
    found = await discoverDatasets(deps, spec.folder, { outputs, collections }, provided, taken);
  } else if (assessment.failure === 'tool_detected_failure' && collections.length > 0) {
    // The files of a failed tool help to find the cause, but a problem with them must not hide that cause.
    const plain = outputs.map(({ discover: _, ...output }) => output);
    found = await discoverDatasets(deps, spec.folder, { outputs: plain, collections }, provided, taken).catch(
      () => undefined,
    );
    for (const file of found?.files ?? []) file.state = 'error';
  }
  const decided = outputs.map((output) => withProvidedDatatype(output, provided, found));
  const results: JobRunOutputResult[] = [];
  for (const result of await collectJobOutputs(deps, spec.folder, decided, taken)) {
    results.push(await inRoom(() => indexer.indexed(withProvidedMetadata(result, provided, found))));
  }
  const files: NonNullable<JobRunResult['found']> = [];
  for (const file of found?.files ?? []) files.push(await inRoom(() => indexer.indexed(file)));
  const message = [assessment.message, ...unreadable, ...(found?.notes ?? []), ...indexer.notes]
    .filter(Boolean)
    .join('\n');
  return {
    outputs: results,
    ...(unreadable.length > 0 && assessment.state === 'ok' ? { state: 'error', failure: 'unknown_error' } : {}),
    ...(files.length > 0 ? { found: files } : {}),
    ...(found && collections.length > 0 ? { elements: found.elements } : {}),
    ...(message ? { message } : {}),
  };
}

/** Puts back the files that an interrupted collection has moved. */
export function undoRunFileMoves(folder: string): void {
  for (const [from, to] of readJobRunStateLines(folder, MOVES, z.tuple([z.string(), z.string()])).reverse()) {
    if (!existsSync(from) && lstatSync(to, { throwIfNoEntry: false })?.isFile()) renameSync(to, from);
  }
}

function validating(datatypes: Datatypes): Datatypes {
  return {
    ...datatypes,
    inspect: (file, extension, limits = DEFAULT_FILE_INSPECTION_LIMITS) =>
      datatypes.inspect(file, extension, { ...limits, validates: true }),
  };
}

/** Applies the datatype from `galaxy.json` or from the discovered primary file to an output before it is inspected. */
function withProvidedDatatype(
  output: JobRunOutputSpec,
  provided: ToolProvidedMetadata,
  found: DiscoveredOutputs | undefined,
): JobRunOutputSpec {
  const primary = found?.primaries.get(output.name);
  const extension = provided.get(output.name)?.extension ?? primary?.extension;
  if (primary === undefined) return extension === undefined ? output : { ...output, extension };
  const { fromWorkDir: _, ...rest } = output;
  return { ...rest, extension: extension || (isAutoDetectExtension(output.extension) ? 'auto' : output.extension) };
}

/** Applies the name, info, genome build and metadata that the tool provided for an output. */
function withProvidedMetadata(
  result: JobRunOutputResult,
  provided: ToolProvidedMetadata,
  found: DiscoveredOutputs | undefined,
): JobRunOutputResult {
  const reported = provided.get(result.name);
  const primary = found?.primaries.get(result.name);
  const label = reported?.name ?? primary?.name;
  const genomeBuild = reported?.genomeBuild ?? primary?.genomeBuild;
  const info = reported?.info ?? primary?.said?.info;
  const createdFrom = reported?.createdFrom ?? primary?.said?.createdFrom;
  const own = primary?.extra ?? [];
  const others = (result.extra ?? []).filter(({ path }) => !own.some((one) => one.path === path));
  return {
    ...result,
    ...(own.length > 0 ? { extra: [...others, ...own], state: result.state === 'empty' ? 'ok' : result.state } : {}),
    ...(info && result.info === '' ? { info } : {}),
    metadata: { ...result.metadata, ...primary?.said?.metadata, ...reported?.metadata },
    ...(createdFrom === undefined ? {} : { createdFrom }),
    ...(label === undefined ? {} : { label }),
    ...(genomeBuild === undefined ? {} : { genomeBuild }),
  };
}
