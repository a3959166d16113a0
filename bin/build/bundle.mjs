// Bundles the two programs, and their child processes and threads, into a few files each. Unbundled, a node loads
// thousands of modules, which takes half of its startup CPU time. code-cache.cjs loads the bundles. The compiled
// modules stay in dist/ for programs that import them.
import { chmodSync, copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { rolldown } from 'rolldown';
import { collectLicenses, EXTERNAL_PACKAGES, recordBundle } from './packages.mjs';

const PROGRAMS = ['galaxy-node', 'galaxy-coordinator'];
/** Entry points of child processes and threads. The parent locates them relative to `import.meta.url`. */
const CHILD_ENTRY_POINTS = [
  'node/jobs/handler/handler-main',
  'node/toolbox/user-tool/isolate-main',
  'node/toolbox/table-program/table-main',
  'node/formats/datatypes/look-main',
  'node/formats/datatypes/cram-main',
  'node/formats/datatypes/metadata/hdf5-main',
  'coordinator/repository/log-thread-main',
  'protocol/ops/usage/engine-main',
  'bin/build/read-tools',
];
const DEFINE_REQUIRE =
  "import { createRequire } from 'node:module';\nconst require = createRequire(import.meta.url);\n";

/**
 * Rewrites a bundle to run as a function body. Cached code cannot use `import()`, so external imports go through a
 * function that code-cache.cjs passes in.
 */
function adaptForCodeCache(code) {
  const isExternal = (name) => EXTERNAL_PACKAGES.test(name) || isBuiltin(name);
  return code
    .replace(/^#!.*/, '')
    .replaceAll(/\bimport\("([^"]+)"\)/g, (call, name) => (isExternal(name) ? `importApart("${name}")` : call));
}

const root = new URL('../../', import.meta.url).pathname;
const folder = join(root, 'dist/bundled/program');

const bundle = await rolldown({
  cwd: root,
  input: Object.fromEntries(
    [...PROGRAMS.map((name) => `bin/${name}`), 'bin/cli/heap', ...CHILD_ENTRY_POINTS].map((path) => [
      basename(path),
      `dist/${path}.js`,
    ]),
  ),
  platform: 'node',
  external: EXTERNAL_PACKAGES,
  // This pass cannot work on the import cycles of libp2p, and would only warn of them in every build.
  experimental: { chunkOptimization: { avoidRedundantChunkLoads: false } },
  plugins: [{ name: 'for the code cache', renderChunk: adaptForCodeCache }],
});
const { output } = await bundle.write({
  dir: folder,
  format: 'cjs',
  strict: true,
  entryFileNames: '[name]-[hash].js',
  chunkFileNames: '[name]-[hash].js',
  // Preserve the module order: side effects must run before the modules that depend on them.
  strictExecutionOrder: true,
});
await bundle.close();
writeFileSync(join(folder, 'LICENSES.txt'), collectLicenses(output));
recordBundle('dist/bundled/program', output);
copyFileSync(join(root, 'bin/build/code-cache.cjs'), join(folder, 'code-cache.cjs'));
const { CODE_CACHE_FOLDER, writeCache } = await import(join(folder, 'code-cache.cjs'));
rmSync(dirname(CODE_CACHE_FOLDER), { recursive: true, force: true });
const heapBundle = output.find(({ name, isEntry }) => isEntry && name === 'heap').fileName;
for (const { name, fileName, isEntry } of output) {
  writeCache(fileName, setFlagsFromString);
  if (!isEntry) continue;
  const sizeHeap = PROGRAMS.includes(name)
    ? `if (process.argv[2] === 'start') load('${heapBundle}').sizeHeap('${name}');\n`
    : '';
  const start = `const { load } = require('./code-cache.cjs');\n${sizeHeap}load('${fileName}');\n`;
  writeFileSync(join(folder, `${name}.js`), `${DEFINE_REQUIRE}${start}`);
  // This program starts for every job, and Node's loader of ES modules would take longer than a small table does.
  if (name === 'table-main') writeFileSync(join(folder, `${name}.cjs`), start);
}
for (const name of PROGRAMS) {
  const file = join(root, `dist/bin/${name}.js`);
  const imports = ['../protocol/runtime/polyfill.js', `../bundled/program/${name}.js`];
  writeFileSync(file, `#!/usr/bin/env node\n${imports.map((path) => `import '${path}';\n`).join('')}`);
  // Make the file executable: `npm link` sets the mode only once, and each build recreates the file.
  chmodSync(file, 0o755);
}
