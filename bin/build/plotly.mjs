// Copies Plotly into dist/, from where the node adds it to reports that would load it from another host.
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { recordPackages } from './packages.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));
const source = join(root, 'node_modules/plotly.js-basic-dist-min');

for (const name of ['plotly-basic.min.js', 'LICENSE']) cpSync(join(source, name), join(root, 'dist/plotly', name));
recordPackages('dist/plotly', [source]);
