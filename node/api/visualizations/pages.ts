/** Routes for Galaxy Pages and their revisions: /api/pages. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { applyOffsetAndLimit } from '../../data/histories/query.js';
import { checkEmbeddedItems } from '../../data/pages/embedded-items.js';
import { pageErrors } from '../../data/pages/errors.js';
import { type GalaxyPageContent, getPageRevision } from '../../data/pages/pages.js';
import { blankPlantedIds } from '../../data/sharing/planted-ids.js';
import { extractEmbeddedGalaxyItemIds } from '../../data/sharing/references.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { convertInvocationReportToPageText } from '../../workflows/invocations/report.js';
import { blankForeignReportIds, findIdsOutsideRun } from '../../workflows/invocations/report-ids.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { filterAndSortShareables, listVisibleShareables } from '../http/shareable-lists.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { booleanParam, entityId, entityIdParam, integerParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import {
  serializePageDetails,
  serializePageRevisionDetails,
  serializePageRevisionSummary,
  serializePageSummary,
} from '../serializers/page.js';

const listQuery = z
  .object({
    deleted: booleanParam.default(false),
    show_own: booleanParam.default(true),
    show_published: booleanParam.default(true),
    show_shared: booleanParam.default(false),
    user_id: entityId.optional(),
    history_id: entityId.optional(),
    invocation_id: entityId.optional(),
    search: z.string().max(1000).optional(),
    sort_by: z.enum(['create_time', 'title', 'update_time', 'username']).default('update_time'),
    sort_desc: booleanParam.default(false),
    limit: integerParam({ min: 1, max: 1000 }).default(100),
    offset: integerParam({ min: 0, max: 1_000_000 }).default(0),
  })
  .refine((query) => !query.deleted || !query.show_shared, { path: ['deleted'], error: 'excludes show_shared' });

const fields = {
  title: z.string().overwrite(unescapeActiveMarkup).max(1024).nullish(),
  slug: z.string().max(255).nullish(),
  annotation: z.string().overwrite(unescapeActiveMarkup).max(65_535).nullish(),
  content: z.string().nullish(),
  content_format: z.enum(['markdown', 'html']).nullish(),
  edit_source: z.string().max(255).nullish(),
};
const createBody = z.object({ ...fields, history_id: entityId.nullish(), invocation_id: entityId.nullish() });
const updateBody = z.object({ ...fields, tags: normalizedTagListSchema.nullish() });
const revisionsQuery = z.object({ sort_desc: booleanParam.optional() });

export const pageRoutes: ApiRouteRegistrar<'pages' | 'histories' | 'invocations'> = (
  app,
  { pages, histories, invocations },
) => {
  const readable = (request: FastifyRequest) => pages.shown.readable(request.caller, entityIdParam(request.params));
  const own = async (request: FastifyRequest) => {
    const caller = requireSignedInUser(request);
    await pages.shown.changeable(caller, entityIdParam(request.params));
    return caller;
  };

  /** Blanks the ids of the reader's items that the author may not read, which a copy of the text would share. */
  const withoutPlantedIds = <T extends { content?: string | null | undefined }>(
    request: FastifyRequest,
    author: AccountView,
    shown: T,
  ): T => {
    const { view } = request.caller;
    if (view === undefined || view.account === author.account) return shown;
    const asAuthor = { view: author, admin: false, request: request.id };
    const known = histories.items.visibleTo(asAuthor, view);
    const ids = [...new Set(extractEmbeddedGalaxyItemIds(shown.content ?? ''))];
    const kinds = ['dataset', 'collection', 'job', 'history'] as const;
    const isPlanted = (id: string) =>
      kinds.some((kind) => view.get(kind, id) && !known.get(kind, id)) ||
      histories.items.isWithheldShareable(asAuthor, view, id);
    const planted = new Set(ids.filter(isPlanted));
    if (planted.size === 0) return shown;
    const content = blankPlantedIds(shown.content ?? '', (id) => planted.has(id));
    return { ...shown, content, ...('content_editor' in shown && { content_editor: content }) };
  };

  app.get('/api/pages', reads(), async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    const shown = await listVisibleShareables(request.caller, pages.shown, query);
    const all = shown.flatMap(({ view, ids }) => pages.list(view, ids).map((one) => ({ view, one })));
    const related = all
      .filter(({ one }) => !query.history_id || one.record.history === query.history_id)
      .filter(({ one }) => !query.invocation_id || one.record.invocation === query.invocation_id);
    const found = filterAndSortShareables(related, request.caller, query);
    reply.header('total_matches', found.length);
    return applyOffsetAndLimit(found, query.offset, query.limit).map(({ view, one }) =>
      serializePageSummary(view, one),
    );
  });

  app.post('/api/pages', async (request) => {
    const { account, view } = requireSignedInUser(request);
    const {
      title,
      slug,
      annotation,
      history_id: history,
      invocation_id: invocation,
      ...rest
    } = parseRequestInput(createBody, request.body);
    const attached = history ? await histories.changeable({ view, admin: false }, history) : undefined;
    // As in Galaxy 26.1, a page of a history needs no title of its own.
    const historyName = attached ? attached.name.trim() || 'Unnamed history' : '';
    const run =
      invocation && (!rest.content || view.get('invocation', invocation))
        ? invocations.get(view, invocation)
        : undefined;
    const report =
      run && !rest.content ? await blankForeignReportIds(run, convertInvocationReportToPageText(run)) : undefined;
    const unsharedIds = run ? findIdsOutsideRun(run, report ?? rest.content ?? '') : [];
    const given = { title: title?.trim() || historyName, slug, annotation, history, invocation, unsharedIds };
    const format = report === undefined ? (rest.content_format ?? 'html') : 'markdown';
    checkEmbeddedItems(format, rest.content ?? '');
    const text = { text: report ?? rest.content ?? '', format };
    return serializePageDetails(
      view,
      await pages.create(account, omitNullish(given), omitNullish(text) as GalaxyPageContent),
    );
  });

  app.get('/api/pages/:id', reads(), async (request) => {
    const { view, record } = await readable(request);
    const page = pages.get(view, record.id);
    const details = serializePageDetails(view, page);
    // The editor shows this field as text and saves it back, so sanitising it would delete styles and anchors.
    if (view.account === request.caller.account && isWebClient(request))
      details.content_editor = page.revisions.at(-1)?.text?.join('') ?? '';
    return withoutPlantedIds(request, view, details);
  });

  app.get('/api/pages/:id.pdf', reads(), async (request) => {
    const { view, record } = await readable(request);
    const isHtml = pages.get(view, record.id).revisions.at(-1)?.format === 'html';
    throw isHtml ? pageErrors('not-markdown') : apiErrors('no-pdf', { what: 'page' });
  });

  const update = async (request: FastifyRequest, { needsContent = false } = {}) => {
    const { account, view } = await own(request);
    const page = pages.get(view, entityIdParam(request.params));
    const { content, content_format, edit_source: source, ...change } = parseRequestInput(updateBody, request.body);
    if (needsContent && content == null) throw pageErrors('no-content');
    const latest = page.revisions.at(-1);
    const format = content_format ?? latest?.format ?? 'markdown';
    if (content) checkEmbeddedItems(format, content, latest?.text?.join(''));
    const text = content == null ? undefined : (omitNullish({ text: content, format, source }) as GalaxyPageContent);
    return { view, page: await pages.update(account, page.record.id, omitNullish(change), text) };
  };

  app.put('/api/pages/:id', async (request) => {
    const { view, page } = await update(request);
    return serializePageDetails(view, page);
  });

  // The client's page editor saves through this route.
  app.post('/api/pages/:id/revisions', async (request) => {
    const { revisions } = (await update(request, { needsContent: true })).page;
    return serializePageRevisionDetails(revisions.at(-1) as (typeof revisions)[number]);
  });

  for (const [method, path, deleted] of [
    ['DELETE', '/api/pages/:id', true],
    ['PUT', '/api/pages/:id/undelete', false],
  ] as const) {
    app.route({
      method,
      url: path,
      handler: async (request, reply) => {
        const { account } = await own(request);
        await pages.update(account, entityIdParam(request.params), { deleted });
        return reply.code(204).send();
      },
    });
  }

  app.get('/api/pages/:id/revisions', reads(), async (request) => {
    const { view, record } = await readable(request);
    const { revisions } = pages.get(view, record.id);
    const { sort_desc: newestFirst } = parseRequestInput(revisionsQuery, request.query);
    return (newestFirst ? [...revisions].reverse() : revisions).map(serializePageRevisionSummary);
  });

  app.get('/api/pages/:id/revisions/:revision', reads(), async (request) => {
    const { view, record } = await readable(request);
    const page = pages.get(view, record.id);
    const revision = getPageRevision(page, entityIdParam(request.params, 'revision'));
    return withoutPlantedIds(request, view, serializePageRevisionDetails(revision));
  });

  app.post('/api/pages/:id/revisions/:revision/revert', async (request) => {
    const { account, view } = await own(request);
    const [id, revision] = [entityIdParam(request.params), entityIdParam(request.params, 'revision')];
    const { revisions } = await pages.revert(account, view, id, revision);
    return serializePageRevisionDetails(revisions.at(-1) as (typeof revisions)[number]);
  });
};

/** Removes null and undefined fields. Clients send null for fields that they do not set. */
function omitNullish<T extends object>(given: T): { [K in keyof T]: Exclude<T[K], null> } {
  const entries = Object.entries(given).filter(([, value]) => value !== null && value !== undefined);
  return Object.fromEntries(entries) as { [K in keyof T]: Exclude<T[K], null> };
}
