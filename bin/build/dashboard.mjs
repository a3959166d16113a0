// Builds the operator dashboard (coordinator/dashboard/app) into dist/dashboard. The options are inline because Vite
// would compile a separate configuration file into node_modules.
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import vue from '@vitejs/plugin-vue';
import { build } from 'vite';
import { recordBundle } from './packages.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));

const { output } = await build({
  configFile: false,
  root: join(root, 'coordinator/dashboard/app'),
  base: '/operator/',
  cacheDir: join(root, '.cache/vite'),
  logLevel: 'warn',
  plugins: [vue({ features: { optionsAPI: false } })],
  build: {
    outDir: join(root, 'dist/dashboard'),
    emptyOutDir: true,
    // The dashboard's Content Security Policy forbids data: URLs.
    assetsInlineLimit: 0,
    modulePreload: false,
    license: { fileName: 'LICENSES.md' },
  },
});
recordBundle('dist/dashboard', output);
