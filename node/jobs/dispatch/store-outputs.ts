/**
 * Moves the outputs that a handler collected into the blob store, and stores the list of discovered outputs
 * (discovered-list.ts). The handler has run an untrusted tool, so only files in the run's output folder are accepted.
 */
import { join, sep } from 'node:path';
import type { DatasetContentFile, JobOutcome } from '../../../protocol/account/entries.js';
import type { BlobStore, StampedManifest } from '../../../protocol/blobs/blob.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { formatLargeMetadata, isLargeMetadataFile, LARGE_METADATA_FILE } from '../../data/datasets/large-metadata.js';
import {
  clipText,
  getJsonByteLength,
  JOB_OUTCOME_BYTES_MAX,
  LONG_JOB_OUTCOME_BYTES_MAX,
} from '../../data/datasets/outcome-size.js';
import { splitMetadata } from '../../formats/datatypes/metadata/large-values.js';
import { extraFilesFolder } from '../outputs/collect.js';
import {
  DISCOVERED_OUTPUT_LIST_BYTES_MAX,
  type DiscoveredDataset,
  type DiscoveredOutputList,
  discoveredOutputListSchema,
  isDiscoveredOutputListEmpty,
  sumOutputSizes,
} from '../outputs/discovered-list.js';
import { trimDiscoveredOutputList } from '../outputs/fitted-list.js';
import {
  computeSmallestJobOutcomeBytes,
  needsLongOutcome,
  type StoredJobOutputContent,
  toContentFiles,
} from '../outputs/outcome.js';
import {
  type DiscoveredJobOutputFile,
  getJobRunFolderPaths,
  type JobRunOutputResult,
  type JobRunResult,
  type JobRunSpec,
  type UploadJobFileSpec,
} from '../run-spec.js';
import { getDeclaredRunOutputs } from './prepared-run.js';

/** Maximum number of extra files listed in the outcome itself. The rest go into the list of discovered outputs. */
const INLINE_FILES_MAX = 40;
const INLINE_FILES_BYTES = 16 * 1024;
/** Number of files that are stored concurrently. */
const CONCURRENCY = 16;

export interface StoredJobOutputBlobs {
  adopted: Map<string, StoredJobOutputContent>;
  found: JobOutcome['found'];
  /** Total size of the declared and discovered datasets. */
  outputBytes: number;
}

/**
 * Moves a run's outputs into the blob store. Throws a user-facing error if the discovered outputs cannot be recorded.
 */
export async function storeJobOutputsAsBlobs(
  deps: { blobs: Pick<BlobStore, 'adopt' | 'put'> },
  spec: JobRunSpec,
  result: JobRunResult,
): Promise<StoredJobOutputBlobs> {
  const importer = new OutputImporter(
    deps.blobs,
    getJobRunFolderPaths(spec.folder).outputs,
    spec.work.kind === 'fetch' ? mapOutputsToSources(spec.work.items) : undefined,
  );
  const allowed = new Map(getDeclaredRunOutputs(spec).map((output) => [output.name, output.file]));
  const list: DiscoveredOutputList = { version: 1, datasets: [], collections: {}, files: {}, said: {} };
  const adopted = new Map<string, StoredJobOutputContent>();
  const inline: DatasetContentFile[] = [];
  const isLong = needsLongOutcome(result.outputs);
  const smallestBytes = computeSmallestJobOutcomeBytes(result.outputs);
  // Half of a long outcome's free space is left for the outputs' texts and the inputs' blobs.
  let freeBytes = isLong ? (LONG_JOB_OUTCOME_BYTES_MAX - smallestBytes) / 2 : JOB_OUTCOME_BYTES_MAX - smallestBytes;
  const declared = result.outputs.filter(
    (output) => importer.isLinked(output) || (output.file !== undefined && allowed.get(output.name) === output.file),
  );
  // With an equal share of the space for each, the outputs need not be stored one after another.
  const taken = isLong ? await mapInGroups(declared, (one) => importer.take(one, freeBytes / declared.length)) : [];
  for (const [index, output] of declared.entries()) {
    const { name } = output;
    const stored = taken[index] ?? (await importer.take(output, freeBytes));
    const { more = [] } = stored;
    const isMany =
      getJsonByteLength([more, stored.metadata ?? output.metadata]) > freeBytes ||
      inline.length + more.length > INLINE_FILES_MAX ||
      getJsonByteLength([...inline, ...more]) > INLINE_FILES_BYTES;
    // An outcome that has no space for metadata has none for the metadata's file either.
    const isListed = (one: DatasetContentFile) =>
      one.role === 'metadata' ? stored.metadata !== undefined && isLargeMetadataFile(one) : isMany;
    const kept = more.filter((one) => !isListed(one));
    if (kept.length < more.length) list.files[name] = more.filter(isListed);
    if (!isMany) inline.push(...kept);
    adopted.set(name, { ...stored, more: kept });
    freeBytes -= getJsonByteLength([kept, stored.metadata ?? output.metadata]);
    if (output.label !== undefined || output.genomeBuild !== undefined) {
      list.said[name] = {
        ...(output.label === undefined ? {} : { name: clipText(output.label, 255) }),
        ...(output.genomeBuild === undefined ? {} : { genomeBuild: clipText(output.genomeBuild, 255) }),
      };
    }
  }
  const found = result.found ?? [];
  const metadataBytesMax = DISCOVERED_OUTPUT_LIST_BYTES_MAX / 2 / found.length;
  list.datasets = await mapInGroups(found, (one) => importer.dataset(one, metadataBytesMax));
  list.collections = result.elements ?? {};
  const outputBytes = sumOutputSizes(adopted.values(), list);
  if (isDiscoveredOutputListEmpty(list)) return { adopted, found: undefined, outputBytes };
  const { data, problem } = validateWithSchema(discoveredOutputListSchema, trimDiscoveredOutputList(list));
  if (problem !== undefined) throw new Error(formatSchemaProblem(problem, "the list of the tool's output files"));
  const bytes = Buffer.from(JSON.stringify(data));
  const { blob, size } = await deps.blobs.put(once(bytes));
  return { adopted, found: { blob, size }, outputBytes };
}

