// Adds to the bill of materials what the build does not put into dist/: the packages that npm installs, and the
// downloads. Every package contains the web client, and the Debian package all of them.
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { GEO_ASSET, getGeoIpDatabaseFolder } from '../../dist/bin/coordinator-commands/geo-asset.js';
import { getWebClientFolder, WEB_CLIENT_PACKAGE } from '../../dist/node/remote/assets/client-asset.js';
import {
  folderOfVisualization,
  getVisualizationsCacheFolder,
  VISUALIZATION_ASSETS,
} from '../../dist/node/remote/assets/visualization-assets.js';
import { packageRoot } from '../../dist/protocol/runtime/package.js';
import { parseLicenses, WEB_CLIENT_LICENSES } from './packages.mjs';
import { LOCKED_PACKAGES, updateSbom } from './sbom.mjs';

/** Monaco has its own copy of DOMPurify, which no manifest names. */
const VENDORED_IN_WEB_CLIENT = [{ name: 'dompurify', version: '3.1.7', license: 'Apache-2.0 OR MPL-2.0' }];
/** The client's libraries that state their licence outside their manifest. */
const LICENSES_STATED_ELSEWHERE = {
  'combine-errors': 'MIT',
  pikaday: 'MIT OR BSD-3-Clause',
  'schema-to-ts': 'MIT',
  'vue2-teleport': 'CC0-1.0',
};
/** The visualisations whose manifests declare no licence. Those of the others declare MIT. */
const WITHOUT_LICENSE = ['molstar', 'openseadragon', 'tabulator', 'vitessce'];

const toLocation = (folder) => relative(packageRoot(), folder);

function listInstalled() {
  const installed = [...LOCKED_PACKAGES.values()].filter(({ location, dev }) => location !== '' && !dev);
  // The lock file omits the licence of some builds for other platforms. They have that of their module.
  const findModule = (name) => installed.find(({ optionalDependencies = {} }) => name in optionalDependencies);
  return installed.map((one) => ({ ...one, license: one.license ?? findModule(one.name)?.license }));
}

function listDownloads() {
  const location = toLocation(getWebClientFolder());
  const client = { ...WEB_CLIENT_PACKAGE, purlType: 'pypi', license: 'MIT AND CC-BY-2.5 AND CC-BY-3.0', location };
  const libraries = [...parseLicenses(readFileSync(WEB_CLIENT_LICENSES, 'utf8')), ...VENDORED_IN_WEB_CLIENT];
  return [
    client,
    ...libraries.map((library) => ({
      ...library,
      license: LICENSES_STATED_ELSEWHERE[library.name] ?? library.license,
      location,
      partOf: client,
    })),
    ...VISUALIZATION_ASSETS.map((pin) => ({
      ...pin,
      license: WITHOUT_LICENSE.includes(pin.id) ? undefined : 'MIT',
      location: toLocation(folderOfVisualization(getVisualizationsCacheFolder(), pin)),
    })),
    { ...GEO_ASSET, type: 'data', license: 'CC-BY-4.0', location: toLocation(getGeoIpDatabaseFolder()) },
  ];
}

updateSbom({ added: [...listInstalled(), ...listDownloads()] });
