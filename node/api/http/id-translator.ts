/** Reads from a request which imported Galaxy server its ids may belong to. */
import type { FastifyRequest } from 'fastify';
import { IMPORTED_SERVER_PARAMETER } from '../../../protocol/wire/imported-links.js';
import type { ImportedIdResolver, ImportedIdTranslator } from '../../data/imported/id-resolver.js';

/** Creates the translator of a request's ids. Undefined if no id can be an old one. */
export function createIdTranslator(
  resolver: ImportedIdResolver | undefined,
  { query, headers, caller }: Pick<FastifyRequest, 'query' | 'headers' | 'caller'>,
): ImportedIdTranslator | undefined {
  if (!resolver?.isNeeded) return undefined;
  const named = (query as Record<string, unknown>)[IMPORTED_SERVER_PARAMETER];
  const host = String(headers['x-forwarded-host'] ?? headers.host ?? '');
  const isAnonymous = caller.via === 'anonymous' || caller.via === 'visitor';
  return resolver.forRequest({ named: named ? String(named) : undefined, host, view: caller.view, isAnonymous });
}
