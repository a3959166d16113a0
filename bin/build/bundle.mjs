// Puts the two programs, and the processes and threads that they start, into a few files each: a node loads some thousand
// modules, which is half of the CPU time of its start. code-cache.mjs loads the bundles. The compiled modules stay beside them, for whoever imports them.
import { chmodSync, copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { rolldown } from 'rolldown';
import { APART, licenses } from './packages.mjs';
import { withoutLeadingSpreads } from './spreads.mjs';

const PROGRAMS = ['galaxy-node', 'galaxy-coordinator'];
/** Found beside whoever starts them; see `import.meta.url` in the sources. */
const STARTED = [
  'node/jobs/handler/handler-main',
  'node/toolbox/user-tool/isolate-main',
  'node/toolbox/table-program/table-main',
  'node/formats/datatypes/look-main',
  'protocol/ops/usage/engine-main',
  'bin/build/read-tools',
];

/** A bundle becomes the body of a function. Code from a cache cannot use `import()`, so code-cache.mjs lends its own. */
function forCodeCache(code) {
  const isApart = (name) => APART.test(name) || isBuiltin(name);
  return code
    .replace(/^#!.*/, '')
    .replaceAll(/\bimport\("([^"]+)"\)/g, (call, name) => (isApart(name) ? `importApart("${name}")` : call));
}

const root = new URL('../../', import.meta.url).pathname;
const folder = join(root, 'dist/bundled/program');

const bundle = await rolldown({
  cwd: root,
  input: Object.fromEntries(
    [...PROGRAMS.map((name) => `bin/${name}`), ...STARTED].map((path) => [basename(path), `dist/${path}.js`]),
  ),
  platform: 'node',
  external: APART,
  plugins: [{ name: 'for the code cache', renderChunk: forCodeCache }],
});
const { output } = await bundle.write({
  dir: folder,
  format: 'cjs',
  strict: true,
  entryFileNames: '[name]-[hash].js',
  chunkFileNames: '[name]-[hash].js',
  // What a module does to the world at its start (polyfills) comes before those that count on it.
  strictExecutionOrder: true,
});
await bundle.close();
writeFileSync(join(folder, 'LICENSES.txt'), licenses(output));
copyFileSync(join(root, 'bin/build/code-cache.mjs'), join(folder, 'code-cache.mjs'));
const { CACHES, writeCache } = await import(join(folder, 'code-cache.mjs'));
rmSync(dirname(CACHES), { recursive: true, force: true });
for (const { name, fileName, isEntry, code } of output) {
  // As a plugin it would come before the bundler's last pass, which takes it out again.
  writeFileSync(join(folder, fileName), withoutLeadingSpreads(code));
  writeCache(fileName, setFlagsFromString);
  if (isEntry)
    writeFileSync(join(folder, `${name}.js`), `import { load } from './code-cache.mjs';\nload('${fileName}');\n`);
}
for (const name of PROGRAMS) {
  const file = join(root, `dist/bin/${name}.js`);
  writeFileSync(file, `#!/usr/bin/env node\nimport '../bundled/program/${name}.js';\n`);
  // `npm link` sets the mode only once, and each build creates the file again.
  chmodSync(file, 0o755);
}
