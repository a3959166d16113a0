/**
 * Generates random requests that conform to Galaxy's types. They pass an endpoint's validation, so a test can then
 * corrupt a single field.
 */
import { readFileSync } from 'node:fs';
import ts from 'typescript';
import type { BenchRandom } from '../bench/tools/seeded.js';
import { type Endpoint, getGalaxyTypesPath } from './galaxy-endpoints.js';

/** Supplies a string value for the named field. */
export type StringFieldGenerator = (field: string) => string;

export interface GalaxyRequestGenerator {
  /** Returns the names of an endpoint's query parameters, or with `needed` only the required ones. */
  queryOf(endpoint: Endpoint, which?: 'needed'): string[];
  /** Generates a random JSON body, or returns undefined if the endpoint's types declare none. */
  bodyOf(endpoint: Endpoint, random: BenchRandom, textFor: StringFieldGenerator): unknown;
}

const DEPTH_MAX = 8;

export function createGalaxyRequestGenerator(): GalaxyRequestGenerator {
  const file = getGalaxyTypesPath();
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.ES2023);
  const interfaces = new Map(
    source.statements.filter(ts.isInterfaceDeclaration).map(({ name, members }) => [name.text, fields(members)]),
  );
  const paths = interfaces.get('paths');
  const operations = interfaces.get('operations');
  const schemas = inside(interfaces.get('components')?.get('schemas'));

  const operationOf = ({ method, path }: Endpoint): Fields => {
    const type = inside(paths?.get(path)).get(method.toLowerCase());
    return type && ts.isIndexedAccessTypeNode(type) ? inside(operations?.get(textOf(type.indexType))) : new Map();
  };

  const generate = (
    type: ts.TypeNode,
    field: string,
    random: BenchRandom,
    textFor: StringFieldGenerator,
    depth: number,
  ): unknown => {
    const again = (one: ts.TypeNode, name = field) => generate(one, name, random, textFor, depth + 1);
    if (depth > DEPTH_MAX) return null;
    if (ts.isParenthesizedTypeNode(type)) return again(type.type);
    if (ts.isUnionTypeNode(type)) return again(random.pick(type.types));
    if (ts.isIntersectionTypeNode(type)) return Object.assign({}, ...type.types.map((one) => again(one)));
    if (ts.isArrayTypeNode(type)) return Array.from({ length: random.between(0, 2) }, () => again(type.elementType));
    if (ts.isIndexedAccessTypeNode(type)) {
      const named = schemas.get(textOf(type.indexType));
      return named ? again(named) : null;
    }
    if (ts.isTypeLiteralNode(type)) {
      const known = type.members.filter((one) => !one.questionToken || random.between(1, 3) === 1);
      return Object.fromEntries([...fields(known)].map(([name, one]) => [name, again(one, name)]));
    }
    if (ts.isLiteralTypeNode(type)) return type.literal.kind === ts.SyntaxKind.NullKeyword ? null : textOf(type);
    if (type.kind === ts.SyntaxKind.StringKeyword) return textFor(field);
    if (type.kind === ts.SyntaxKind.NumberKeyword) return random.between(0, 100);
    if (type.kind === ts.SyntaxKind.BooleanKeyword) return random.between(1, 2) === 1;
    return {};
  };

  return {
    queryOf(endpoint, which) {
      const query = inside(operationOf(endpoint).get('parameters')).get('query');
      if (!query || !ts.isTypeLiteralNode(query)) return [];
      return [...fields(query.members.filter((one) => which !== 'needed' || !one.questionToken)).keys()];
    },
    bodyOf(endpoint, random, textFor) {
      const content = inside(inside(operationOf(endpoint).get('requestBody')).get('content'));
      const type = content.get('application/json');
      return type && generate(type, '', random, textFor, 0);
    },
  };
}

type Fields = Map<string, ts.TypeNode>;

function fields(members: readonly ts.TypeElement[]): Fields {
  const found: Fields = new Map();
  for (const member of members) {
    if (!ts.isPropertySignature(member) || !member.type) continue;
    if (ts.isIdentifier(member.name) || ts.isStringLiteral(member.name)) found.set(member.name.text, member.type);
  }
  return found;
}

function inside(type: ts.TypeNode | undefined): Fields {
  return type && ts.isTypeLiteralNode(type) ? fields(type.members) : new Map();
}

/** Returns the value of a string literal type, or an empty string for any other type. */
function textOf(type: ts.TypeNode): string {
  return ts.isLiteralTypeNode(type) && ts.isStringLiteral(type.literal) ? type.literal.text : '';
}
