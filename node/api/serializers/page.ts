/** Serialises pages for Galaxy's API. */

import type { components } from '@galaxyproject/galaxy-api-client';
import sanitizeHtml from 'sanitize-html';
import {
  type AccountView,
  getCreationTime,
  getLastChangeTime,
  type PageRevisionRecord,
} from '../../../protocol/account/records.js';
import { USER_JSON_DEPTH_MAX } from '../../../protocol/runtime/json-bounds.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import type { GalaxyPageWithRevisions } from '../../data/pages/pages.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { emailHash } from './history.js';
import { formatGalaxyTime } from './time.js';

export type PageSummary = components['schemas']['PageSummary'];
export type PageDetails = components['schemas']['PageDetails'];
type RevisionSummary = components['schemas']['PageRevisionSummary'];
type RevisionDetails = components['schemas']['PageRevisionDetails'];

export function serializePageSummary(view: AccountView, { record, revisions }: GalaxyPageWithRevisions): PageSummary {
  const owner = view.get('account', view.account);
  const latest = revisions.at(-1) as PageRevisionRecord;
  return {
    model_class: 'Page',
    id: record.id,
    title: escapeActiveMarkup(record.title),
    slug: record.slug ?? null,
    username: owner?.username ?? '',
    email_hash: emailHash(owner?.email),
    author_deleted: owner?.deleted ?? false,
    published: record.published ?? false,
    importable: record.importable ?? false,
    deleted: record.deleted ?? false,
    tags: record.tags ?? [],
    history_id: record.history ?? null,
    source_invocation_id: record.invocation ?? null,
    latest_revision_id: latest.id,
    revision_ids: revisions.map(({ id }) => id),
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(getLastChangeTime(record, latest)),
  };
}

export function serializePageDetails(view: AccountView, page: GalaxyPageWithRevisions): PageDetails {
  const latest = page.revisions.at(-1) as PageRevisionRecord;
  const text = shownText(latest);
  return {
    ...serializePageSummary(view, page),
    annotation: escapeActiveMarkup(page.record.annotation ?? null),
    content: text,
    content_editor: text,
    content_format: latest.format,
    edit_source: latest.source ?? null,
  };
}

export function serializePageRevisionSummary(revision: PageRevisionRecord): RevisionSummary {
  const { id, page, source, createdAt } = revision;
  return {
    id,
    page_id: page,
    edit_source: source ?? null,
    create_time: formatGalaxyTime(createdAt),
    update_time: formatGalaxyTime(getLastChangeTime(revision)),
  };
}

export function serializePageRevisionDetails(revision: PageRevisionRecord): RevisionDetails {
  return {
    ...serializePageRevisionSummary(revision),
    title: escapeActiveMarkup(revision.title),
    content: shownText(revision),
    content_format: revision.format,
  };
}

/**
 * Returns a revision's content. HTML is stripped of scripts and forms, because the client embeds it in its own page.
 */
function shownText({ format, text = [] }: PageRevisionRecord): string {
  const whole = text.join('');
  return format === 'html' ? sanitized(whole) : whole;
}

/** Sanitises HTML. A deeply nested page is shown as source, because the parser scans all open elements per end tag. */
function sanitized(html: string): string {
  let depth = 0;
  const onOpenTag = () => {
    if (++depth > USER_JSON_DEPTH_MAX) throw new RangeError('nested too deeply');
  };
  try {
    return sanitizeHtml(html, { ...ALLOWED, onOpenTag, onCloseTag: () => depth-- });
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return `<p>This page is nested deeper than ${USER_JSON_DEPTH_MAX} levels.</p><pre>${escapeHtml(html)}</pre>`;
  }
}

const ALLOWED: sanitizeHtml.IOptions = {
  allowedTags: [...sanitizeHtml.defaults.allowedTags, 'img', 'del', 'ins'],
  allowedAttributes: {
    a: ['href', 'title'],
    img: ['src', 'alt', 'title', 'width', 'height'],
    td: ['colspan', 'rowspan'],
    th: ['colspan', 'rowspan'],
    // These attributes mark datasets and histories that are embedded in the page.
    div: ['id', 'class'],
    span: ['id', 'class'],
  },
  allowedSchemes: ['http', 'https', 'mailto'],
  allowedSchemesByTag: { img: ['http', 'https', 'data'] },
};
