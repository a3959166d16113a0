/**
 * This folder converts stored records to the response formats of Galaxy's API.
 *
 * Serialises histories for Galaxy's API.
 */
import { createHash } from 'node:crypto';
import type { components } from '@galaxyproject/galaxy-api-client';
import {
  type AccountRecordsByKind,
  type AccountView,
  getCreationTime,
  type HistoryRecord,
  isAnonymousAccount,
  type ShareableItemKind,
} from '../../../protocol/account/records.js';
import type { HistoryStats } from '../../data/histories/stats.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { formatGalaxySize, formatGalaxyTime } from './time.js';

export type HistorySummary = components['schemas']['HistorySummary'];
export type HistoryDetailed = components['schemas']['HistoryDetailed'];
export type SharingStatus = components['schemas']['ShareHistoryWithStatus'];

/** Undocumented history fields that Galaxy's client reads. */
interface ClientHistory {
  nice_size: string;
  hid_counter: number;
  empty: boolean;
  email_hash: string;
  contents_active: { active: number; hidden: number; deleted: number };
  contents_states: Record<string, number>;
  non_ready_jobs: string[] | null;
}

export function historyUrl(id: string): string {
  return `/api/histories/${id}`;
}

export function serializeHistorySummary(record: HistoryRecord, stats: HistoryStats): HistorySummary {
  return {
    model_class: 'History',
    id: record.id,
    name: escapeActiveMarkup(record.name),
    deleted: record.purged || (record.deleted ?? false),
    purged: record.purged,
    archived: record.archived ?? false,
    published: record.published ?? false,
    annotation: escapeActiveMarkup(record.annotation ?? null),
    tags: record.tags ?? [],
    count: stats.count,
    update_time: formatGalaxyTime(stats.updatedAt),
    url: historyUrl(record.id),
    preferred_object_store_id: null,
  };
}

/** Serialises a history in full, including `state_ids`. */
export function serializeHistoryDetailed(
  view: AccountView,
  record: HistoryRecord,
  stats: HistoryStats,
): HistoryDetailed & ClientHistory {
  const ids: Partial<Record<string, string[]>> = stats.ids;
  const byState = Object.fromEntries(Object.keys(stats.states).map((state) => [state, ids[state] ?? []]));
  return { ...serializeHistoryWithoutStateIds(view, record, stats), state_ids: byState };
}

export function serializeHistoryWithoutStateIds(
  view: AccountView,
  record: HistoryRecord,
  stats: HistoryStats,
): Omit<HistoryDetailed, 'state_ids'> & ClientHistory {
  const owner = view.get('account', view.account);
  // The client treats a history without an owner as the anonymous user's own.
  const username = owner?.username || null;
  const slug = record.slug ?? null;
  return {
    ...serializeHistorySummary(record, stats),
    contents_url: `${historyUrl(record.id)}/contents`,
    create_time: formatGalaxyTime(getCreationTime(record)),
    genome_build: record.genomeBuild ?? '?',
    importable: record.importable ?? false,
    slug,
    size: stats.size,
    nice_size: formatGalaxySize(stats.size),
    user_id: owner && isAnonymousAccount(owner) ? null : view.account,
    username,
    username_and_slug: username !== null && slug !== null ? `u/${username}/h/${slug}` : null,
    email_hash: emailHash(owner?.email),
    state: stats.readState(),
    state_details: stats.states,
    hid_counter: stats.hidCounter,
    empty: stats.empty,
    contents_active: { active: stats.active, hidden: stats.hidden, deleted: stats.deleted },
    contents_states: Object.fromEntries(Object.entries(stats.states).filter(([, count]) => count > 0)),
    non_ready_jobs: null,
  };
}

/** Serialises the sharing settings of a history, page, visualisation or workflow for its owner. */
export function serializeSharingStatus(view: AccountView, kind: ShareableItemKind, id: string): SharingStatus {
  const record = view.get(kind, id) as AccountRecordsByKind[ShareableItemKind];
  const owner = view.get('account', view.account);
  const username = owner?.username ?? null;
  return {
    id: record.id,
    title: 'name' in record ? record.name : record.title,
    importable: record.importable ?? false,
    published: record.published ?? false,
    username,
    username_and_slug: username !== null && record.slug ? `u/${username}/${kind[0]}/${record.slug}` : null,
    email_hash: emailHash(owner?.email),
    users_shared_with: Object.entries(record.sharedWith).map(([id, email]) => ({ id, email })),
    extra: { can_share: true, can_change: [], cannot_change: [], accessible_count: 0 },
    errors: [],
  };
}

/** Returns the MD5 hash of an e-mail address, which avatar services use. */
export function emailHash(email: string | undefined): string {
  return createHash('md5')
    .update((email ?? '').trim().toLowerCase())
    .digest('hex');
}
