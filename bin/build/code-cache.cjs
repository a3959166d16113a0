// Loads the bundled programs through V8's code cache, because parsing their 8 MB takes much of the startup time.
// `vm` caches only scripts, so the bundles are CommonJS. bundle.mjs copies this loader next to them.
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const { Script } = require('node:vm');

const folder = __dirname;
/**
 * Folder of the code caches. V8 validates only its own version, its flags and the source length, so the path includes
 * the Node.js version and architecture, and each file name includes the bundle's hash.
 */
const CODE_CACHE_FOLDER = join(folder, '../../../.cache/code', `${process.version}-${process.arch}`);

const requireExternal = require;
const modules = new Map();

function compileBundle(name, cachedData) {
  const filename = join(folder, name);
  const source = `(function (exports, require, module, __filename, __dirname, importApart) {${readFileSync(filename, 'utf8')}\n})`;
  return new Script(source, { filename, cachedData });
}

function readCodeCache(name) {
  try {
    return readFileSync(join(CODE_CACHE_FOLDER, name));
  } catch {
    // The cache is only an optimisation, so a read error is ignored.
    return undefined;
  }
}

function load(name) {
  if (!modules.has(name)) {
    const module = { exports: {} };
    modules.set(name, module);
    const require = (id) => (id.startsWith('./') ? load(id.slice(2)) : requireExternal(id));
    try {
      const run = compileBundle(name, readCodeCache(name)).runInThisContext();
      run(
        module.exports,
        Object.assign(require, requireExternal),
        module,
        join(folder, name),
        folder,
        (id) => import(id),
      );
    } catch (error) {
      // Allow a retry: a server loads some bundles lazily, and may have run out of file descriptors only briefly.
      modules.delete(name);
      throw error;
    }
  }
  return modules.get(name).exports;
}

/** Writes a bundle's code cache at build time. Compiles every function eagerly instead of on its first call. */
function writeCache(name, setFlags) {
  setFlags('--no-lazy');
  const script = compileBundle(name);
  // Restore the default first: a cache is valid only for the V8 flags that were set when it was created.
  setFlags('--lazy');
  mkdirSync(CODE_CACHE_FOLDER, { recursive: true });
  writeFileSync(join(CODE_CACHE_FOLDER, `${name}.new`), script.createCachedData(), { flush: true });
  renameSync(join(CODE_CACHE_FOLDER, `${name}.new`), join(CODE_CACHE_FOLDER, name));
}

module.exports = { CODE_CACHE_FOLDER, compileBundle, load, readCodeCache, writeCache };
