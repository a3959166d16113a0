/** Rewrites a job's references to datasets and collections. All functions are pure. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { hasUrlSecret, listSelectedTexts, mapSelectedTexts } from '../../../protocol/account/url-secrets.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isUploadJob } from '../datasets/job-state.js';
import { BLANK_ID, blankPlantedIds, listMentionedIds } from '../sharing/planted-ids.js';
import { withoutUrlSecrets } from '../sharing/url-secrets.js';
import { getOwnStartTime, withoutUsageMetrics } from './job-figures.js';
import { findHistoryItem, type HistoryItemKind, type ReadPermissionCheck } from './lineage.js';

/**
 * Placeholder for a job input that is restricted or was not copied. A null would mean "no input was given", and a rerun
 * would then silently omit the input or use a default.
 */
export const UNAVAILABLE_INPUT_REF = { src: 'hda', id: BLANK_ID } as const;

/** Returns the replacement id for an item, or undefined to omit the item. */
export type HistoryItemIdMapper = (kind: HistoryItemKind, id: string) => string | undefined;

const DEPTH_MAX = 40;

/** Replaces each data reference in a tool's state. `path` is the parameter's name, such as `queries_0|input2`. */
export function mapDataReferences(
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

/** Returns the paths of the parameters that contain a matching data reference. */
export function findDataReferencePaths(params: JsonObject, matches: (reference: JsonObject) => boolean): Set<string> {
  const paths = new Set<string>();
  mapDataReferences(params, (reference, path) => {
    if (matches(reference)) paths.add(path);
    return reference;
  });
  return paths;
}

/**
 * Returns a job's parameters for reuse by the owner of `view`. Unless the job ran in that account, its author may have
 * written the id of one of the user's items in a form that no import translates, so those ids are blanked.
 */
export function getReusableJobParams(view: AccountView, job: JobRecord): JsonObject {
  const own = view.get('job', job.id);
  if (own && !isImportedJob(own)) return job.params;
  const inputs = new Set(Object.values(job.inputs).flatMap((items) => items.map(({ id }) => id)));
  const loose = listMentionedIds(JSON.stringify(mapDataReferences(job.params, () => null)));
  const planted = new Set(loose.filter((id) => !inputs.has(id) && findHistoryItem(view, id)));
  return planted.size === 0 ? job.params : blankPlantedIds(job.params, (id) => planted.has(id));
}

/** Whether the job's record came from an archive or another account. */
export function isImportedJob({ outcome, attempts }: JobRecord): boolean {
  return outcome?.epoch === 0 && Object.keys({ ...attempts, ...outcome.outputs }).length === 0;
}

export function remapJobItemIds(job: JobRecord, rename: HistoryItemIdMapper, renameOutput = rename): JobRecord {
  const outputs = (kind: HistoryItemKind, ids: Record<string, string> = {}) =>
    Object.fromEntries(
      Object.entries(ids).flatMap(([name, id]) => {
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
  const params = mapDataReferences(job.params, (reference, path) => {
    const given = job.inputs[path];
    // A `dce` may refer to a collection element. The job's inputs hold the id of the nested collection at that element.
    const named = reference.src === 'dce' && given?.length === 1 ? given[0]?.id : reference.id;
    const id = rename(kindNamedBy(reference), String(named));
    return id === undefined ? UNAVAILABLE_INPUT_REF : { ...reference, id };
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
 * Redacts a job for a reader other than its owner. The command line is removed. Console output and an upload's
 * parameters can quote any input or output, so they remain only if the reader may read all the originals: a shared copy
 * may have been renamed on purpose. `identifiers` are the element names visible to the reader in copied collections.
 */
export function redactJob(
  job: JobRecord,
  rename: HistoryItemIdMapper,
  mayRead: ReadPermissionCheck,
  identifiers?: ReadonlySet<string>,
): JobRecord {
  const anonymous = mapDataReferences(job.params, (reference) => {
    const { element_identifier: identifier, ...unnamed } = reference;
    return mayRead(kindNamedBy(reference), String(reference.id)) || identifiers?.has(String(identifier))
      ? reference
      : unnamed;
  });
  let isComplete = true;
  const {
    copiedFrom: _cached,
    submittedInputs: _submitted,
    recomputedInputs: _switched,
    repeats: _repeated,
    ...renamed
  } = remapJobItemIds({ ...job, params: anonymous }, (kind, id) => {
    isComplete &&= mayRead(kind === 'collection' ? 'elements' : kind, id);
    return rename(kind, id);
  });
  const outcome = renamed.outcome && { outcome: { ...renamed.outcome, startedAt: getOwnStartTime(job) } };
  return withholdJobText({ ...renamed, ...outcome }, isComplete);
}

/** Whether the reader may read every dataset that a job was given, including those that a copied job no longer names. */
export function mayReadJobInputs({ inputs, params }: JobRecord, mayRead: ReadPermissionCheck): boolean {
  const isOpen = ({ kind, id }: { kind: HistoryItemKind; id: string }) =>
    mayRead(kind === 'dataset' ? kind : 'elements', id);
  // A `dce` names an element, which the job's inputs resolve.
  const isClosed = (reference: JsonObject) =>
    reference.src !== 'dce' && !isOpen({ kind: kindNamedBy(reference), id: String(reference.id) });
  return (
    Object.values(inputs).every((list) => list.every(isOpen)) && findDataReferencePaths(params, isClosed).size === 0
  );
}

/**
 * Removes a job's command line, its outputs' content, the secrets of URLs, its volunteer's name and, unless
 * `showsConsole`, its console text and usage.
 */
export function withholdJobText(job: JobRecord, showsConsole: boolean): JobRecord {
  const { outcome, outcomeRivals: _rivals, cancelReason: _reason, notReused: _search, ...rest } = job;
  // A data source's URL and an imported job's upload request can contain access tokens.
  const { request_json: _request, ...harmless } = job.params;
  // Blank the URL instead of removing it, or a rerun would silently use the tool's default URL.
  if ('URL' in harmless) harmless.URL = '';
  const params = isUploadJob(job)
    ? (withoutSecretsIn(showsConsole ? harmless : {}) as JsonObject)
    : withholdSecretParameters(mapDataReferences(harmless, withoutSecretsIn));
  if (outcome === undefined) return { ...rest, params };
  const { message, matchedRules, stdoutBlob, stderrBlob, stdout, stderr, reusedFrom, ...silent } = outcome;
  if (silent.metrics?.volunteer !== undefined) {
    const { volunteer: _name, ...metrics } = silent.metrics;
    silent.metrics = metrics;
  }
  silent.startedAt = getOwnStartTime(job);
  if (!showsConsole && silent.metrics) silent.metrics = reusedFrom ? {} : withoutUsageMetrics(silent.metrics);
  const text = showsConsole && {
    stdout: withoutUrlSecrets(stdout),
    stderr: withoutUrlSecrets(stderr),
    ...(message !== undefined && { message: withoutUrlSecrets(message) }),
    ...(matchedRules && { matchedRules: withoutSecretsIn(matchedRules as JsonValue) as typeof matchedRules }),
    // The origin of a reused result reveals the content of the inputs.
    ...(reusedFrom && { reusedFrom }),
    // A complete log is streamed as it is, and that of a download can quote the URL.
    ...(!mayPrintUrlSecret(job) && { stdoutBlob, stderrBlob }),
  };
  return { ...rest, params, outcome: { ...silent, stdout: '', stderr: '', ...text, commandLine: '', outputs: {} } };
}

/** Empties the texts that contain a URL with a secret. */
export function withholdSecretParameters<T>(value: T): T {
  return mapSelectedTexts(value, true, (text, isRequest) => (isSecretParameter(text, isRequest) ? '' : text));
}

/** Whether a job was given a URL whose secrets its log may quote. Needs the owner's record of the job. */
export function mayPrintUrlSecret(job: JobRecord): boolean {
  return isUploadJob(job) || 'URL' in job.params || listSelectedTexts(job.params, true, isSecretParameter).length > 0;
}

function isSecretParameter(text: string, isRequest: boolean): boolean {
  // Requiring a scheme spares regular expressions such as `https?://(www)?`.
  return isRequest || (hasUrlSecret(text) && /[a-z0-9]:\/\//i.test(text));
}

function withoutSecretsIn(value: JsonValue): JsonValue {
  if (typeof value === 'string') return withoutUrlSecrets(value);
  if (Array.isArray(value)) return value.map(withoutSecretsIn);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, withoutSecretsIn(one)]));
}

function kindNamedBy({ src }: JsonObject): HistoryItemKind {
  return src === 'hda' ? 'dataset' : 'collection';
}
