/** Serialises a dataset's storage details, hashes, sources, copy chain and extra files. */

import type { components } from '@galaxyproject/galaxy-api-client';
import { GALAXY_HASH_ALGORITHM_NAMES, type LinkedFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { getKnownChecksums } from '../../data/datasets/checksums.js';
import { type ComputedDatasetState, getShownState } from '../../data/datasets/item-info.js';
import type { IncompleteAnswerMarker } from '../../data/sharing/access.js';
import type { ShownOrigin } from '../../data/sharing/url-secrets.js';
import type { Datatype } from '../../formats/datatypes/datatypes.js';
import { findDisplayApplications, formatDisplayPath } from '../../formats/datatypes/display-applications.js';
import { listMetadataNames } from '../../formats/datatypes/metadata-names.js';

type StorageDetails = components['schemas']['DatasetStorageDetails'];
type DatasetHash = components['schemas']['DatasetHash'];
type DatasetSource = components['schemas']['DatasetSource'];
type ChainEntry = components['schemas']['DatasetInheritanceChainEntry'];

const CHAIN_MAX = 100;

const UNCOUNTED = { name: 'this Galaxy', description: 'No information about copies of this dataset is available.' };

export function serializeDatasetStorageDetails(
  facts: ComputedDatasetState,
  copies = UNCOUNTED,
  hasQuota = false,
): StorageDetails {
  const linked = facts.content?.linked;
  return {
    ...(linked ? storageOfLink(linked) : { object_store_id: 'blobs', ...copies }),
    ...(['deferred', 'discarded'].includes(facts.state) && { object_store_id: null, name: null, description: null }),
    percent_used: null,
    dataset_state: getShownState(facts),
    hashes: [
      ...serializeDatasetHashes(facts),
      ...(facts.content?.files ?? [])
        .filter(({ role }) => role === 'primary')
        .map(({ blob }) => ({ hash_function: 'CID', hash_value: blob })),
    ],
    sources: serializeDatasetSources(facts),
    shareable: true,
    relocatable: false,
    private: false,
    quota: { source: null, enabled: hasQuota },
    badges: [],
  };
}

export function serializeDatasetHashes(facts: Pick<ComputedDatasetState, 'id' | 'content' | 'record'>): DatasetHash[] {
  return getKnownChecksums(facts).map(({ algorithm, value, path = null }) => ({
    model_class: 'DatasetHash',
    id: facts.id,
    hash_function: GALAXY_HASH_ALGORITHM_NAMES[algorithm],
    hash_value: value,
    extra_files_path: path,
  }));
}

export function serializeDatasetSources({
  id,
  content,
}: Pick<ComputedDatasetState, 'id' | 'content'>): DatasetSource[] {
  const { uri: complete, bareUri }: ShownOrigin = content?.origin ?? {};
  const uri = complete ?? bareUri;
  return uri === undefined ? [] : [{ id, source_uri: uri, extra_files_path: null, transform: null }];
}

function storageOfLink({ nodeName, uri }: LinkedFile) {
  return {
    object_store_id: 'linked',
    name: `A folder at ${nodeName}`,
    description: `The file ${uri} was linked, not copied. It has no other copy and can be used only at ${nodeName}.`,
  };
}

export function getDatasetCopyChain(
  view: Pick<AccountView, 'account' | 'get'>,
  facts: ComputedDatasetState,
  markIncomplete?: IncompleteAnswerMarker,
): ChainEntry[] {
  const chain: ChainEntry[] = [];
  let from = facts.record.copiedFrom;
  while (from !== undefined) {
    const source = view.get('dataset', from);
    const history = source && view.get('history', source.history);
    if (source === undefined) break;
    if (chain.length === CHAIN_MAX) {
      markIncomplete?.('limit');
      break;
    }
    chain.push({ id: source.id, name: source.name, dep: history?.name ?? '', user_id: view.account });
    from = source.copiedFrom;
  }
  return chain;
}

/** Lists a dataset's extra files and their folders. */
export function listDatasetExtraFiles(facts: ComputedDatasetState): { class: 'File' | 'Directory'; path: string }[] {
  const files = (facts.content?.files ?? []).filter(({ role }) => role === 'extra').map(({ path }) => path);
  const folders = new Set(files.flatMap((path) => [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index))));
  return [
    ...files.map((path) => ({ class: 'File' as const, path })),
    ...[...folders].map((path) => ({ class: 'Directory' as const, path })),
  ];
}

export function serializeDisplayLinks(facts: ComputedDatasetState, datatype: Datatype | undefined) {
  if (facts.state !== 'ok' || facts.deleted) return [];
  return findDisplayApplications(datatype, facts.genomeBuild).map((application) => ({
    label: application.viewer.label,
    links: [
      {
        target: '_blank',
        href: formatDisplayPath(facts.id, application),
        text: application.viewer.text,
        app_name: application.id,
        link_name: application.viewer.link,
      },
    ],
  }));
}

/** Returns null for each metadata field of a deferred dataset, whose values are unknown until it is fetched. */
export function serializeDeferredMetadata({ state }: ComputedDatasetState, datatype: Datatype | undefined) {
  return Object.fromEntries(
    state === 'deferred' ? listMetadataNames(datatype).map((name) => [`metadata_${name}`, null]) : [],
  );
}
