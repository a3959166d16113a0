/**
 * Downloads the Galaxy web client, its visualisations and the geolocation database at install time. Exits with 0,
 * because the programs retry a failed download.
 * --client-only: skips the other downloads
 * --required: fails without the web client, which every package must contain
 */

import { parseArgs } from 'node:util';
import { fetchWebClient, getWebClientFolder } from '../../node/remote/assets/client-asset.js';
import { fetchVisualizations, getVisualizationsCacheFolder } from '../../node/remote/assets/visualization-assets.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { createProgressBar } from '../cli/progress.js';
import { downloadGeoIpDatabase, getGeoIpDatabaseFolder } from '../coordinator-commands/geo-asset.js';

const STEP_LABELS = {
  fetch: 'downloading the Galaxy web client with pip (10 MB)',
  check: 'verifying the checksum',
  unpack: 'unpacking the Galaxy web client',
} as const;

const { values: flags } = parseArgs({ options: { 'client-only': { type: 'boolean' }, required: { type: 'boolean' } } });
const bar = createProgressBar('Galaxy web client');
try {
  const result = await fetchWebClient({
    folder: getWebClientFolder(),
    onProgress: ({ step, bytes, bytesTotal }) => bar.update(bytes, bytesTotal, STEP_LABELS[step]),
  });
  bar.end();
  process.stderr.write(
    `Galaxy web client ${result.version}: ${result.fetched ? 'downloaded' : 'already installed'}.\n`,
  );
} catch (error) {
  bar.end();
  const consequence = flags.required
    ? 'A package must contain the web client, so none was made. To use a copy of the wheel, name its folder in PIP_FIND_LINKS.'
    : 'The API works without the web client, and `start` retries the download.';
  process.stderr.write(`${describeError(error)}\n${consequence}\n`);
  if (flags.required) process.exitCode = 1;
}
if (!flags['client-only']) await fetchOtherAssets();

async function fetchOtherAssets(): Promise<void> {
  try {
    const { fetched } = await fetchVisualizations({ folder: getVisualizationsCacheFolder() });
    process.stderr.write(`Galaxy visualisations: ${fetched > 0 ? `${fetched} downloaded` : 'already installed'}.\n`);
  } catch (error) {
    process.stderr.write(`${describeError(error)}\n`);
  }
  try {
    await downloadGeoIpDatabase(getGeoIpDatabaseFolder(), { deadlineMs: 60_000 });
    process.stderr.write('The location database is installed (IP Geolocation by DB-IP, https://db-ip.com).\n');
  } catch (error) {
    process.stderr.write(`${describeError(error)}\n`);
  }
}
