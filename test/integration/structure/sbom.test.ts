/** The built package says what it contains. test/package checks the same of the packed one. */
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { getWebClientFolder, WEB_CLIENT_PACKAGE } from '../../../node/remote/assets/client-asset.js';
import { packageRoot, packageVersion } from '../../../protocol/runtime/package.js';
import { readProjectFile } from '../../fixtures/docs/markdown.js';
import {
  findSchemaViolations,
  findUndeclaredContents,
  listDeclaredPackages,
  readSbom,
} from '../../support/install/sbom.js';
import { scratchFolder } from '../../support/processes.js';

const sbom = readSbom(packageRoot());
const readSbomText = (folder: string) => readFileSync(join(folder, 'dist/sbom.cdx.json'), 'utf8');
const listDependencies = (purl: string) => sbom.dependencies.find(({ ref }) => ref === purl)?.dependsOn ?? [];
const clientPurl = `pkg:pypi/galaxy-web-client@${WEB_CLIENT_PACKAGE.version}`;

function copySbom(): string {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  cpSync(join(packageRoot(), 'dist/sbom.cdx.json'), join(scratch.path, 'dist/sbom.cdx.json'));
  return scratch.path;
}

it('is valid CycloneDX, and the check rejects an unknown licence', () => {
  expect(findSchemaViolations(sbom)).toEqual([]);
  const component = { ...sbom.components[0], licenses: [{ license: { id: 'Unheard-Of' } }] };
  expect(findSchemaViolations({ ...sbom, components: [component] })).not.toEqual([]);
});

it('gives each component a version, a package URL and a licence, and relates it to the product', () => {
  expect(sbom.metadata.component.purl).toBe(`pkg:npm/distributed-galaxy@${packageVersion()}`);
  for (const { group, name, version, purl, licenses } of sbom.components) {
    const type = name === WEB_CLIENT_PACKAGE.name ? 'pypi' : 'npm';
    expect(purl).toBe(`pkg:${type}/${group ? `%40${group.slice(1)}/` : ''}${name}@${version}`);
    expect(version).toMatch(/^\d+\.\d+\.\d+/);
    expect(licenses).toHaveLength(1);
  }
  const unlicensed = sbom.components.filter(({ licenses }) => licenses[0]?.license?.name === 'Not declared');
  expect(unlicensed.map(({ name }) => name)).toEqual(['molstar', 'openseadragon', 'tabulator', 'vitessce']);
  const reached = new Set(listDependencies(sbom.metadata.component.purl));
  for (const purl of reached) for (const needed of listDependencies(purl)) reached.add(needed);
  expect([...reached].sort()).toEqual(sbom.components.map(({ purl }) => purl));
});

it('names every library in the bundles, every copied script and every installed package', () => {
  expect(findUndeclaredContents(packageRoot())).toEqual([]);
});

it('the comparison misses no component that is omitted, apart from the downloads', () => {
  const undeclared = findUndeclaredContents(packageRoot(), { ...sbom, components: [] });
  const bundled = listDeclaredPackages(sbom).filter((line) => / in dist\/(?!plotly)/.test(line));
  expect(undeclared).toEqual(expect.arrayContaining(bundled));
  for (const name of ['libp2p', 'fastify', 'openid-client', 'sanitize-html', 'd3-geo', 'classic-level'])
    expect(undeclared).toContainEqual(expect.stringMatching(`^${name} \\d`));
  expect(undeclared).toContainEqual(expect.stringMatching('^dist/plotly/plotly-basic.min.js is neither'));
});

it("names the web client's libraries of SECURITY.md, in the versions that the client has", () => {
  const libraries = listDependencies(clientPurl);
  const [, table = ''] = /^\| Library \| Version .*\n.*\n((?:\|.*\n)+)/m.exec(readProjectFile('SECURITY.md')) ?? [];
  const warnedOf = Array.from(table.matchAll(/^\| (.+?) \| (.+?) \|/gm)).flatMap(([, name = '', versions = '']) =>
    versions.split(', ').map((version) => `pkg:npm/${name.toLowerCase().replace(' ', '-')}@${version}`),
  );
  expect(warnedOf).toContain('pkg:npm/jquery@2.2.4');
  expect(libraries).toEqual(expect.arrayContaining(warnedOf));

  const folder = join(getWebClientFolder(), 'dist');
  const code = readdirSync(folder)
    .filter((name) => /\.(js|css)$/.test(name))
    .map((name) => readFileSync(join(folder, name), 'utf8'))
    .join('');
  // The bundler has removed most versions, but these libraries report theirs at run time.
  const checked = libraries.filter((purl) => /^pkg:npm\/(dompurify|jquery|katex|vega|vue|vue-router)@/.test(purl));
  expect(checked).toHaveLength(7);
  expect(checked.filter((purl) => !code.includes(purl.replace(/.*@/, '')))).toEqual([]);
});

it('has the notices of the pinned web client, and packs that client', () => {
  const { name, version } = WEB_CLIENT_PACKAGE;
  expect(readProjectFile('node/web/client-licenses.txt').split('\n')[0]).toContain(`${name} ${version}`);
  expect(readProjectFile('NOTICE')).toContain(`${name}, version ${version}`);
  expect(JSON.parse(readProjectFile('package.json')).files).toContain(`.cache/galaxy-client/${version}`);
});

it('has no address, time or path of the machine that built it', () => {
  const text = readSbomText(packageRoot());
  expect(text).not.toMatch(/:\/\/|timestamp|serialNumber|"location": "(\/|\.\.)/);
});

it('is the same again after a bundle was added and removed, as packing does', async () => {
  const { updateSbom } = await import(pathToFileURL(join(packageRoot(), 'bin/build/sbom.mjs')).href);
  const folder = copySbom();
  const added = [{ name: 'added', version: '1.0.0', license: 'MIT', location: 'dist/more' }];
  updateSbom({ added, folder });
  expect(listDeclaredPackages(readSbom(folder))).toContain('added 1.0.0 in dist/more');
  updateSbom({ keeps: (location: string) => location !== 'dist/more', folder });
  expect(readSbomText(folder)).toBe(readSbomText(packageRoot()));
});

it("the comparison finds a bundled library that the bundle's list of licences omits too", () => {
  const folder = copySbom();
  const program = 'dist/bundled/program';
  const [host = ''] = readdirSync(join(packageRoot(), program)).filter((name) => name.startsWith('libp2p-host-'));
  cpSync(join(packageRoot(), program, host), join(folder, program, host));
  writeFileSync(join(folder, program, 'LICENSES.txt'), '');
  const components = sbom.components.filter(({ name }) => name !== 'libp2p');
  expect(findUndeclaredContents(folder, { ...sbom, components })).toEqual([expect.stringMatching(/^libp2p \d/)]);
});

it('the comparison reports a script of unknown origin', () => {
  const folder = copySbom();
  cpSync(join(packageRoot(), 'dist/plotly'), join(folder, 'dist/plotly'), { recursive: true });
  writeFileSync(join(folder, 'dist/plotly/other.js'), '');
  expect(findUndeclaredContents(folder)).toEqual([expect.stringMatching('^dist/plotly/other.js is neither')]);
});
