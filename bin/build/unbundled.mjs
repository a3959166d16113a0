// Adds to the bill of materials what the build does not put into dist/: the packages that npm installs, and the
// downloads. The Debian package contains both.
import { relative } from 'node:path';
import { GEO_ASSET, getGeoIpDatabaseFolder } from '../../dist/bin/coordinator-commands/geo-asset.js';
import { getWebClientFolder, WEB_CLIENT_PACKAGE } from '../../dist/node/remote/assets/client-asset.js';
import {
  folderOfVisualization,
  getVisualizationsCacheFolder,
  VISUALIZATION_ASSETS,
} from '../../dist/node/remote/assets/visualization-assets.js';
import { packageRoot } from '../../dist/protocol/runtime/package.js';
import { LOCKED_PACKAGES, updateSbom } from './sbom.mjs';

/** The web client has no such list. These libraries state their versions in its dist/*.LICENSE.txt. */
const WEB_CLIENT_LIBRARIES = [
  ['@ag-grid-community/core', '30.2.1', 'MIT'],
  ['bootstrap', '4.6.2', 'MIT'],
  ['dompurify', '3.1.6', 'Apache-2.0 OR MPL-2.0'],
  ['dompurify', '3.1.7', 'Apache-2.0 OR MPL-2.0'],
  ['jquery', '2.2.4', 'MIT'],
  ['jquery-migrate', '1.4.1', 'MIT'],
  ['jquery-mousewheel', '3.1.13', 'MIT'],
  ['jquery-ui', '1.9.1', 'MIT'],
  ['lucide-vue', '0.344.0', 'ISC'],
  ['monaco-editor', '0.52.2', 'MIT'],
  ['pinia', '2.1.7', 'MIT'],
  ['popper.js', '1.16.1', 'MIT'],
  ['sortablejs', '1.10.2', 'MIT'],
  ['vue', '2.7.16', 'MIT'],
  ['vue-class-component', '7.2.6', 'MIT'],
  ['vue-router', '3.6.5', 'MIT'],
  ['vue-virtual-scroll-list', '2.3.4', 'MIT'],
];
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
  const client = { ...WEB_CLIENT_PACKAGE, license: 'MIT AND AFL-3.0', location };
  return [
    client,
    ...WEB_CLIENT_LIBRARIES.map(([name, version, license]) => ({ name, version, license, location, partOf: client })),
    ...VISUALIZATION_ASSETS.map((pin) => ({
      ...pin,
      license: WITHOUT_LICENSE.includes(pin.id) ? undefined : 'MIT',
      location: toLocation(folderOfVisualization(getVisualizationsCacheFolder(), pin)),
    })),
    { ...GEO_ASSET, type: 'data', license: 'CC-BY-4.0', location: toLocation(getGeoIpDatabaseFolder()) },
  ];
}

updateSbom({ added: [...listInstalled(), ...listDownloads()] });
