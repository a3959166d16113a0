// Writes dist/sbom.cdx.json, the package's bill of materials in CycloneDX format. Each build step adds what it has put
// into the package. The file has no time, serial number or registry address, so the same sources give the same bytes.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));
const readJson = (file) => JSON.parse(readFileSync(file, 'utf8'));

/** The lock file's entries by path, each with its name and `location`. This package itself has the empty path. */
export const LOCKED_PACKAGES = new Map(
  Object.entries(readJson(join(root, 'package-lock.json')).packages).map(([location, entry]) => [
    location,
    { name: location.replace(/^.*node_modules\//, ''), location, ...entry },
  ]),
);

/**
 * @param added Packages, each with `name`, `version`, `license`, its `location` in the package, and the package that it
 * is `partOf` if the lock file does not say so
 * @param keeps Says of each location in the file whether its packages are still there
 * @param folder The package, if it is a copy
 */
export function updateSbom({ added = [], keeps = () => true, folder = root }) {
  const file = join(folder, 'dist/sbom.cdx.json');
  const known = existsSync(file) ? readJson(file) : { components: [], dependencies: [] };
  const kept = known.components.flatMap(({ evidence, ...component }) =>
    evidence.occurrences.filter(({ location }) => keeps(location)).map(({ location }) => ({ component, location })),
  );
  const components = mergeLocations([
    ...kept,
    ...added.map((one) => ({ component: toComponent(one), location: one.location })),
  ]);
  const edges = [
    ...listLockedEdges(),
    ...known.dependencies.slice(1).flatMap(({ ref, dependsOn }) => dependsOn.map((other) => [ref, other])),
    ...added.filter(({ partOf }) => partOf).map((one) => [formatPurl(one.partOf), formatPurl(one)]),
  ];
  const product = toComponent({ ...LOCKED_PACKAGES.get(''), type: 'application' });
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: product },
    components,
    dependencies: buildGraph(product, components, edges),
  };
  writeFileSync(file, `${JSON.stringify(sbom, null, 2)}\n`);
}

function formatPurl({ name, version, purlType = 'npm' }) {
  return `pkg:${purlType}/${name.split('/').map(encodeURIComponent).join('/')}@${encodeURIComponent(version)}`;
}

function toComponent({ name, version, license, type = 'library', purlType, optional }) {
  const purl = formatPurl({ name, version, purlType });
  const [, group, ownName] = /^(?:(@[^/]+)\/)?(.+)$/.exec(name);
  const scope = optional ? 'optional' : 'required';
  return { type, 'bom-ref': purl, group, name: ownName, version, scope, purl, licenses: [toLicense(license)] };
}

function toLicense(text = 'Not declared') {
  if (/ (AND|OR|WITH) /.test(text)) return { expression: text };
  return { license: text.includes(' ') ? { name: text } : { id: text } };
}

/** Returns each component once, with all its locations. */
function mergeLocations(found) {
  const purls = [...new Set(found.map(({ component }) => component.purl))].sort();
  return purls.map((purl) => {
    const same = found.filter(({ component }) => component.purl === purl);
    const locations = [...new Set(same.map(({ location }) => location))].sort();
    return { ...same[0].component, evidence: { occurrences: locations.map((location) => ({ location })) } };
  });
}

function listLockedEdges() {
  return [...LOCKED_PACKAGES.values()].flatMap((one) =>
    Object.keys({ ...one.dependencies, ...one.optionalDependencies, ...one.devDependencies })
      .flatMap((name) => resolveLocked(one.location, name) ?? [])
      .map((other) => [formatPurl(one), formatPurl(other)]),
  );
}

/** Finds a package as Node.js does, in the nearest node_modules that has it. */
function resolveLocked(from, name) {
  const found = LOCKED_PACKAGES.get(join(from, 'node_modules', name));
  if (found !== undefined || from === '') return found;
  return resolveLocked(from.slice(0, Math.max(0, from.lastIndexOf('/node_modules/'))), name);
}

/** The product comes first. It also depends on the components that no other one needs. */
function buildGraph(product, components, edges) {
  const purls = [product, ...components].map(({ purl }) => purl);
  const listed = edges.filter((edge) => edge.every((purl) => purls.includes(purl)));
  const unneeded = purls.slice(1).filter((purl) => !listed.some(([, needed]) => needed === purl));
  const all = [...listed, ...unneeded.map((purl) => [product.purl, purl])];
  return purls.map((ref) => ({
    ref,
    dependsOn: [...new Set(all.filter(([from]) => from === ref).map(([, needed]) => needed))].sort(),
  }));
}