async function mapInGroups<T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let first = 0; first < items.length; first += CONCURRENCY)
    results.push(...(await Promise.all(items.slice(first, first + CONCURRENCY).map(map))));
  return results;
}

/** Maps an upload's output files to its source files, which stay until the outcome is durable and may be hard links. */
function mapOutputsToSources(items: readonly UploadJobFileSpec[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const { output, source, extra = [] } of items) {
    sources.set(output.file, source);
    for (const { path, file } of extra) sources.set(join(extraFilesFolder(output.file), path), file);
  }
  return sources;
}

class OutputImporter {
  constructor(
    private readonly blobs: Pick<BlobStore, 'adopt' | 'put'>,
    private readonly folder: string,
    /** Set only for an upload, whose result can be trusted because no tool ran. */
    private readonly uploadSources: ReadonlyMap<string, string> | undefined,
  ) {}

  /** Whether linked outputs are allowed. Only for uploads: a tool could link to files that its user may not read. */
  private get mayLink(): boolean {
    return this.uploadSources !== undefined;
  }

  isLinked({ linked }: Pick<JobRunOutputResult, 'linked'>): boolean {
    return this.mayLink && linked !== undefined;
  }

  /** @param metadataBytesMax The space for the output's metadata in the log. All of larger metadata goes to a file */
  async take(output: JobRunOutputResult, metadataBytesMax: number): Promise<StoredJobOutputContent> {
    const { linked, deferred, file = '' } = output;
    if (deferred) return { size: 0 };
    const primary = linked && this.mayLink ? { linked, size: linked.size } : await this.adopt(file, output.hashed);
    const more: DatasetContentFile[] = [];
    for (const { name, file } of output.metadataFiles ?? []) {
      more.push({ role: 'metadata', path: name, ...(await this.adopt(file)) });
    }
    for (const { path, file } of output.extra ?? []) {
      more.push({ role: 'extra', path, ...(await this.adopt(file)) });
    }
    // Inspection has moved the large values that it detected, but a tool or wrapper may have added its own.
    const split = splitMetadata(output.metadata);
    const fits = getJsonByteLength(split.logged) <= metadataBytesMax;
    const { logged, large } = fits ? split : { logged: {}, large: output.metadata };
    if (getJsonByteLength(logged) === getJsonByteLength(output.metadata))
      return { ...primary, ...(more.length > 0 ? { more } : {}) };
    // This file replaces that of the inspection, whose values are detected again when they are needed.
    const { blob, size } = await this.blobs.put(once(Buffer.from(formatLargeMetadata(output.extension, large))));
    const others = more.filter((one) => !isLargeMetadataFile(one));
    return {
      ...primary,
      more: [...others, { role: 'metadata', path: LARGE_METADATA_FILE, blob, size }],
      metadata: logged,
    };
  }

  async dataset(found: DiscoveredJobOutputFile, metadataBytesMax: number): Promise<DiscoveredDataset> {
    const stored = await this.take(found, metadataBytesMax);
    return {
      key: found.key,
      name: clipText(found.label ?? found.name, 1024),
      extension: clipText(found.extension, 255),
      ...(found.genomeBuild === undefined ? {} : { genomeBuild: clipText(found.genomeBuild, 255) }),
      visible: found.visible,
      ...(found.tags === undefined ? {} : { tags: found.tags }),
      content: {
        state: found.state,
        extension: clipText(found.extension, 255),
        ...toContentFiles(stored),
        ...(found.origin ? { origin: found.origin } : {}),
        ...(found.validation ? { validation: found.validation } : {}),
        ...(found.deferred ? { deferred: found.deferred } : {}),
        peek: clipText(found.peek, 4096),
        blurb: clipText(found.blurb, 1024),
        info: clipText(found.info, 1024),
        metadata: stored.metadata ?? found.metadata,
        ...(found.createdFrom === undefined ? {} : { createdFrom: clipText(found.createdFrom, 1024) }),
      },
    };
  }

  private adopt(file: string, hashed?: StampedManifest) {
    if (!file.startsWith(this.folder + sep) || file.split(sep).includes('..')) {
      throw new Error("the job handler reported a file outside the run's output folder");
    }
    const own = this.uploadSources && { hashed, otherName: this.uploadSources.get(file) };
    return this.blobs.adopt(file, undefined, undefined, own);
  }
}

async function* once(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes;
}
