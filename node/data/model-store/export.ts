/** A history as the files of an archive that any Galaxy opens. Pure: whoever sends it opens the datasets. */

import { HASH_NAMES, mainFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  type HistoryRecord,
  type JobRecord,
  lastChange,
} from '../../../protocol/account/records.js';
import { safeMemberPath } from '../../formats/archives/member-path.js';
import { datasetsIn, NESTING_MAX, placesIn } from '../collections/places.js';
import { fileName } from '../datasets/archive-paths.js';
import { checksumsOf } from '../datasets/checksums.js';
import { withoutNodePaths } from '../datasets/command-line.js';
import type { DatasetFacts, ItemFacts } from '../datasets/facts.js';
import { EXPORT_VERSION, FILES } from './attributes.js';

export interface ExportOptions {
  includeFiles: boolean;
  includeDeleted: boolean;
  includeHidden: boolean;
}

/** `file`: one of the extra files. */
export type StoreMember = { path: string; size: number } & ({ text: Buffer } | { dataset: string; file?: string });

/** What belongs to an invocation besides its datasets and collections. */
export interface RunLines {
  jobs: readonly JobRecord[];
  implicit: readonly JsonObject[];
  /** `has`: whether a dataset or collection is in the archive. */
  invocation(has: (id: string) => boolean): JsonObject;
}

/** Yields after each item, for `Slices.run`. */
export function* historyMemberSteps(
  view: AccountView,
  history: HistoryRecord,
  items: readonly ItemFacts[],
  facts: (id: string) => DatasetFacts,
  { includeFiles, includeDeleted, includeHidden }: ExportOptions,
  run?: RunLines,
): Generator<void, StoreMember[]> {
  const shown = (item: ItemFacts) => (includeDeleted || !item.deleted) && (includeHidden || item.visible);
  const collections = items.flatMap((item) => (item.kind === 'collection' && shown(item) ? [item.record] : []));
  // What stands in a collection goes with it, though it is hidden.
  const inside = new Set(collections.flatMap((record) => Array.from(datasetsIn(view, record), ({ id }) => id)));
  const own = items.flatMap((item) => (item.kind === 'dataset' && (shown(item) || inside.has(item.id)) ? [item] : []));
  const known = new Set(own.map(({ id }) => id));
  const datasets = [...own, ...Array.from(inside, (id) => facts(id)).filter(({ id }) => !known.has(id))];
  const files: StoreMember[] = [];
  const datasetList = yield* listMember(FILES.datasets, datasets, (one) => {
    const places = includeFiles ? filesOf(one) : [];
    files.push(...places);
    return datasetLine(one, places);
  });
  const makers = [...datasets.flatMap(({ job }) => job ?? []), ...(run?.jobs ?? [])];
  const jobs = new Map(makers.map((job) => [job.id, job]));
  const there = new Set([...datasets, ...collections].map(({ id }) => id));
  const member = (path: string, value: unknown): StoreMember => {
    const text = Buffer.from(JSON.stringify(value));
    return { path, size: text.length, text };
  };
  // The lists first: who reads the archive as it comes knows then what the files are.
  return [
    member(FILES.version, { galaxy_export_version: EXPORT_VERSION }),
    member(FILES.history, historyLine(view, history, { includeDeleted, includeHidden })),
    datasetList,
    yield* listMember(FILES.collections, collections, (record) => collectionLine(view, record)),
    yield* listMember(FILES.jobs, jobs.values(), (job) => jobLine(job, there)),
    member(FILES.implicit, run?.implicit ?? []),
    ...(run ? [member(FILES.invocations, [run.invocation((id) => there.has(id))])] : []),
    ...files,
  ];
}

function* listMember<T>(path: string, items: Iterable<T>, line: (item: T) => JsonObject): Generator<void, StoreMember> {
  const lines: Buffer[] = [];
  for (const item of items) {
    lines.push(Buffer.from(`${lines.length > 0 ? ',' : ''}${JSON.stringify(line(item))}`));
    yield;
  }
  const text = Buffer.concat([Buffer.from('['), ...lines, Buffer.from(']')]);
  return { path, size: text.length, text };
}

function storeTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString().replace('T', ' ').replace('Z', '000');
}

function historyLine(
  view: AccountView,
  { id, name, annotation, tags, genomeBuild, createdAt, ...record }: HistoryRecord,
  { includeDeleted, includeHidden }: Omit<ExportOptions, 'includeFiles'>,
): JsonObject {
  return {
    model_class: 'History',
    encoded_id: id,
    name,
    annotation: annotation ?? null,
    tags: tags ?? [],
    genome_build: genomeBuild ?? null,
    hid_counter: view.nextHid(id),
    create_time: storeTime(createdAt),
    update_time: storeTime(lastChange(record)),
    includes_hidden_datasets: includeHidden,
    includes_deleted_datasets: includeDeleted,
  };
}

function filesOf({ id, record, content, extension, purged, state, staysAt }: DatasetFacts): StoreMember[] {
  const main = mainFile(content);
  if (purged || content === undefined || main === undefined || state === 'error' || staysAt !== undefined) return [];
  const stem = `datasets/${fileName(record.name).slice(0, 60)}_${id}`;
  const extra = content.files.filter(({ role }) => role === 'extra');
  return [
    { path: `${stem}.${fileName(extension)}`, size: main.size, dataset: id },
    ...extra.map(({ path, size }) => ({
      path: safeMemberPath(`${stem}_files/${path}`),
      size,
      dataset: id,
      file: path,
    })),
  ];
}

