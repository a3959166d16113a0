/** Decides which of the web client's pages another site may show in a frame. */
import type { FastifyRequest } from 'fastify';

const PUBLISHED_PAGE = /^\/published\/(?:history|page|visualization|workflow)\/?\?/;

/**
 * Whether a request is for a published item's page with `embed=true`, and has no session. The site around a frame could
 * trick a user into clicks that act with the session. Browsers withhold the session from a frame on another site, but
 * not from one on another host of the same domain.
 */
export function isEmbeddablePage({ url, query, caller }: FastifyRequest): boolean {
  const hasSession = caller?.via === 'session' || caller?.via === 'visitor';
  return !hasSession && PUBLISHED_PAGE.test(url) && (query as { embed?: unknown }).embed === 'true';
}
