/** The endpoints of Galaxy's API, by the types that Galaxy's developers publish for their own client. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { packageRoot } from '../../protocol/runtime/package.js';

export interface Endpoint {
  method: string;
  /** In Galaxy's types with `{name}`, in a node's routes with `:name` and `*`. */
  path: string;
}

const METHODS = new Set(['get', 'put', 'post', 'delete', 'options', 'head', 'patch']);

let known: readonly Endpoint[] | undefined;

export function galaxyEndpoints(): readonly Endpoint[] {
  known ??= read();
  return known;
}

/** Where the types are. */
export function galaxyTypesFile(): string {
  return join(packageRoot(), 'node_modules/@galaxyproject/galaxy-api-client/dist/index.d.ts');
}

function read(): Endpoint[] {
  const file = galaxyTypesFile();
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.ES2023);
  const paths = source.statements.find(
    (one): one is ts.InterfaceDeclaration => ts.isInterfaceDeclaration(one) && one.name.text === 'paths',
  );
  return membersOf(paths?.members).flatMap(([path, type]) =>
    membersOf(ts.isTypeLiteralNode(type) ? type.members : undefined)
      // What an endpoint does not have is written as `put?: never`.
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
export function routesFor<R extends Endpoint>(endpoint: Endpoint, routes: readonly R[]): R[] {
  // The one place where Galaxy's types leave a part of a word open: /contents/{type}s.
  const wanted = ['dataset', 'dataset_collection'].map((type) =>
    patternOf({ ...endpoint, path: endpoint.path.replace('{type}s', `${type}s`) }),
  );
  return routes.filter((route) => wanted.includes(patternOf(route)));
}

/** The same for Galaxy's and a node's way to write a path: what stands for an id has no name. */
function patternOf({ method, path }: Endpoint): string {
  return `${method} ${path.replace(/\{[^/]*\}|:[^/]+|\*$/g, ':').replace(/(.)\/$/, '$1')}`;
}

/** Whether a route that takes everything below it, such as `/api/tools/*`, gets the requests of this endpoint. */
export function isBelow({ method, path }: Endpoint, route: Endpoint): boolean {
  return route.path.endsWith('/*') && route.method === method && path.startsWith(route.path.slice(0, -1));
}

/**
 * What a node serves, as docs/reference/api.md lists it; a test holds that list to the routes. Ids are written as in Galaxy's types
 * where these know the endpoint.
 */
export function servedEndpoints(): Endpoint[] {
  const text = readFileSync(join(packageRoot(), 'docs/reference/api.md'), 'utf8');
  const rows = text.matchAll(/^\| `([A-Z]+) (\/[^`]*)` \|(?! absent)/gm);
  return [...rows].map(([, method, path]) => ({ method: method as string, path: path as string }));
}
