// `node bin/build/client-licenses.mjs FOLDER` rewrites the licence list of the web client's libraries, which its wheel
// lacks. FOLDER is client/ in Galaxy's sources of the pinned release, after `pnpm install --ignore-scripts`.
// The list has every package that the sources import, and all that those depend on. The bundle omits some of them.
import { existsSync, globSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { WEB_CLIENT_PACKAGE } from '../../dist/node/remote/assets/client-asset.js';
import { formatLicenses, readManifest, WEB_CLIENT_LICENSES } from './packages.mjs';

const IMPORTED = /(?:\bfrom|\bimport|\brequire)\s*\(?["']~?((?:@[\w.-]+\/)?\w[\w.-]*)[^"']*["']/g;
const TEST_CODE = /\.test\.|\.d\.ts$|test-?(utils|data|helpers)|mock/i;
/** Some packages depend on their own build and test tools, which do not reach the browser. */
const TOOLS = /^(@types\/|@nuxt\/|@vue\/compiler-sfc$|(openapi-)?typescript$|vitest$|karma)/;
/** The API's client is a part of Galaxy. */
const isOmitted = (name) => TOOLS.test(name) || name.startsWith('@galaxyproject/');

const client = resolve(process.argv[2]);
const packages = new Map();

function findPackage(name, from) {
  const folder = join(from, 'node_modules', name);
  if (existsSync(join(folder, 'package.json'))) return realpathSync(folder);
  return from === client || from === dirname(from) ? undefined : findPackage(name, dirname(from));
}

function addPackage(name, from) {
  const folder = isOmitted(name) ? undefined : findPackage(name, from);
  if (folder === undefined) return;
  const manifest = readManifest(folder);
  const id = `${manifest.name} ${manifest.version}`;
  if (packages.has(id)) return;
  packages.set(id, folder);
  const { dependencies, peerDependencies, peerDependenciesMeta = {} } = manifest;
  for (const needed of Object.keys({ ...dependencies, ...peerDependencies })) {
    if (!peerDependenciesMeta[needed]?.optional) addPackage(needed, folder);
  }
}

for (const file of globSync('src/**/*.{js,ts,vue,scss}', { cwd: client }).filter((path) => !TEST_CODE.test(path))) {
  for (const [, name] of readFileSync(join(client, file), 'utf8').matchAll(IMPORTED)) addPackage(name, client);
}
const title = `The libraries of ${WEB_CLIENT_PACKAGE.name} ${WEB_CLIENT_PACKAGE.version}. See NOTICE, section 1.`;
const folders = [...packages.keys()].sort().map((id) => packages.get(id));
writeFileSync(WEB_CLIENT_LICENSES, `${formatLicenses(folders, title).replaceAll('\r', '')}\n`);
