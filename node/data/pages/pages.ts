/**
 * This folder implements Galaxy Pages, the documents that users write about their data. This file is the page service.
 * Every save adds a permanent revision, and the newest one is shown. The text is stored in parts, because log entries
 * are limited in size.
 */

import type { LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { PAGE_UNSHARED_IDS_MAX } from '../../../protocol/account/kinds/page.js';
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, PageRecord, PageRevisionRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { ItemSharingService, type ItemSharingServiceDeps } from '../sharing/shareables.js';
import { buildShareableUpdate } from '../sharing/sharing-start.js';
import { pageErrors } from './errors.js';

export interface GalaxyPageServiceDeps extends ItemSharingServiceDeps {
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

export interface GalaxyPageWithRevisions {
  record: PageRecord;
  /** The page's revisions, oldest first. Never empty. */
  revisions: readonly PageRevisionRecord[];
}

export type GalaxyPageContent = { text: string; format: 'markdown' | 'html'; source?: string | undefined };
export type GalaxyPageUpdate = Omit<LogEntryPayload<'page.updated'>, 'id'>;

export const GALAXY_PAGE_CHARS_MAX = 1024 * 1024;
const PAGES_MAX = 10_000;
const ACTIVE: RecordGrouping<'page'> = { kind: 'page', keyOf: ({ deleted }) => (deleted ? undefined : '') };
/** Groups revisions by page, omitting any whose text has not completely reached this node. */
const BY_PAGE: RecordGrouping<'pageRevision'> = {
  kind: 'pageRevision',
  keyOf: ({ text, parts, page }) => ((text?.length ?? 0) < parts ? undefined : page),
};
/** Characters of page text per log entry. Each needs at most 6 bytes as JSON, and an entry holds 64 KiB. */
const PART_CHARS = 10_000;

export class GalaxyPageService {
  /** Sharing and access checks for pages. */
  readonly shown: ItemSharingService<'page'>;

  constructor(private readonly deps: GalaxyPageServiceDeps) {
    this.shown = new ItemSharingService(deps, 'page', {
      notFound: (id) => pageErrors('not-found', { what: 'page', id }),
      notAccessible: () => pageErrors('not-accessible'),
      notOwner: () => pageErrors('not-owner'),
      badSlug: (slug) => pageErrors('bad-slug', { slug }),
      slugTaken: (slug) => pageErrors('slug-taken', { slug }),
    });
  }

  /** Lists the account's pages, or only those in `ids`. */
  list(view: AccountView, ids?: ReadonlySet<string>): GalaxyPageWithRevisions[] {
    return [...view.list('page')].flatMap((record) => {
      const revisions = (ids?.has(record.id) ?? true) ? listRecordGroup(view, BY_PAGE, record.id) : [];
      return revisions.length > 0 ? [{ record, revisions }] : [];
    });
  }

  /**
   * Returns a page with its revisions.
   * @throws `pages/not-found`
   */
  get(view: AccountView, id: string): GalaxyPageWithRevisions {
    const record = view.get('page', id);
    const revisions = listRecordGroup(view, BY_PAGE, id);
    if (record === undefined || revisions.length === 0) throw pageErrors('not-found', { what: 'page', id });
    return { record, revisions };
  }

  /**
   * Creates a page with its first revision.
   * @throws `pages/no-title`, `pages/too-large`, `pages/bad-slug`, `pages/slug-taken`
   */
  async create(
    account: string,
    given: GalaxyPageUpdate & Pick<PageRecord, 'history' | 'invocation' | 'unsharedIds'>,
    text: GalaxyPageContent,
  ): Promise<GalaxyPageWithRevisions> {
    const id = this.deps.ids.next();
    const title = given.title?.trim();
    if (!title) throw pageErrors('no-title');
    if ((given.unsharedIds?.length ?? 0) > PAGE_UNSHARED_IDS_MAX)
      throw pageErrors('too-many-ids', { max: PAGE_UNSHARED_IDS_MAX });
    const { view } = await this.deps.log.append(account, (now) => {
      if (countRecordGroup(now, ACTIVE, '') >= PAGES_MAX) throw pageErrors('too-many', { max: PAGES_MAX });
      // As in Galaxy, a history's page needs no slug until it is shared.
      const address = this.shown.fields(now, { id }, title, { slug: given.slug ?? undefined }, !given.history);
      const payload = { ...definedFields(given), id, title, ...address, createdAt: this.deps.clock.now() };
      return [{ type: 'page.created', payload }, ...this.revision(id, title, text)];
    });
    return this.get(view, id);
  }

  /**
   * Changes a page's attributes, and adds a revision if `text` is given.
   * @throws `pages/not-found`, and the errors of `create`
   */
  async update(
    account: string,
    id: string,
    change: GalaxyPageUpdate,
    text?: GalaxyPageContent,
  ): Promise<GalaxyPageWithRevisions> {
    if (change.title !== undefined && change.title.trim() === '') throw pageErrors('no-title');
    const { view } = await this.deps.log.append(account, (now) => {
      const { record } = this.get(now, id);
      const fields = {
        ...definedFields(change),
        ...this.shown.fields(now, record, record.title, { slug: change.slug }),
      };
      return [
        ...buildShareableUpdate('page', record, fields),
        ...(text ? this.revision(id, change.title ?? record.title, text) : []),
      ];
    });
    return this.get(view, id);
  }

  /**
   * Restores an earlier revision by saving its text as a new revision.
   * @throws `pages/not-found`
   */
  async revert(account: string, view: AccountView, id: string, revision: string): Promise<GalaxyPageWithRevisions> {
    const { title, format, text } = getPageRevision(this.get(view, id), revision);
    return this.update(account, id, { title }, { text: (text ?? []).join(''), format, source: 'restore' });
  }

  private revision(page: string, title: string, content: GalaxyPageContent): DraftLogEntry[] {
    const { text } = content;
    if (text.length > GALAXY_PAGE_CHARS_MAX) {
      throw pageErrors('too-large', { characters: text.length, max: GALAXY_PAGE_CHARS_MAX });
    }
    const revision = { id: this.deps.ids.next(), page, title, createdAt: this.deps.clock.now() };
    return buildPageRevisionDrafts(revision, content);
  }
}

export function buildPageRevisionDrafts(
  revision: Pick<PageRevisionRecord, 'id' | 'page' | 'title' | 'createdAt'>,
  { text, format, source }: GalaxyPageContent,
): DraftLogEntry[] {
  const { id } = revision;
  const parts = Array.from({ length: Math.ceil(text.length / PART_CHARS) }, (_, part) =>
    text.slice(part * PART_CHARS, (part + 1) * PART_CHARS),
  );
  const payload = { ...revision, format, parts: parts.length, ...(source === undefined ? {} : { source }) };
  return [
    ...parts.map((one, part) => ({ type: 'page.text', payload: { id, part, epoch: 0, attempt: 0, text: one } })),
    { type: 'page.revised', payload },
  ];
}

/**
 * Returns the page's revision with the given id.
 * @throws `pages/not-found`
 */
export function getPageRevision({ revisions }: GalaxyPageWithRevisions, id: string): PageRevisionRecord {
  const found = revisions.find((one) => one.id === id);
  if (found === undefined) throw pageErrors('not-found', { what: 'revision of that page', id });
  return found;
}

function definedFields(change: object): JsonObject {
  return Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined)) as JsonObject;
}
