/** Finds the directives and embedded items in a page's text that the web client could not display. */
import type { DomainError } from '../../../protocol/runtime/errors.js';
import { pageErrors } from './errors.js';

const ID = /^[0-9a-f]{16}$/;
const ID_ARGUMENT = /^(history(_dataset(_collection)?)?|workflow|job|implicit_collection_jobs|invocation)_id$/;
const CALL = /^\w+\s*\((.*)\)$/;
const ARGUMENTS = /\s*([\w|]+)\s*=\s*("[^"]*"|'[^']*'|[^\s,"']+)\s*(?:,|$)/gy;
const EMBEDDABLE = ['History', 'HistoryDatasetAssociation', 'StoredWorkflow', 'Visualization'];
const QUOTED_CHARS_MAX = 100;

/**
 * Checks the form of a page's directives or embedded items, but not that the items exist. Those that `previous` has too
 * are accepted, so that a page stored without this check stays editable.
 * @throws `pages/bad-directive`, `pages/bad-embed`, `pages/malformed-id`
 */
export function checkEmbeddedItems(format: 'markdown' | 'html', text: string, previous = ''): void {
  const [list, findError] = format === 'html' ? [listEmbedIds, findEmbedError] : [listDirectives, findDirectiveError];
  const known = new Set(list(previous));
  for (const item of list(text)) {
    const error = known.has(item) ? undefined : findError(item);
    if (error) throw error;
  }
}

/** Yields the lines of the `galaxy` blocks. A block that is quoted inside another code block does not count. */
function* listDirectives(text: string): Iterable<string> {
  let open: { fence: string; isGalaxy: boolean } | undefined;
  for (const line of text.split('\n')) {
    const [, fence, language = ''] = /^(`{3,})([^`]*)$/.exec(open ? line.trim() : line) ?? [];
    if (open === undefined) open = fence ? { fence, isGalaxy: language.trim() === 'galaxy' } : undefined;
    else if (fence?.startsWith(open.fence)) open = undefined;
    else if (open.isGalaxy && line.trim() !== '') yield line.trim();
  }
}

function findDirectiveError(line: string): DomainError | undefined {
  const list = CALL.exec(line)?.[1];
  if (list === undefined || list.replace(ARGUMENTS, '').trim() !== '') {
    return pageErrors('bad-directive', { line: line.slice(0, QUOTED_CHARS_MAX) });
  }
  for (const [, name = '', value = ''] of list.matchAll(ARGUMENTS)) {
    const id = value.replace(/["']/g, '');
    if (ID_ARGUMENT.test(name) && !ID.test(id))
      return pageErrors('malformed-id', { id: id.slice(0, QUOTED_CHARS_MAX) });
  }
  return undefined;
}

/** Yields the `id` attribute of each element that has the class `embedded-item`. */
function* listEmbedIds(html: string): Iterable<string> {
  for (const [tag] of html.matchAll(/<\w[^<>]*>/g)) {
    const classes = /\sclass=["']([^"']*)/.exec(tag)?.[1]?.split(/\s/);
    const id = /\sid=["']([^"']*)/.exec(tag)?.[1];
    if (id !== undefined && classes?.includes('embedded-item')) yield id.slice(0, QUOTED_CHARS_MAX);
  }
}

function findEmbedError(attribute: string): DomainError | undefined {
  const [, kind = '', id] = /^([^-]*)-([^-]*)$/.exec(attribute) ?? [];
  if (id !== undefined && !ID.test(id)) return pageErrors('malformed-id', { id });
  return EMBEDDABLE.includes(kind)
    ? undefined
    : pageErrors('bad-embed', { id: attribute, kinds: EMBEDDABLE.join(', ') });
}
