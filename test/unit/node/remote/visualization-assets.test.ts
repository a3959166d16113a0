/** Tests fetching visualisation packages: each is installed independently, and only complete ones are offered. */
import { createHash } from 'node:crypto';
import { mkdtemp, readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { VisualizationPlugins } from '../../../../node/data/visualizations/visualizations.js';
import {
  fetchVisualizations,
  type PinnedVisualizationPackage,
  visualizationDownloadErrors,
} from '../../../../node/remote/assets/visualization-assets.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { buildTarArchive } from '../../../support/tar.js';

const xml = (title: string, script = 'index.js') =>
  `<visualization name="${title}"><data_sources><data_source><model_class>HistoryDatasetAssociation</model_class>
  </data_source></data_sources><entry_point src="${script}"/></visualization>`;

function pinned(id: string, text: string) {
  const bytes = gzipSync(
    buildTarArchive([
      { path: `package/static/${id}.xml`, text },
      { path: 'package/static/index.js', text: 'draw()' },
      { path: 'package/other.js', text: 'not kept' },
    ]),
  );
  const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
  const pin: PinnedVisualizationPackage = { id, name: `@x/${id}`, version: '1.0.0', integrity };
  return { pin, bytes };
}

const lines = pinned('lines', xml('Lines'));
const bars = pinned('bars', xml('Bars', '../../lines/static/index.js'));
const all = [lines, bars];
const pins = all.map(({ pin }) => pin);

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-visual-'));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

/** Fakes a registry that has only the given packages. `requests` records the ids requested by each npm run. */
function registry(available: readonly string[]) {
  const requests: string[][] = [];
  const pack = async (wanted: readonly PinnedVisualizationPackage[], work: string) => {
    requests.push(wanted.map(({ id }) => id));
    if (wanted.some(({ id }) => !available.includes(id))) {
      throw visualizationDownloadErrors('not-fetched', { reason: 'Not Found', code: 'E404' });
    }
    return Promise.all(
      wanted.map(async ({ id }) => {
        const file = join(work, `${id}.tgz`);
        await writeFile(file, all.find(({ pin }) => pin.id === id)?.bytes ?? '');
        return file;
      }),
    );
  };
  return { requests, pack };
}

async function offered(): Promise<string[]> {
  const fetch = () => Promise.reject(visualizationDownloadErrors('not-fetched', { reason: 'no network' }));
  const parts = new VisualizationPlugins(
    { clock: new ManualClock(), log: silentLogger, fetch },
    { folders: [folder], pins },
  );
  await parts.start();
  await parts.stop();
  return parts.list().map(({ title }) => title);
}

it('fetches all packages in one run, stores only their static files, and does not fetch them again', async () => {
  const { pack, requests } = registry(['lines', 'bars']);
  expect(await fetchVisualizations({ folder, pins, pack })).toEqual({ fetched: 2 });
  expect(await fetchVisualizations({ folder, pins, pack })).toEqual({ fetched: 0 });
  expect(requests).toEqual([['lines', 'bars']]);
  expect((await readdir(folder)).sort()).toEqual(['bars-1.0.0', 'lines-1.0.0']);
  expect((await readdir(join(folder, 'lines-1.0.0', 'static'))).sort()).toEqual(['index.js', 'lines.xml']);
  expect(await offered()).toEqual(['Bars', 'Lines']);
});

it('installs the available packages, and does not offer one that uses the script of a missing package', async () => {
  expect(await fetchVisualizations({ folder, pins, pack: registry(['bars']).pack })).toEqual({ fetched: 1 });
  expect(await offered()).toEqual([]);
  expect(await fetchVisualizations({ folder, pins, pack: registry(['lines']).pack })).toEqual({ fetched: 1 });
  expect(await offered()).toEqual(['Bars', 'Lines']);
});

it('does not offer a truncated package, and does not store one with the wrong hash', async () => {
  await fetchVisualizations({ folder, pins, pack: registry(['lines', 'bars']).pack });
  await truncate(join(folder, 'bars-1.0.0', 'static', 'index.js'), 1);
  expect(await offered()).toEqual(['Lines']);
  const changed = { ...lines.pin, version: '2.0.0', integrity: 'sha512-AAAA' };
  await expect(fetchVisualizations({ folder, pins: [changed], pack: registry(['lines']).pack })).rejects.toMatchObject({
    code: 'visualizations/wrong-hash',
  });
  expect((await readdir(folder)).sort()).toEqual(['bars-1.0.0', 'lines-1.0.0']);
});
