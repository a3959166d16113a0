/** Rewrites the datasets and collections that a job names. All functions are pure. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isUpload } from '../datasets/job-state.js';
import type { ItemKind, MayRead } from './lineage.js';

/**
 * Stands for an input that is withheld or was left behind. A null would read as "no input was given", and a rerun would then
 * silently run without it or with a default.
 */
export const UNAVAILABLE = { src: 'hda', id: '0000000000000000' } as const;

/** Returns the id to name in an item's place, or undefined to leave the item out. */
export type Rename = (kind: ItemKind, id: string) => string | undefined;

const DEPTH_MAX = 40;

/** Replaces each data reference in a tool's state. `path` is the parameter's name, such as `queries_0|input2`. */
export function mapReferences(
  params: JsonObject,
  replace: (reference: JsonObject, path: string) => JsonValue,
): JsonObject {
  // Archives of Galaxy 19.01 hold a dataset's attributes where later ones have `src` and `id`.
  const isReference = (value: JsonValue) =>
    isObject(value) && ((typeof value.src === 'string' && 'id' in value) || '__HistoryDatasetAssociation__' in value);
  const fields = (group: JsonObject, prefix: string, depth: number): JsonObject =>
    Object.fromEntries(Object.entries(group).map(([name, one]) => [name, visit(one, prefix + name, depth + 1)]));
  const visit = (value: JsonValue, path: string, depth: number): JsonValue => {
    if (typeof value !== 'object' || value === null) return value;
    if (depth > DEPTH_MAX) return null;
    if (Array.isArray(value)) {
      return value.map((one, index) => visit(one, isReference(one) ? path : `${path}_${index}`, depth + 1));
    }
    if (isReference(value)) return replace(value, path);
    if (Array.isArray(value.values) && value.values.some(isReference)) {
      return { ...value, values: visit(value.values, path, depth + 1) };
    }
    return fields(value, `${path}|`, depth);
  };
  return fields(params, '', 0);
}

/** The parameters that have a matching reference. */
export function pathsWith(params: JsonObject, matches: (reference: JsonObject) => boolean): Set<string> {
  const paths = new Set<string>();
  mapReferences(params, (reference, path) => {
    if (matches(reference)) paths.add(path);
    return reference;
  });
  return paths;
}

export function renamedJob(job: JobRecord, rename: Rename, renameOutput = rename): JobRecord {
  const outputs = (kind: ItemKind, made: Record<string, string> = {}) =>
    Object.fromEntries(
      Object.entries(made).flatMap(([name, id]) => {
        const renamed = renameOutput(kind, id);
        return renamed === undefined ? [] : [[name, renamed]];
      }),
    );
  const inputs = Object.entries(job.inputs).map(([path, list]) => [
    path,
    list.flatMap(({ kind, id }) => {
      const renamed = rename(kind, id);
      return renamed === undefined ? [] : [{ kind, id: renamed }];
    }),
  ]);
  const params = mapReferences(job.params, (reference, path) => {
    const given = job.inputs[path];
    // A `dce` may name a position in a collection. The job's inputs name the collection at that position.
    const named = reference.src === 'dce' && given?.length === 1 ? given[0]?.id : reference.id;
    const id = rename(kindNamedBy(reference), String(named));
    return id === undefined ? UNAVAILABLE : { ...reference, id };
  });
  return {
    ...job,
    params,
    inputs: Object.fromEntries(inputs),
    outputs: outputs('dataset', job.outputs),
    outputCollections: outputs('collection', job.outputCollections),
  };
}

/**
 * A job for a reader other than its owner. It has no command line. Console output and an upload's parameters can quote any input
 * or output, so she gets them only if she may read all of these themselves: a shared copy may have been renamed on purpose.
 * `identifiers` are the element names that she can see in copies of collections.
 */
export function redactedJob(
  job: JobRecord,
  rename: Rename,
  mayRead: MayRead,
  identifiers?: ReadonlySet<string>,
): JobRecord {
  const anonymous = mapReferences(job.params, (reference) => {
    const { element_identifier: identifier, ...unnamed } = reference;
    return mayRead(kindNamedBy(reference), String(reference.id)) || identifiers?.has(String(identifier))
      ? reference
      : unnamed;
  });
  let isComplete = true;
  const {
    outcome,
    copiedFrom: _cached,
    outcomeRivals: _rivals,
    submittedInputs: _submitted,
    ...renamed
  } = renamedJob({ ...job, params: anonymous }, (kind, id) => {
    isComplete &&= mayRead(kind === 'collection' ? 'elements' : kind, id);
    return rename(kind, id);
  });
  // The address of a data source and the upload request of an imported job can contain access tokens.
  const { request_json: _request, ...harmless } = renamed.params;
  // Without the key, a rerun would silently take the tool's default address.
  if ('URL' in harmless) harmless.URL = '';
  const params = isUpload(job) && !isComplete ? {} : harmless;
  if (outcome === undefined) return { ...renamed, params };
  const { message: _message, stdoutBlob: _stdout, stderrBlob: _stderr, ...silent } = outcome;
  const shown = isComplete ? outcome : { ...silent, stdout: '', stderr: '' };
  return { ...renamed, params, outcome: { ...shown, commandLine: '' } };
}

function kindNamedBy({ src }: JsonObject): ItemKind {
  return src === 'hda' ? 'dataset' : 'collection';
}
