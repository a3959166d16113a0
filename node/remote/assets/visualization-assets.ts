/**
 * Downloads Galaxy's visualisation packages, each with a script, a stylesheet and an XML file that lists its datatypes.
 * They are pinned, verified and unpacked like the web client. A package that the registry lacks does not block the
 * others. Their dependencies are already bundled.
 */
import { join } from 'node:path';
import { defineErrors, isDomainError } from '../../../protocol/runtime/errors.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { downloadNpmPackageArchives } from './npm-pack.js';
import {
  checkIntegrity,
  findPackageProblem,
  installPackageArchive,
  type PinnedPackage,
  withDownloadDeadline,
  withTemporarySiblingFolder,
} from './pinned-package.js';

export const visualizationDownloadErrors = defineErrors('visualizations', {
  'no-npm': {
    kind: 'unavailable',
    say: 'The visualisations cannot be fetched: npm could not be run ({reason}).',
    mend: 'Install npm. Other features are unaffected, and `start` retries the download.',
  },
  'not-fetched': {
    kind: 'unavailable',
    say: 'The visualisations could not be fetched: {reason}.',
    mend: '{remedy} Other features are unaffected, and `start` retries the download.',
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The visualisations were not fetched within {seconds} s.',
    mend: 'Check the connection to the npm registry. Other features are unaffected, and `start` retries the download.',
  },
  'wrong-hash': {
    kind: 'untrusted',
    say: 'The downloaded package does not match the expected checksum of {name} {version} (found: {found}).',
    mend: 'The download was discarded. Check which registry npm uses: a mirror or proxy may be modifying packages.',
  },
  incomplete: {
    kind: 'corrupt',
    say: 'The folder {folder} does not contain a complete visualisation: {reason}.',
    mend: 'Remove the folder; it is fetched again at the next start.',
  },
  unwritable: {
    kind: 'unavailable',
    say: 'The visualisations could not be stored in {folder}: {reason}.',
    mend: 'Check the folder’s permissions and the space on its disk.',
  },
});

export interface PinnedVisualizationPackage extends PinnedPackage {
  /** The visualisation's name in Galaxy, which is also the name of its XML file. */
  id: string;
}

const PINS = [
  ['igv', '0.0.25', 'QnI2HUgJoCcekWRDpYoDheSOGAO4FXBYtWDwUhzdT436qzmkDHFf4TEKo1aTNzNsMHn4gobAsi5McJKJ2GnehQ=='],
  ['tabulator', '0.0.9', 'ac698aP64iDx5ZxTp3wy5wE79D9HA7zBmK1jmqWdkxf2vW8VY6BcDsDzAWGW7LcP3RGyHgXKnvaTCKUv3psxNg=='],
  ['plotly', '0.0.30', 'WPOE5L1/HDmSLEPgexze2GXneISA7FK/xOozPb67MziueWrjFzCaT61B9/uyghQZ/6mtHse/mLD9EK4KlslrTA=='],
  ['plotly_box', '0.0.0', 'PriVlGT2WXDrzMSyBXsMafW62KOXMZ/etQypjwob/e8LKZb+SF/ByfziFgtyUS+OGwtWv6W/l9muu8HvcOU6cA=='],
  [
    'plotly_heatmap',
    '0.0.1',
    'azip+9yt0OEAE2DmRQUA+sF6pO9RAKJdMIBpkaGMsrIFc8SDhPrzOypGq375WmfmLAk3o30rWCKr02DX5UHR1A==',
  ],
  [
    'plotly_histogram',
    '0.0.0',
    'q8NfpGP6h39jRIgacNYhspHy84PQGgXzEEIJg0DyrthFg8B3yh54mHCk4MQ9LRZCtzdW/k1iXwZGjCb1pM1PFQ==',
  ],
  ['plotly_pie', '0.0.3', '6XYL4P+zReRJO3heAppbQm5dd97ercjxMVyDEEafla4IEdt+mj9qJEQfb0tCa9WzGlOpfUXJ0U4VUGJMkJOaPQ=='],
  [
    'plotly_surface',
    '0.0.1',
    'GHgg1hL6+GShQzTbXLyqeyy11UiEktfR2WYIaLgXjMMVwN5sCVlL9gpZ7Unx3c/Y8W6Yf5kIAK42asoMki8eDA==',
  ],
  ['phylocanvas', '0.0.11', 'T3QOLbMjUyiJQWqX0/gd7nn5qJvrsQK1hlqO+zbOvcc4Q4UK3wn6nmSkiIQ/Db0CmnYa7LK8ZBk6ScihGiAcWA=='],
  ['molstar', '0.0.4', 'tzbT5J+7N+fj59alxb3qp1t7fMaQ+cI2340CCBi/46i/wZzycw52i+imgegfan5LUL8y/TIYzM1Mb+VGg63/VQ=='],
  ['ngl', '0.0.30', 'uuye55Q7hvgK20gL7wAVve6P8vLEGCxejsFIBf3zWTf+dsZGMB7a8nxI6mXtdmnP91S57A2C1bii69h5B0fmnA=='],
  [
    'openseadragon',
    '0.0.2',
    'ufuRaWCfEVRc6i9rbQeCDJ0Z+teIy4WrTRvzv7sJBqyRqd681S6ihTSJoDR1tCnh5+P0HxHNaUjYYkf7gOqW8w==',
  ],
  ['cytoscape', '0.0.8', 'enQuZhIP6LnUKLnzifXihIio1jUzoWKvCgN6IWZnb4gFR3hO4NChXPSN4WO1h8xeSFPO2cBbFAURI7oJ1Stk+w=='],
  ['heatmap', '0.0.16', 'H9K0u4mRkHvfDHeMDFrVU9j2mz49I3s8h+CLNUIp4ChIwCN7A7603W3FVSVLMe2Txy6CQEEcSo4w8SKg5/oi7g=='],
  ['venn', '0.0.8', 'l32hbvfIpKL6es5WRDZXLxMnHzv3JP+CRLvDm2LLCcAmA8M7nmiVd/rMDNkUDTu/YLXNRbUNupbYaArVos5vcg=='],
  ['vitessce', '0.0.5', 'qs3LCMrQSYPLXt0V/4LRMkBfazzdIst3XSVLfQnjtUXODuQeN9W+J3dRs1ZHFx8JzYpxSJGbjhzo2tN0K2IGsA=='],
] as const;

