/** Renders the manual as the build does, and checks its links, its navigation and its search. */
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { withManualPaths } from '../../../bin/cli/manual-paths.js';
import { printResult } from '../../../bin/cli/options.js';
import { describeReusedResult } from '../../../node/data/provenance/reused-result.js';
import { SUSPECT_NOTICE } from '../../../node/data/provenance/suspect-tag.js';
import { MANUAL_PATH } from '../../../protocol/runtime/http/manual.js';
import { listProjectFiles, ROOT, readProjectFile } from '../../fixtures/docs/markdown.js';
import { HANG_MS } from '../../support/deadlines.js';

const load = (file: string) => import(join(ROOT, 'bin/build/manual', file));
const { buildManualSite } = await load('site.mjs');
const { renderMarkdownPage } = await load('markdown.mjs');
const { buildNavigation, getSearchTier } = await load('navigation.mjs');
const { createManualSearch, getExcerptPieces } = await load('browser/search.js');

const ORIGIN = 'https://galaxy.example.org';
const BASE = `${ORIGIN}${MANUAL_PATH}/`;

it('installs the files that this version builds', () => {
  const { version } = JSON.parse(readProjectFile('package.json'));
  const named = readProjectFile('docs/start/install.md').matchAll(/distributed-galaxy[_-](\d+\.\d+\.\d+)/g);
  expect(Array.from(named, ([, found]) => found)).toEqual([version, version]);
});

interface Entry {
  url: string;
  title: string;
  tier: string;
}