function datasetLine(facts: DatasetFacts, files: readonly StoreMember[]): JsonObject {
  const { id, record, hid, content, extension, genomeBuild, info, metadata, deleted, visible, tags, state } = facts;
  const [primary] = files;
  const hasExtra = files.some((file) => 'file' in file);
  return {
    model_class: 'HistoryDatasetAssociation',
    encoded_id: id,
    hid,
    name: record.name,
    extension,
    info,
    blurb: content?.blurb ?? '',
    peek: content?.peek ?? '',
    state,
    designation: null,
    visible,
    deleted,
    annotation: record.annotation ?? null,
    tags: [...tags],
    metadata: { ...metadata, dbkey: [genomeBuild] },
    metadata_deferred: false,
    dataset_uuid: record.uuid,
    create_time: storeTime(record.createdAt),
    update_time: storeTime(facts.updatedAt),
    validated_state: 'unknown',
    validated_state_message: null,
    tool_version: null,
    file_name: primary?.path ?? null,
    extra_files_path: primary && hasExtra ? `${primary.path.slice(0, -1 - fileName(extension).length)}_files` : null,
    file_metadata: { ...knownOrigin(facts), created_from_basename: content?.createdFrom ?? null },
    copied_from_history_dataset_association_id_chain: record.copiedFrom ? [record.copiedFrom] : [],
    exported: true,
  };
}

/** In Galaxy's words. */
function knownOrigin(facts: DatasetFacts): { hashes: JsonObject[]; sources: JsonObject[] } {
  const uri = facts.content?.origin?.uri;
  const ways = facts.content?.deferred;
  const transform = [
    ...(ways?.toPosixLines ? [{ action: 'to_posix_lines' }] : []),
    ...(ways?.spaceToTab ? [{ action: 'spaces_to_tabs' }] : []),
  ];
  return {
    hashes: checksumsOf(facts).map(({ algorithm, value, path = null }) => ({
      model_class: 'DatasetHash',
      hash_function: HASH_NAMES[algorithm],
      hash_value: value,
      extra_files_path: path,
    })),
    sources:
      uri === undefined
        ? []
        : [
            {
              model_class: 'DatasetSource',
              source_uri: uri,
              requested_transform: transform,
              transform: null,
              hashes: [],
            },
          ],
  };
}

function collectionLine(view: AccountView, record: CollectionRecord): JsonObject {
  const { id, name, tags, visible, deleted, settledHid, hid } = record;
  return {
    model_class: 'HistoryDatasetCollectionAssociation',
    encoded_id: id,
    hid: settledHid ?? hid,
    display_name: name,
    state: 'ok',
    visible: visible ?? true,
    deleted: deleted ?? false,
    tags: [...(tags ?? [])],
    implicit_output_name: null,
    implicit_input_collections: [],
    copied_from_history_dataset_collection_association_id_chain: [],
    collection: treeOf(view, record, 0),
  };
}

function treeOf(view: AccountView, record: CollectionRecord, depth: number): JsonObject {
  return {
    model_class: 'DatasetCollection',
    encoded_id: record.id,
    type: record.collectionType,
    populated_state: 'ok',
    populated_state_message: null,
    elements: placesIn(view, record).map((place): JsonObject => {
      const { index, identifier, dataset, collection } = place;
      const base = { encoded_id: place.id, element_index: index, element_identifier: identifier };
      if (dataset) return { ...base, hda: { model_class: 'HistoryDatasetAssociation', encoded_id: dataset.id } };
      return collection && depth < NESTING_MAX
        ? { ...base, child_collection: treeOf(view, collection, depth + 1) }
        : base;
    }),
  };
}

function jobLine(job: JobRecord, known: ReadonlySet<string>): JsonObject {
  const mapping = (named: [string, string[]][]) =>
    Object.fromEntries(named.map(([name, ids]) => [name, ids.filter((id) => known.has(id))]));
  const inputs = (wanted: 'dataset' | 'collection') =>
    Object.entries(job.inputs).flatMap(([name, list]): [string, string[]][] => {
      const ids = list.flatMap(({ kind, id }) => (kind === wanted ? [id] : []));
      return ids.length > 0 || wanted === 'dataset' ? [[name, ids]] : [];
    });
  const outputs = (made: { [name: string]: string }) =>
    Object.entries(made).map(([name, id]): [string, string[]] => [name, [id]]);
  return {
    model_class: 'Job',
    encoded_id: job.id,
    tool_id: job.tool,
    tool_version: job.toolVersion,
    state: job.outcome?.state ?? 'new',
    info: null,
    traceback: null,
    command_line: withoutNodePaths(job.outcome?.commandLine ?? ''),
    stdout: job.outcome?.stdout ?? '',
    stderr: job.outcome?.stderr ?? '',
    tool_stdout: job.outcome?.stdout ?? '',
    tool_stderr: job.outcome?.stderr ?? '',
    exit_code: job.outcome?.exitCode ?? null,
    create_time: storeTime(job.createdAt),
    update_time: storeTime(job.outcome?.endedAt ?? job.createdAt),
    params: Object.fromEntries(Object.entries(job.params).map(([name, value]) => [name, JSON.stringify(value)])),
    input_dataset_mapping: mapping(inputs('dataset')),
    output_dataset_mapping: mapping(outputs(job.outputs)),
    input_dataset_collection_mapping: mapping(inputs('collection')),
    input_dataset_collection_element_mapping: {},
    output_dataset_collection_mapping: mapping(outputs(job.outputCollections ?? {})),
  };
}
