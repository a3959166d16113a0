/** Checks a package's bill of materials against the CycloneDX schema, and against the package's files. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { Ajv } from 'ajv';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { getPackageNameFromPath, LOCKED_PACKAGES, LOCKED_RUNTIME_PACKAGES, readJson } from './lock.js';

export interface SbomComponent {
  group?: string;
  name: string;
  version: string;
  purl: string;
  licenses: { expression?: string; license?: { id?: string; name?: string } }[];
  evidence: { occurrences: { location: string }[] };
}

export interface Sbom {
  metadata: { component: Omit<SbomComponent, 'evidence'> };
  components: SbomComponent[];
  dependencies: { ref: string; dependsOn: string[] }[];
}

const SCHEMA_FOLDER = 'node_modules/@cyclonedx/cyclonedx-library/res/schema';
/** The folders of dist/ with this project's compiled modules. */
const OWN_CODE = /^dist\/(bin|coordinator|node|protocol|test)\//;
/** The comment that the bundler writes before the code of each module, unless it minifies. */
const MODULE_COMMENT = /^\s*\/\/(?:#region)? (?:\.\.\/)*((?:\S*\/)?node_modules\/(?:@[^/]+\/)?[^/]+)\/\S+$/gm;
/** The start of a package's entry in the list of `collectLicenses`, or in Vite's. */
const LICENSE_HEADING = /(?:^|\n-{80}\n\n|\n## )(\S+) (?:- )?(\d+\.\d+\.\d\S*)/g;

export const readSbom = (folder: string) => readJson<Sbom>(join(folder, 'dist/sbom.cdx.json'));

export function findSchemaViolations(sbom: unknown): string[] {
  const readSchema = (name: string) => readJson<object>(join(packageRoot(), SCHEMA_FOLDER, name));
  // The formats are those of addresses and times, and the file has neither.
  const ajv = new Ajv({ strict: false, validateFormats: false, allErrors: true });
  for (const name of ['spdx.SNAPSHOT.schema.json', 'jsf-0.82.SNAPSHOT.schema.json'])
    ajv.addSchema(readSchema(name), `http://cyclonedx.org/schema/${name}`);
  const validate = ajv.compile(readSchema('bom-1.6.SNAPSHOT.schema.json'));
  validate(sbom);
  return (validate.errors ?? []).map(({ instancePath, message }) => `${instancePath} ${message}`);
}

/** Returns a line such as `libp2p 3.0.0 in dist/bundled/program` for each location of each component. */
export function listDeclaredPackages({ components }: Sbom): string[] {
  return components.flatMap(({ group, name, version, evidence }) =>
    evidence.occurrences.map(({ location }) => `${group ? `${group}/` : ''}${name} ${version} in ${location}`),
  );
}

/** Lists what the package in `folder` contains and its bill of materials omits. */
export function findUndeclaredContents(folder: string, sbom = readSbom(folder)): string[] {
  const declared = listDeclaredPackages(sbom);
  const installed = LOCKED_RUNTIME_PACKAGES.filter(([path]) => existsSync(join(folder, path))).map(
    ([path, { version }]) => `${getPackageNameFromPath(path)} ${version} in ${path}`,
  );
  const files = readdirSync(join(folder, 'dist'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .filter((path) => !OWN_CODE.test(path));
  const licenseLists = files.filter((path) => /\/LICENSES\.(txt|md)$/.test(path));
  const listed = licenseLists.flatMap((path) => readLicenseList(folder, path));
  const inScripts = files
    .filter((path) => /\.([cm]?js|wasm|node)$/.test(path))
    .flatMap((path) => {
      const isBundle = licenseLists.some((list) => getLocation(list) === getLocation(path));
      return isBundle ? readModuleComments(folder, path) : [identifyCopy(folder, path, declared)];
    });
  return [...new Set([...installed, ...listed, ...inScripts])].filter((line) => !declared.includes(line));
}

const getLocation = (path: string) => /^dist\/(bundled\/)?[^/]+/.exec(path)?.[0];

/** A bundle's list of licences also has the packages whose comments the bundler has dropped. */
function readLicenseList(folder: string, path: string): string[] {
  const entries = readFileSync(join(folder, path), 'utf8').matchAll(LICENSE_HEADING);
  return Array.from(entries, ([, name, version]) => `${name} ${version} in ${getLocation(path)}`);
}

/** Returns a line for each package in a bundled script, without relying on any list that the build has written. */
function readModuleComments(folder: string, path: string): string[] {
  return Array.from(readFileSync(join(folder, path), 'utf8').matchAll(MODULE_COMMENT), ([, source = '']) => {
    return `${getPackageNameFromPath(source)} ${LOCKED_PACKAGES[source]?.version} in ${getLocation(path)}`;
  });
}

function identifyCopy(folder: string, path: string, declared: string[]): string {
  const code = readFileSync(join(folder, path));
  const original = declared.find((line) => line.endsWith(` in ${getLocation(path)}`) && isCopyFrom(line, path, code));
  return original ?? `${path} is neither in a known bundle nor a copy from a declared package`;
}

function isCopyFrom(line: string, path: string, code: Buffer): boolean {
  const [name = '', version] = line.split(' ');
  const source = join(packageRoot(), 'node_modules', name);
  if (LOCKED_PACKAGES[`node_modules/${name}`]?.version !== version) return false;
  return readdirSync(source, { recursive: true, encoding: 'utf8' }).some(
    (file) => basename(file) === basename(path) && readFileSync(join(source, file)).equals(code),
  );
}
