// Bundles Vega into dist/vega, for the sandboxed frame in which users' charts are drawn. Vega and Vega-Lite must have the
// major versions of Galaxy's web client, for which the charts are written.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { collectLicenses, recordBundle } from './packages.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));
const folder = join(root, 'dist/vega');

const bundle = await rolldown({ cwd: root, input: 'vega-embed', platform: 'browser' });
const { output } = await bundle.write({
  file: join(folder, 'vega.js'),
  format: 'iife',
  name: 'vegaEmbed',
  exports: 'named',
  minify: true,
});
writeFileSync(join(folder, 'LICENSES.txt'), collectLicenses(output));
recordBundle('dist/vega', output);
