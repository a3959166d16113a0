/** Fetches the Galaxy web client, its visualisations and the location database at installation. Always exits 0: the programs try again. */

import { clientFolder, fetchClient } from '../../node/remote/assets/client-asset.js';
import { fetchVisualizations, visualizationsFolder } from '../../node/remote/assets/visualization-assets.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { progressBar } from '../cli/progress.js';
import { fetchGeoDatabase, geoFolder } from '../coordinator-commands/geo-asset.js';

const WORDS = {
  fetch: 'asking npm for the Galaxy web client (13 MB)',
  check: 'checking its hash',
  unpack: 'unpacking the Galaxy web client',
} as const;

const bar = progressBar('Galaxy web client');
try {
  const result = await fetchClient({
    folder: clientFolder(),
    onProgress: ({ step, bytes, bytesTotal }) => bar.update(bytes, bytesTotal, WORDS[step]),
  });
  bar.end();
  process.stderr.write(`Galaxy web client ${result.version}: ${result.fetched ? 'fetched' : 'already here'}.\n`);
} catch (error) {
  bar.end();
  process.stderr.write(`The Galaxy web client could not be fetched now: ${describeError(error)}\n`);
}
try {
  const { fetched } = await fetchVisualizations({ folder: visualizationsFolder() });
  process.stderr.write(`Galaxy visualisations: ${fetched > 0 ? `${fetched} fetched` : 'already here'}.\n`);
} catch (error) {
  process.stderr.write(`${describeError(error)}\n`);
}
try {
  await fetchGeoDatabase(geoFolder(), { deadlineMs: 60_000 });
  process.stderr.write('The location database is here (IP Geolocation by DB-IP, https://db-ip.com).\n');
} catch (error) {
  process.stderr.write(`${describeError(error)}\n`);
}
