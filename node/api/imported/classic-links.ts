/** Finds the present address of a page that earlier releases of Galaxy had, and that papers link to. Pure. */
import { buildContentSecurityPolicy, getCspScriptHash } from '../../../protocol/runtime/http/content-policy.js';

const LETTERS = new Map([
  ['history', 'h'],
  ['workflow', 'w'],
  ['page', 'p'],
  ['visualization', 'v'],
]);

/** The present address of each `/CONTROLLER/ACTION?id=ID`, with `ID` in the place of the id. */
const BY_ID = new Map([
  ['/history/view', '/histories/view?id=ID'],
  ['/history/imp', '/published/history?id=ID'],
  ['/history/switch_to_history', '/histories/view?id=ID'],
  ['/history/export_archive', '/api/histories/ID/exports/latest'],
  ['/workflow/display_by_id', '/published/workflow?id=ID'],
  ['/workflow/run', '/workflows/run?id=ID'],
  ['/workflow/editor', '/workflows/edit?id=ID'],
  ['/workflow/export_to_file', '/api/workflows/ID/download?format=json-download'],
  ['/workflow/for_direct_import', '/api/workflows/ID/download'],
  ['/page/display_by_id', '/published/page?id=ID'],
  ['/dataset/show_params', '/datasets/ID/details'],
]);

/** Lists, such as `/history/list_published`, are now below the plural. */
const CLASSIC_LIST = /^\/(history|workflow|page|visualization)\/(list|list_published|list_shared)\/?$/;

/** `path` and `query` must already have the ids of this network. */
export function findPresentAddress(path: string, query: Readonly<Record<string, unknown>>): string | undefined {
  const text = (name: string) => (typeof query[name] === 'string' ? encodeURIComponent(query[name]) : '');
  const letter = LETTERS.get(/^\/(\w+)\/display_by_username_and_slug\/?$/.exec(path)?.[1] ?? '');
  if (letter && text('username') && text('slug')) {
    const address = `/u/${text('username')}/${letter}/${text('slug')}`;
    return letter === 'w' && query.format === 'json' ? `${address}/json` : address;
  }
  const [, kind, list] = CLASSIC_LIST.exec(path) ?? [];
  if (kind)
    return `/${kind.replace(/y$/, 'ie')}s/${kind === 'workflow' && list === 'list_shared' ? 'list_shared_with_me' : list}`;
  const id = text('id') || text('dataset_id');
  return id ? BY_ID.get(path.replace(/\/$/, ''))?.replace('ID', id) : undefined;
}

/** The libraries had their path after a `#`, which a browser does not send. */
export const CLASSIC_LIBRARY_PATH = /^\/library\/list\/?$/;

const LIBRARY_SCRIPT = String.raw`
const [, folder, dataset] = /^#\/?folders\/(F[0-9a-f]+)(?:\/datasets\/([0-9a-f]+))?/.exec(location.hash) ?? [];
const path = folder ? '/folders/' + folder + (dataset ? '/dataset/' + dataset : '') : '';
location.replace('/libraries' + path + location.search);`;

export function renderClassicLibraryPage(): { html: string; policy: string } {
  return {
    html: `<!DOCTYPE html><html lang="en"><title>Libraries</title><a href="/libraries">Libraries</a><script>${LIBRARY_SCRIPT}</script></html>`,
    policy: buildContentSecurityPolicy({ 'script-src': getCspScriptHash(LIBRARY_SCRIPT) }),
  };
}
