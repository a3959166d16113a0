/** Serialises datasets for Galaxy's API. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { JsonValue } from '../../../protocol/account/entry.js';
import { getCreationTime } from '../../../protocol/account/records.js';
import { describeMissingFile } from '../../../protocol/risk/assessment.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { type ComputedDatasetState, getShownState } from '../../data/datasets/item-info.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { isLargeMetadataFile } from '../../data/datasets/large-metadata.js';
import { toPeekRequest } from '../../data/datasets/peeks.js';
import { addSuspectNotice } from '../../data/provenance/suspect-tag.js';
import { correctBlurb } from '../../formats/datatypes/blurb.js';
import { getColumnTitles } from '../../formats/datatypes/column-titles.js';
import { splitFields } from '../../formats/datatypes/columns.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { PendingPeek } from '../http/long-json.js';
import {
  serializeDatasetHashes,
  serializeDatasetSources,
  serializeDeferredMetadata,
  serializeDisplayLinks,
} from './dataset-details.js';
import { formatGalaxyTime } from './time.js';

export type HDASummary = components['schemas']['HDASummary'];
export type HDADetailed = components['schemas']['HDADetailed'];

/** Datatype-specific metadata fields, such as `metadata_columns`. */
type MetadataFields = { [field: `metadata_${string}`]: JsonValue };

export function getDatasetApiPath(facts: ComputedDatasetState): string {
  return `/api/histories/${facts.record.history}/contents/${facts.id}`;
}

export function serializeDatasetSummary(facts: ComputedDatasetState): HDASummary {
  const { record } = facts;
  return {
    id: facts.id,
    dataset_id: facts.sharedId,
    hid: facts.hid,
    name: escapeActiveMarkup(record.name),
    history_id: record.history,
    history_content_type: 'dataset',
    type: 'file',
    type_id: `dataset-${facts.id}`,
    extension: escapeActiveMarkup(facts.extension),
    genome_build: facts.genomeBuild,
    state: getShownState(facts),
    deleted: facts.deleted,
    purged: facts.purged,
    visible: facts.visible,
    tags: [...facts.tags],
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(facts.updatedAt),
    url: getDatasetApiPath(facts),
    copied_from_ldda_id: getLibraryOriginalId(facts),
    object_store_id: null,
  };
}

/** Serialises a dataset in a shared history that the caller may not read, revealing nothing about its content. */
export function serializeRestrictedDataset(facts: ComputedDatasetState) {
  const { id, hid, name, history_id, history_content_type, state, deleted, visible } = serializeDatasetSummary(facts);
  return { accessible: false, id, hid, name, history_id, history_content_type, state, deleted, visible };
}

export function serializeDatasetDetails(
  facts: ComputedDatasetState,
  datatypes: Pick<Datatypes, 'get'>,
  owner: string,
): HDADetailed & MetadataFields {
  const { record, content } = facts;
  const url = getDatasetApiPath(facts);
  const validation = content?.validation?.extension === facts.extension ? content.validation : undefined;
  // Use `Object.assign`: V8 is six times slower for a literal that starts with a spread and adds this many fields.
  return Object.assign(
    serializeDatasetSummary(facts),
    serializeDeferredMetadata(facts, datatypes.get(facts.extension)),
    metadataFields(facts),
    {
      type: 'file',
      api_type: 'file',
      model_class: 'HistoryDatasetAssociation',
      hda_ldda: 'hda',
      accessible: !facts.isClosed,
      annotation: escapeActiveMarkup(record.annotation ?? null),
      copied_from_history_dataset_association_id: (!record.isFromLibrary && record.copiedFrom) || null,
      copied_from_library_dataset_dataset_association_id: getLibraryOriginalId(facts),
      created_from_basename: content?.createdFrom ?? null,
      creating_job: facts.job?.id ?? record.job ?? '',
      data_type: datatypes.get(facts.extension)?.className ?? 'galaxy.datatypes.data.Data',
      display_apps: serializeDisplayLinks(facts, datatypes.get(facts.extension)),
      display_types: [],
      download_url: `${url}/display`,
      drs_id: `hda-${facts.id}`,
      file_ext: escapeActiveMarkup(facts.extension),
      file_size: facts.size,
      hashes: serializeDatasetHashes(facts),
      meta_files: (content?.files ?? [])
        .filter((file) => file.role === 'metadata' && !isLargeMetadataFile(file))
        .map(({ path }) => ({
          file_type: path,
          download_url: `${url}/metadata_file?metadata_file=${encodeURIComponent(path)}`,
        })),
      misc_blurb: escapeActiveMarkup(blurbOf(facts)),
      misc_info: escapeActiveMarkup(infoOf(facts)),
      peek: serializeDatasetPeek(facts, owner),
      permissions: { access: record.access ?? [], manage: record.manage?.length ? record.manage : [owner] },
      rerunnable: facts.job !== undefined && !isUploadJob(facts.job),
      resubmitted: false,
      sources: serializeDatasetSources(facts),
      uuid: record.uuid,
      validated_state: validation?.state ?? 'unknown',
      validated_state_message: validation?.message ?? null,
    } satisfies Partial<HDADetailed>,
  );
}

