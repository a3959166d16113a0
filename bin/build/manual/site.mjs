// This folder renders docs/ as the manual that both programs serve (docs/design/decisions/149-served-manual.md). This
// file puts the pages, the search's entries and the browser's script together.
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { collectLicenses } from '../packages.mjs';
import { renderManualPage } from './layout.mjs';
import { renderMarkdownPage } from './markdown.mjs';
import { buildNavigation, getSearchTier } from './navigation.mjs';
import { FRONT_PAGE, getManualPath, getManualUrl, isPage, listManualSources, MANUAL_URL } from './sources.mjs';

const MISSING_PAGE = `# This page is not in the manual

The address may be mistyped, or it may belong to another version. Search for the subject, choose a page from the contents,
or start at the [front page](README.md).
`;

/** Returns `files`, the content of each file of the manual by its path, and the bundler's chunk of its `script`. */
export async function buildManualSite(root) {
  const read = (path) => readFileSync(join(root, path));
  const sources = listManualSources(root);
  const shipped = new Set(sources);
  const pages = sources.filter(isPage).map((source) => renderMarkdownPage(source, String(read(source)), shipped));
  const sections = buildNavigation(pages.find(({ source }) => source === FRONT_PAGE));
  const script = await bundleScript(root);

  const files = new Map(sources.filter((one) => !isPage(one)).map((one) => [getManualPath(one), read(one)]));
  // The server lets browsers keep a file whose address has its hash.
  const addAsset = (name, content) => {
    files.set(`assets/${name}`, content);
    return `${MANUAL_URL}assets/${name}?v=${hash('sha256', content).slice(0, 20)}`;
  };
  addAsset('LICENSES.txt', collectLicenses([script]));
  const assets = {
    script: addAsset('manual.js', script.code),
    style: addAsset('manual.css', read('bin/build/manual/browser/manual.css')),
    icon: addAsset('icon.svg', read('node/web/static/favicon.svg')),
    entries: addAsset('search.json', JSON.stringify(listSearchEntries(pages, sections))),
  };
  const site = { assets, sections, version: JSON.parse(read('package.json')).version };
  for (const page of [...pages, renderMarkdownPage('docs/404.md', MISSING_PAGE, shipped)])
    files.set(getManualPath(page.source), renderManualPage(page, site));
  return { files, script };
}

function listSearchEntries(pages, sections) {
  return pages
    .filter(({ source }) => source !== FRONT_PAGE)
    .flatMap(({ source, title: page, passages }) => {
      const tier = getSearchTier(sections, source);
      return passages.map(({ level, id, title, text }) => ({
        url: getManualUrl(source) + (level === 1 ? '' : `#${id}`),
        page,
        title,
        text: text.replace(/\s+/g, ' ').trim(),
        tier,
      }));
    });
}

async function bundleScript(root) {
  const bundle = await rolldown({ cwd: root, input: 'bin/build/manual/browser/manual.js', platform: 'browser' });
  const { output } = await bundle.generate({ format: 'esm', minify: true });
  await bundle.close();
  return output[0];
}