describe('the rendered manual', () => {
  let files: Map<string, string | Buffer>;
  let pages: [path: string, html: string][];
  let entries: Entry[];
  const ids = new Map<string, string[]>();

  beforeAll(async () => {
    ({ files } = await buildManualSite(ROOT));
    pages = [...files].filter(([path]) => path.endsWith('.html')).map(([path, html]) => [path, String(html)]);
    entries = JSON.parse(String(files.get('assets/search.json')));
    for (const [path, html] of pages)
      ids.set(
        path,
        Array.from(html.matchAll(/<\w+ [^>]*?\bid="([^"]*)"/g), ([, id = '']) => id),
      );
  }, HANG_MS);

  function resolves(address: string, page = ''): boolean {
    const { origin, pathname, hash } = new URL(address, BASE + page);
    if (origin !== ORIGIN || address === '/') return true;
    const path = pathname.slice(MANUAL_PATH.length + 1) || 'README.html';
    if (!pathname.startsWith(MANUAL_PATH) || !files.has(path)) return false;
    return hash === '' || (ids.get(path)?.includes(decodeURIComponent(hash.slice(1))) ?? false);
  }

  it('has every document, and the pages at the root of a package', () => {
    const documents = listProjectFiles('docs', '.md').map((file) => file.replace(/^docs\/(.*)\.md$/, '$1.html'));
    const roots = ['README', 'CHANGELOG', 'SECURITY', 'CONTRIBUTING', 'NOTICE'].map((name) => `project/${name}.html`);
    expect([...documents, ...roots, 'nginx/node.conf'].filter((path) => !files.has(path))).toEqual([]);
  });

  it('has no link, picture or search result that leads nowhere', () => {
    const broken = pages.flatMap(([path, html]) =>
      Array.from(html.matchAll(/ (?:href|src)="([^"]*)"/g), ([, address = '']) => address)
        .filter((address) => !resolves(address, path))
        .map((address) => `${path} → ${address}`),
    );
    expect(broken).toEqual([]);
    expect(entries.map(({ url }) => url).filter((url) => !resolves(url))).toEqual([]);
  });

  it('has every page and heading that the programs link to', () => {
    const sources = ['bin', 'coordinator', 'node'].flatMap((folder) => listProjectFiles(folder, ''));
    const links = sources
      .filter((file) => /\.(ts|js|vue|html)$/.test(file))
      .flatMap((file) =>
        Array.from(readProjectFile(file).matchAll(/\/galaxy-node\/help\/[\w/.#-]*[\w/]/g), ([url]) => ({ file, url })),
      );
    expect(links.length).toBeGreaterThan(8);
    expect(links.filter(({ url }) => !resolves(url))).toEqual([]);
  });

  it('loads nothing from other servers, has no inline script, and uses no id twice', () => {
    const isWrong = ([path, html]: [string, string]) =>
      / src="\w+:|<script(?![^>]* src=)|<\w+ [^>]*\bon\w+="/.test(html) ||
      new Set(ids.get(path)).size !== ids.get(path)?.length;
    expect(pages.filter(isWrong).map(([path]) => path)).toEqual([]);
  });

  it('loses no placeholder, such as <name>, as an unknown element', () => {
    const known =
      /^(a|article|b|blockquote|br|code|details|div|em|h\d|hr|img|kbd|li|ol|p|pre|s|strong|su[bp]|summary|t(able|body|head|[dhr])|ul)$/;
    const unknown = pages.flatMap(([path, html]) =>
      Array.from(/<article>.*<\/article>/s.exec(html)?.[0].matchAll(/<(\w[\w-]*)/g) ?? [], ([, tag = '']) => tag)
        .filter((tag) => !known.test(tag))
        .map((tag) => `${path}: <${tag}>`),
    );
    expect(unknown).toEqual([]);
  });

  describe('is searched', () => {
    let search: (query: string) => Entry[];
    beforeAll(async () => {
      search = await createManualSearch(entries);
    }, HANG_MS);

    it.each([
      ['jobs.slots', 'reference/options.html#row-jobs-slots'],
      ['GALAXY_NODE_JOBS_SLOTS', 'reference/options.html#row-jobs-slots'],
      ['accounts/bad-link', 'reference/errors.html#row-accounts-bad-link'],
      ['This password reset link has already been used', 'reference/errors.html#row-accounts-bad-link'],
      ['galaxy-node backup verify', 'reference/cli.html#galaxy-node-backup-verify'],
      ['change password', 'users/guide.html#change-your-password'],
      ['forgot password', 'users/guide.html#if-you-forgot-your-password'],
      ['delete my account', 'users/sharing.html#delete-your-account'],
      ['quota', 'operate/groups.html#set-a-quota'],
      ['create a group', 'operate/groups.html#create-a-group'],
      ['data library', 'operate/groups.html#create-a-data-library'],
      ['How do I share a history?', 'users/sharing.html'],
    ])('for %s', (query, page) => {
      expect(search(query)[0]?.url).toContain(`${MANUAL_PATH}/${page}`);
    });
  });
});

describe('a page', () => {
  const shipped = new Set(['docs/a/one.md', 'docs/b/README.md', 'docs/b/map.svg', 'SECURITY.md']);
  const render = (text: string) => renderMarkdownPage('docs/a/one.md', `# One\n\n${text}`, shipped).html;

  it("has GitHub's anchors", () => {
    const html = render('## From 0.5.0 to `next`, & back?\n\n## Über uns\n\n## Über uns');
    expect(Array.from(html.matchAll(/<h2 id="(.*?)"/g), ([, id]) => id)).toEqual([
      'from-050-to-next--back',
      'über-uns',
      'über-uns-1',
    ]);
  });

  it.each([
    ['[x](../b)', '<a href="/galaxy-node/help/b/README.html">x</a>'],
    ['[x](../../SECURITY.md#report)', '<a href="/galaxy-node/help/project/SECURITY.html#report">x</a>'],
    ['![A map](../b/map.svg)', '<img src="/galaxy-node/help/b/map.svg" alt="A map">'],
    ['[x](https://example.org/a.md)', '<a href="https://example.org/a.md">x</a>'],
    ['[`node.ts`](../../node/node.ts)', '<p><code title="node/node.ts">node.ts</code></p>'],
    ['[The root](../../node/node.ts)', '<p>The root (<code title="node/node.ts">node/node.ts</code>)</p>'],
  ])('shows %s as %s', (text, html) => {
    expect(render(text)).toContain(html);
  });
});

describe('the short manual', () => {
  const front = ['a', 'b', 'c', 'd', 'e'].map((name) => `## Part ${name}\n\n- [page ${name}](${name}.md)`).join('\n\n');
  const shipped = new Set(['a', 'b', 'c', 'd', 'e'].map((name) => `docs/${name}.md`));
  const sections = buildNavigation(renderMarkdownPage('docs/README.md', `# Manual\n\n${front}`, shipped));

  it('is the first four sections of the front page', () => {
    expect(sections[0]).toMatchObject({ title: 'Part a', links: [{ label: 'Page a' }] });
    expect([...shipped].map((page) => getSearchTier(sections, page))).toEqual([...Array(4).fill('short'), 'other']);
  });

  it('comes first in the search, which tolerates other endings and a typing error', async () => {
    const entry = { page: 'Page', title: 'Title', text: 'A node keeps shared histories.' };
    const search = await createManualSearch(['background', 'other', 'short'].map((tier) => ({ ...entry, tier })));
    for (const query of ['sharing a history', 'hystory'])
      expect(search(query).map(({ tier }: Entry) => tier)).toEqual(['short', 'other', 'background']);
    expect(getExcerptPieces(search('share')[0])).toEqual(['A node keeps ', 'shared', ' histories.']);
  });
});

describe('a message that cites a page', () => {
  it('names the installed file at a terminal, and leaves other paths alone', () => {
    expect(withManualPaths('Request less (docs/tools/routing.md).')).toBe(
      `Request less (${ROOT}/docs/tools/routing.md).`,
    );
    const others = 'Cannot read docs/README.md, docs/api/mine.md or old/docs/tools/routing.md.';
    expect(withManualPaths(others)).toBe(others);
  });

  it("keeps the short path in a command's JSON", () => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    onTestFinished(() => write.mockRestore());
    const remedy = 'See docs/tools/routing.md.';
    for (const json of [false, true]) printResult({ json }, { remedy }, () => [remedy]);
    expect(write.mock.calls).toEqual([[`See ${ROOT}/docs/tools/routing.md.\n`], [`{"remedy":"${remedy}"}\n`]]);
  });

  /** Returns the address that manual-links.js adds to a text that appears in a page. */
  function findAddedLink(data: string): string | undefined {
    const links: { href?: string }[] = [];
    const node = { nodeType: 3, isConnected: true, data, parentElement: { closest: () => null }, after: () => {} };
    const window = {};
    const createElement = () => links[links.push({ style: {}, append: () => {} } as object) - 1];
    class MutationObserver {
      constructor(private readonly onChanges: (changes: object[]) => void) {}
      observe = () => this.onChanges([{ type: 'characterData', target: node }]);
    }
    const globals = { window, top: window, Node: { TEXT_NODE: 3 }, document: { createElement }, MutationObserver };
    runInNewContext(readProjectFile('node/web/static/manual-links.js'), globals);
    return links[0]?.href?.slice(MANUAL_PATH.length + 1);
  }

  const origin = { institution: 'Uppsala', endedAt: 0 } as Parameters<typeof describeReusedResult>[0];
  it.each([
    ['Request less (docs/tools/routing.md).', 'tools/routing.html'],
    [describeReusedResult(origin, 'Class'), 'users/reuse.html'],
    [SUSPECT_NOTICE, 'users/volunteers.html#if-a-result-may-be-wrong'],
    ['See docs/upgrade/0.6.0.md#nodes.', 'upgrade/0.6.0.html#nodes'],
    ['\n  docs/users/name-of-a-dataset.md', undefined],
    ['A tool says: see docs/usage/options.md', undefined],
    ['A name with docs/users/../../../datasets/page.md', undefined],
  ])('gets a link in a browser: %s', (text, page) => {
    expect(findAddedLink(text)).toBe(page);
  });
});
