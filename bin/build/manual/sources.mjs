// Lists the files that the manual is made from, and gives each its address.
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';

/** Must equal `MANUAL_PATH` in protocol/runtime/http/manual.ts. */
export const MANUAL_URL = '/galaxy-node/help/';
export const FRONT_PAGE = 'docs/README.md';
/** The pages outside docs/ that every package contains. */
export const ROOT_PAGES = ['README.md', 'CHANGELOG.md', 'SECURITY.md', 'CONTRIBUTING.md', 'NOTICE', 'LICENSE'];

export const isPage = (source) => source.endsWith('.md') || ROOT_PAGES.includes(source);

/** Returns the paths of all pages, pictures and example files, relative to the project's root. */
export function listManualSources(root) {
  const documents = readdirSync(join(root, 'docs'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !/^\.|~$/.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)));
  return [...documents.sort(), ...ROOT_PAGES];
}

/** Returns a source's path in the rendered manual: docs/users/guide.md becomes users/guide.html. */
export function getManualPath(source) {
  const path = source.startsWith('docs/') ? source.slice('docs/'.length) : `project/${source}`;
  return isPage(source) ? `${path.replace(/\.md$/, '')}.html` : path;
}

export function getManualUrl(source) {
  return source === FRONT_PAGE ? MANUAL_URL : MANUAL_URL + getManualPath(source);
}
