/** Lists the endpoints of Galaxy's API, read from the TypeScript types that Galaxy publishes for its client. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { packageRoot } from '../../protocol/runtime/package.js';

export interface Endpoint {
  method: string;
  /** Path template. Parameters are `{name}` in Galaxy's types, and `:name` or `*` in a node's routes. */
  path: string;
}

const METHODS = new Set(['get', 'put', 'post', 'delete', 'options', 'head', 'patch']);

let known: readonly Endpoint[] | undefined;

export function listGalaxyEndpoints(): readonly Endpoint[] {
  known ??= read();
  return known;
}

/** Returns the path of Galaxy's API type declarations. */
export function getGalaxyTypesPath(): string {
  return join(packageRoot(), 'node_modules/@galaxyproject/galaxy-api-client/dist/index.d.ts');
}

function read(): Endpoint[] {
  const file = getGalaxyTypesPath();
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.ES2023);
  const paths = source.statements.find(
    (one): one is ts.InterfaceDeclaration => ts.isInterfaceDeclaration(one) && one.name.text === 'paths',
  );
  return membersOf(paths?.members).flatMap(([path, type]) =>
    membersOf(ts.isTypeLiteralNode(type) ? type.members : undefined)
      // An unsupported method is declared as `put?: never`.
      .filter(([name, what]) => METHODS.has(name) && what.kind !== ts.SyntaxKind.NeverKeyword)
      .map(([name]) => ({ method: name.toUpperCase(), path })),
  );
}

function membersOf(members: ts.NodeArray<ts.TypeElement> | undefined): [string, ts.TypeNode][] {
  return (members ?? []).flatMap((member) =>
    ts.isPropertySignature(member) && member.type && (ts.isIdentifier(member.name) || ts.isStringLiteral(member.name))
      ? [[member.name.text, member.type]]
      : [],
  );
}

/** The routes of a node that serve an endpoint; empty when it is absent. */
export function findRoutesForEndpoint<R extends Endpoint>(endpoint: Endpoint, routes: readonly R[]): R[] {
  // Expand /contents/{type}s, the only path where a parameter is part of a segment.
  const wanted = ['dataset', 'dataset_collection'].map((type) =>
    patternOf({ ...endpoint, path: endpoint.path.replace('{type}s', `${type}s`) }),
  );
  return routes.filter((route) => wanted.includes(patternOf(route)));
}

/** Normalises Galaxy's and a node's path syntax to one form, without parameter names. */
function patternOf({ method, path }: Endpoint): string {
  return `${method} ${path.replace(/\{[^/]*\}|:[^/]+|\*$/g, ':').replace(/(.)\/$/, '$1')}`;
}

/** Whether a wildcard route, such as `/api/tools/*`, matches the endpoint. */
export function matchesWildcardRoute({ method, path }: Endpoint, route: Endpoint): boolean {
  return route.path.endsWith('/*') && route.method === method && path.startsWith(route.path.slice(0, -1));
}

/**
 * Returns the endpoints that a node serves, read from docs/reference/api.md (which a test checks against the routes).
 * Parameters are named as in Galaxy's types where possible.
 */
export function listServedEndpoints(): Endpoint[] {
  const text = readFileSync(join(packageRoot(), 'docs/reference/api.md'), 'utf8');
  const rows = text.matchAll(/^\| `([A-Z]+) (\/[^`]*)` \|(?! absent)/gm);
  return [...rows].map(([, method, path]) => ({ method: method as string, path: path as string }));
}
