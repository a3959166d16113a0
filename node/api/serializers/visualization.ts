/** Serialises saved visualisations for Galaxy's client. */
import type { components } from '@galaxyproject/galaxy-api-client';
import {
  type AccountView,
  getCreationTime,
  getLastChangeTime,
  type VisualizationRevisionRecord,
} from '../../../protocol/account/records.js';
import type { SavedVisualization } from '../../data/visualizations/saved.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { emailHash } from './history.js';
import type { VisualizationPluginResponse } from './plugin.js';
import { formatGalaxyTime } from './time.js';

export type SavedVisualizationSummary = components['schemas']['VisualizationSummary'];
type Details = components['schemas']['VisualizationShowResponse'];

export function serializeVisualizationSummary(
  view: AccountView,
  { record, revisions }: SavedVisualization,
): SavedVisualizationSummary {
  const changed = getLastChangeTime(record, ...revisions.slice(-1));
  return {
    id: record.id,
    title: escapeActiveMarkup(record.title),
    type: record.type,
    dbkey: record.genomeBuild ?? null,
    annotation: escapeActiveMarkup(record.annotation ?? null),
    deleted: record.deleted ?? false,
    importable: record.importable ?? false,
    published: record.published ?? false,
    tags: record.tags ?? [],
    username: view.get('account', view.account)?.username ?? '',
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(changed),
  };
}

export function serializeVisualizationDetails(
  view: AccountView,
  { record, revisions }: SavedVisualization,
  plugin: VisualizationPluginResponse | undefined,
): Details {
  const owner = view.get('account', view.account);
  const latest = revisions.at(-1) as VisualizationRevisionRecord;
  const username = owner?.username ?? '';
  return {
    model_class: 'Visualization',
    id: record.id,
    title: escapeActiveMarkup(record.title),
    type: record.type,
    user_id: view.account,
    dbkey: record.genomeBuild ?? null,
    slug: record.slug ?? null,
    annotation: escapeActiveMarkup(record.annotation ?? null),
    tags: record.tags ?? [],
    username,
    email_hash: emailHash(owner?.email),
    url: `/u/${encodeURIComponent(username)}/v/${record.slug ?? record.id}`,
    revisions: revisions.map(({ id }) => id),
    latest_revision: {
      model_class: 'VisualizationRevision',
      id: latest.id,
      visualization_id: record.id,
      title: escapeActiveMarkup(latest.title),
      dbkey: latest.genomeBuild ?? null,
      config: latest.config,
    },
    plugin: plugin ?? null,
  };
}
