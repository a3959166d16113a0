// Bundles third-party libraries into dist/node_modules for the npm package. Embedding programs import our compiled
// modules, which need libraries that npm does not install with the package. The libraries share chunks, so each is
// included once. In a clone the folder exists only during packing. See docs/design/decisions/039-installing.md.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { updateSbom } from './sbom.mjs';

const PARTS = ['bin', 'node', 'coordinator', 'protocol'];
const LOCATION = 'dist/node_modules';
const CHUNKS = 'shared-chunks';
/** Matches package imports in compiled code. Relies on the compiler emitting each import on one line. */
const IMPORTED = /(?:^import |^(?:import|export) .* from |\bimport\()['"]([@\w][^'"]*)['"]/gm;

const root = fileURLToPath(new URL('../../', import.meta.url));
const folder = join(root, LOCATION);

rmSync(folder, { recursive: true, force: true });
updateSbom({ keeps: (location) => location !== LOCATION });
if (!process.argv.includes('--remove')) await build();

async function build() {
  const { rolldown } = await import('rolldown');
  const { EXTERNAL_PACKAGES, collectLicenses, recordBundle } = await import('./packages.mjs');
  const sources = new Map();
  const input = {};
  const manifests = new Map([[CHUNKS, {}]]);
  for (const specifier of importedLibraries().filter((one) => !EXTERNAL_PACKAGES.test(one))) {
    const [, name, subpath] = /^((?:@[^/]+\/)?[^/]+)(.*)$/.exec(specifier);
    const file = `index${subpath.replace(/\W/g, '-')}`;
    const id = join(root, `library-${sources.size}.mjs`);
    // List the names explicitly: `export *` re-exports neither the default nor the names of a CommonJS module.
    const names = Object.keys(await import(specifier)).filter((one) => /^(?!__esModule$)[\w$]+$/.test(one));
    sources.set(id, `export { ${names.join(', ')} } from '${specifier}';`);
    input[`${name}/${file}`] = id;
    manifests.set(name, { ...manifests.get(name), [`.${subpath}`]: `./${file}.js` });
  }
  const entries = { name: 'entries', resolveId: (id) => (sources.has(id) ? id : null), load: (id) => sources.get(id) };
  const bundle = await rolldown({
    cwd: root,
    input,
    platform: 'node',
    external: EXTERNAL_PACKAGES,
    plugins: [entries],
  });
  const { output } = await bundle.write({
    dir: folder,
    format: 'esm',
    entryFileNames: '[name].js',
    chunkFileNames: `${CHUNKS}/[hash].js`,
    strictExecutionOrder: true,
  });
  await bundle.close();
  for (const [name, exports] of manifests)
    writeFileSync(join(folder, name, 'package.json'), `${JSON.stringify({ name, type: 'module', exports })}\n`);
  writeFileSync(join(folder, CHUNKS, 'LICENSES.txt'), collectLicenses(output));
  recordBundle(LOCATION, output);
}

function importedLibraries() {
  const found = PARTS.flatMap((part) =>
    readdirSync(join(root, 'dist', part), { recursive: true })
      .filter((path) => path.endsWith('.js') && !path.startsWith('dashboard/app/'))
      .flatMap((path) => [...readFileSync(join(root, 'dist', part, path), 'utf8').matchAll(IMPORTED)]),
  );
  return [...new Set(found.map(([, specifier]) => specifier))].filter((one) => !isBuiltin(one)).sort();
}
