/**
 * Compares the results of two runs of one job, without their paths and dates. A result consists of named parts. A part
 * that only one run has counts as different, so the names from several comparisons can be matched with each other.
 */

import type { DatasetContent, DatasetContentFile, JobOutcome } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isLargeMetadataFile } from '../../data/datasets/large-metadata.js';
import { RunFileComparer } from '../../formats/comparison/compare-files.js';
import type { RunTraces } from '../../formats/comparison/run-traces.js';
import type { ComparedFile } from '../../formats/comparison/unpack.js';
import { type DiscoveredOutputList, readDiscoveredOutputList } from './discovered-format.js';

/** What a tool may write about its machine. */
export interface RunMachine {
  /** The folders of the run's machine, such as its data folder and its package root. */
  folders: readonly string[];
  host?: string | undefined;
}

export interface ComparedRun extends RunMachine {
  outcome: JobOutcome;
}

/** Names of parts, such as `output "bam": content`. */
export interface ResultComparison {
  /** The files that match and are not empty. */
  same: string[];
  different: string[];
}

type Part =
  /** `value` is undefined if it was dropped to fit a size limit, which depends on the length of the run's paths. */
  | { is: 'value'; value: unknown }
  | { is: 'file'; file: DatasetContentFile }
  /** An index that the tool wrote, of an unknown one of its files. */
  | { is: 'tool index'; file: DatasetContentFile }
  /** An index of the blob `of`, which a machine adds only if it has the indexing program. */
  | { is: 'added index'; file: DatasetContentFile; of: string | undefined };

const INDEX_NAME = /(?:^|\.)(?:bai|crai|csi|tbi|gzi|fai)$/;

/**
 * Compares two successful runs. All their blobs must be local.
 * @throws `jobs/bad-outcome` for an invalid list of discovered outputs, and the errors of `BlobStore.read`
 */
export async function compareJobResults(
  deps: { blobs: Pick<BlobStore, 'read'> },
  a: ComparedRun,
  b: ComparedRun,
  signal: AbortSignal,
): Promise<ResultComparison> {
  const comparer = new RunFileComparer([getTraces(a), getTraces(b)], signal);
  const [ones, others] = [await indexParts(deps, a, comparer), await indexParts(deps, b, comparer)];
  const open = ({ blob, size }: DatasetContentFile): ComparedFile => ({
    size,
    read: (range) => deps.blobs.read(blob, range),
  });
  const areFilesIdentical = [...ones].every(([name, one]) => {
    const other = others.get(name);
    return one.is !== 'file' || (other?.is === 'file' && other.file.blob === one.file.blob);
  });
  const result: ResultComparison = { same: [], different: [] };
  for (const name of new Set([...ones.keys(), ...others.keys()])) {
    await comparer.pace();
    const [one, other] = [ones.get(name), others.get(name)];
    if (one === undefined || other === undefined) {
      if ((one ?? other)?.is !== 'added index') result.different.push(name);
    } else if (one.is === 'value' || other.is === 'value') {
      const [x, y] = [formatValue(one), formatValue(other)];
      if (x !== undefined && y !== undefined && !(await comparer.areTextsEquivalent(x, y))) result.different.push(name);
    } else {
      // An index holds offsets, which change with the length of a path in the indexed file.
      if (one.is === 'added index' && other.is === 'added index' && one.of !== other.of) continue;
      if (one.is === 'tool index' && other.is === 'tool index' && !areFilesIdentical) continue;
      const isSame =
        one.file.blob === other.file.blob || (await comparer.areFilesEquivalent(open(one.file), open(other.file)));
      if (!isSame) result.different.push(name);
      else if (one.file.size > 0 && other.file.size > 0) result.same.push(name);
    }
  }
  return result;
}

function getTraces({ outcome, folders, host }: ComparedRun): RunTraces {
  const { id, commandLine, startedAt, endedAt, metrics } = outcome;
  const resources = JSON.stringify([metrics?.galaxy_slots, metrics?.galaxy_memory_mb]);
  return { folders, host, commandLine, job: id, startedAt: startedAt ?? endedAt, endedAt, resources };
}

function formatValue(part: Part): string | undefined {
  if (part.is !== 'value' || part.value === undefined) return undefined;
  return JSON.stringify(part.value, (_, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([x], [y]) => (x < y ? -1 : 1)))
      : value,
  );
}

async function indexParts(
  { blobs }: { blobs: Pick<BlobStore, 'read'> },
  { outcome }: ComparedRun,
  comparer: RunFileComparer,
): Promise<Map<string, Part>> {
  const parts = new Map<string, Part>();
  for (const [name, part] of listParts(outcome, await readDiscoveredOutputList(blobs, outcome))) {
    // A repeated name must not hide the earlier part.
    parts.set(parts.has(name) ? `${name} (repeated)` : name, part);
    await comparer.pace(0.1);
  }
  return parts;
}

function* listParts(outcome: JobOutcome, list: DiscoveredOutputList | undefined): Generator<[string, Part]> {
  const label = (kind: string, name: string) => `${kind} ${JSON.stringify(name)}`;
  const [moreFiles, said] = [new Map(Object.entries(list?.files ?? {})), new Map(Object.entries(list?.said ?? {}))];
  for (const name of new Set([...Object.keys(outcome.outputs), ...moreFiles.keys(), ...said.keys()])) {
    const content = Object.hasOwn(outcome.outputs, name) ? outcome.outputs[name] : undefined;
    yield [`${label('output', name)}: name and attributes`, { is: 'value', value: said.get(name) ?? {} }];
    if (content) yield* listContentParts(label('output', name), content, moreFiles.get(name));
  }
  for (const { key, content, ...attributes } of list?.datasets ?? []) {
    yield [`${label('dataset', key)}: name and attributes`, { is: 'value', value: attributes }];
    yield* listContentParts(label('dataset', key), content);
  }
  for (const [name, elements] of Object.entries(list?.collections ?? {})) {
    yield [`${label('collection', name)}: elements`, { is: 'value', value: elements }];
  }
}

function* listContentParts(
  label: string,
  { state, extension, metadata, peek, files }: DatasetContent,
  moreFiles: readonly DatasetContentFile[] = [],
): Generator<[string, Part]> {
  const isTrimmed = peek === '' && Object.keys(metadata).length === 0;
  yield [`${label}: presence`, { is: 'value', value: true }];
  yield [`${label}: state`, { is: 'value', value: state }];
  yield [`${label}: datatype`, { is: 'value', value: extension }];
  yield [`${label}: metadata`, { is: 'value', value: isTrimmed ? undefined : metadata }];
  const primary = files.find(({ role }) => role === 'primary')?.blob;
  for (const file of [...files, ...moreFiles]) {
    const path = JSON.stringify(file.path);
    // Tools trust large metadata, and every machine writes it, so it must not pass as an optional index.
    if (isLargeMetadataFile(file)) yield [`${label}: large metadata`, { is: 'file', file }];
    else if (file.role === 'metadata') yield [`${label}: index ${path}`, { is: 'added index', file, of: primary }];
    else {
      const [part, name] = file.role === 'primary' ? ['content', extension] : [`extra file ${path}`, file.path];
      yield [`${label}: ${part}`, { is: INDEX_NAME.test(name) ? 'tool index' : 'file', file }];
    }
  }
}