/** Adds the tool's output name to a serialised output, as in the response of `POST /api/tools`. */
export function withOutputName<T extends object>(output: T, outputName: string): T & { output_name: string } {
  return { ...output, output_name: outputName };
}

function metadataFields(facts: ComputedDatasetState): MetadataFields {
  const fields: MetadataFields = { metadata_dbkey: facts.genomeBuild };
  if ('column_types' in facts.metadata) fields.metadata_column_names = [];
  for (const [name, value] of Object.entries(facts.metadata)) fields[`metadata_${name}`] = value;
  return fields;
}

function getLibraryOriginalId({ record }: ComputedDatasetState): string | null {
  return (record.isFromLibrary && record.copiedFrom) || null;
}

function infoOf(facts: ComputedDatasetState): string {
  if (facts.isLost) return describeMissingFile({ is: 'nowhere' });
  const info = addSuspectNotice(facts);
  return facts.missingAt === undefined ? info : `${describeMissingFile(facts.missingAt)}\n${info}`.trimEnd();
}

function blurbOf(facts: ComputedDatasetState): string | null {
  if (facts.isLost) return 'lost';
  if (facts.missingAt) return 'unavailable';
  if (facts.staysAt) return `stored only at ${facts.staysAt}`;
  return getContentBlurb(facts) ?? (facts.state === 'queued' || facts.state === 'running' ? facts.state : null);
}

export function getContentBlurb({ content, extension }: ComputedDatasetState): string | undefined {
  return content && correctBlurb({ ...content, extension });
}

/** Returns the `peek` field of a response. A peek that the log omits becomes a string only as the response is sent. */
export function serializeDatasetPeek(facts: ComputedDatasetState, owner: string): string | null {
  const request = toPeekRequest(owner, facts);
  if (request) return new PendingPeek(request, (text) => renderDatasetPeek(text, facts)) as unknown as string;
  return facts.content ? renderDatasetPeek(facts.purged ? '' : facts.content.peek, facts) : null;
}

/** Renders a dataset's peek as an HTML table. All content is escaped, because the client inserts it as HTML. */
export function renderDatasetPeek(
  peek: string,
  facts: Pick<ComputedDatasetState, 'metadata'> & { extension?: string },
): string {
  const lines = peek.split('\n');
  if (lines.at(-1) === '') lines.pop();
  const columns = facts.metadata.columns;
  const isTable = typeof columns === 'number' && columns > 1;
  const delimiter = typeof facts.metadata.delimiter === 'string' ? facts.metadata.delimiter : '\t';
  const rows = isTable ? [numberedHeader(columns, facts.metadata, getColumnTitles(facts.extension ?? ''))] : [];
  for (const line of lines) {
    if (!isTable || line.startsWith('#')) {
      rows.push(`<tr><td${isTable ? ` colspan="100%"` : ''}>${escapeHtml(line)}</td></tr>`);
      continue;
    }
    const cells = splitFields(line, delimiter).slice(0, PEEK_COLUMNS_MAX);
    rows.push(`<tr>${cells.map((cell) => `<td>${escapeHtml(cell)}</td>`).join('')}</tr>`);
  }
  return `<table cellspacing="0" cellpadding="3">${rows.join('')}</table>`;
}

const PEEK_COLUMNS_MAX = 100;

const INTERVAL_TITLES = { chromCol: 'Chrom', startCol: 'Start', endCol: 'End', strandCol: 'Strand', nameCol: 'Name' };

/** Numbers the columns, and adds the format's own titles or names those that tools read from an interval file. */
export function numberedHeader(
  columns: number,
  metadata: ComputedDatasetState['metadata'],
  titles: readonly string[],
): string {
  const cells = Array.from({ length: Math.min(columns, PEEK_COLUMNS_MAX) }, (_, index) => {
    const title = titles[index] ?? Object.entries(INTERVAL_TITLES).find(([name]) => metadata[name] === index + 1)?.[1];
    return `<th>${index + 1}${title ? `.${title}` : ''}</th>`;
  });
  return `<tr>${cells.join('')}</tr>`;
}