export const VISUALIZATION_ASSETS: readonly PinnedVisualizationPackage[] = PINS.map(([id, version, hash]) => ({
  id,
  name: `@galaxyproject/${id}`,
  version,
  integrity: `sha512-${hash}`,
}));

export interface FetchVisualizationsOptions {
  /** The parent folder, in which each visualisation gets a subfolder. */
  folder: string;
  signal?: AbortSignal;
  /** Time limit for the download, excluding unpacking. */
  deadlineMs?: number;
  /** Overrides the pinned packages in tests. `pack` likewise replaces npm. */
  pins?: readonly PinnedVisualizationPackage[];
  pack?: (pins: readonly PinnedVisualizationPackage[], folder: string, signal: AbortSignal) => Promise<string[]>;
}

const DEADLINE_MS = 60_000;
/** npm's codes for a package or version that a registry does not have. */
const ABSENT_CODES: ReadonlySet<unknown> = new Set(['E404', 'ETARGET']);

/** Returns the folder in which this installation caches visualisations. */
export function getVisualizationsCacheFolder(): string {
  return join(packageRoot(), '.cache', 'visualizations');
}

export function folderOfVisualization(folder: string, { id, version }: PinnedVisualizationPackage): string {
  return join(folder, `${id}-${version}`);
}

export async function isVisualizationDownloaded(folder: string, pin: PinnedVisualizationPackage): Promise<boolean> {
  return (await findPackageProblem(folderOfVisualization(folder, pin), shapeOf(pin), pin)) === undefined;
}

/**
 * Downloads the missing visualisations. Safe to call from several processes concurrently. Those installed before an
 * error remain.
 * @throws `visualizations/…`, `tar/unsafe`
 */
export async function fetchVisualizations(options: FetchVisualizationsOptions): Promise<{ fetched: number }> {
  const wanted: PinnedVisualizationPackage[] = [];
  for (const pin of options.pins ?? VISUALIZATION_ASSETS) {
    if (!(await isVisualizationDownloaded(options.folder, pin))) wanted.push(pin);
  }
  if (wanted.length === 0) return { fetched: 0 };
  try {
    await fetchTogether(wanted, options);
  } catch (error) {
    if (wanted.length === 1 || !isDomainError(error) || !ABSENT_CODES.has(error.data.code)) throw error;
    return fetchOneByOne(wanted, options);
  }
  return { fetched: wanted.length };
}

/** Downloads the packages individually, skipping those that the registry does not have. */
async function fetchOneByOne(
  wanted: readonly PinnedVisualizationPackage[],
  options: FetchVisualizationsOptions,
): Promise<{ fetched: number }> {
  let fetched = 0;
  let absent: unknown;
  for (const pin of wanted) {
    try {
      await fetchTogether([pin], options);
      fetched += 1;
    } catch (error) {
      if (!isDomainError(error) || !ABSENT_CODES.has(error.data.code)) throw error;
      absent = error;
    }
  }
  if (fetched === 0) throw absent;
  return { fetched };
}

async function fetchTogether(
  pins: readonly PinnedVisualizationPackage[],
  options: FetchVisualizationsOptions,
): Promise<void> {
  const { folder, signal, deadlineMs = DEADLINE_MS, pack = packWithNpm } = options;
  await withTemporarySiblingFolder(join(folder, 'new'), visualizationDownloadErrors, async (work) => {
    const archives = await withDownloadDeadline(deadlineMs, signal, visualizationDownloadErrors, (deadline) =>
      pack(pins, work, deadline),
    );
    for (const [index, pin] of pins.entries()) {
      const archive = archives[index] ?? '';
      await checkIntegrity(archive, pin, visualizationDownloadErrors);
      await installPackageArchive(archive, folderOfVisualization(folder, pin), work, pin, shapeOf(pin), { signal });
    }
  });
}

function packWithNpm(
  pins: readonly PinnedVisualizationPackage[],
  folder: string,
  signal: AbortSignal,
): Promise<string[]> {
  return downloadNpmPackageArchives(pins, folder, signal, visualizationDownloadErrors);
}

function shapeOf({ id }: PinnedVisualizationPackage) {
  return { kept: 'static', needed: [`${id}.xml`], errors: visualizationDownloadErrors };
}
