/**
 * Keeps new optional keys out of the dependencies and options of services. Wiring that omits an optional guard still
 * compiles, so a key whose absence has a meaning is written `key: Type | undefined`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';

const PARSING = { languageVersion: ts.ScriptTarget.Latest, jsDocParsingMode: ts.JSDocParsingMode.ParseNone };
const SERVICE_ARGUMENT = /^(?:deps|options)$|(?:Deps|Options)\b/;

/** Lists a type's own optional keys, and the names of the types that it consists of. */
function describeType(type: ts.Node): { keys: string[]; parts: string[] } {
  const keys: string[] = [];
  const parts: string[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isTypeElement(node)) {
      if (node.questionToken && node.name) keys.push(node.name.getText());
    } else if (ts.isTypeReferenceNode(node)) parts.push(node.typeName.getText());
    else if (ts.isExpressionWithTypeArguments(node)) parts.push(node.expression.getText());
    else if (!ts.isFunctionTypeNode(node)) ts.forEachChild(node, visit);
  };
  visit(type);
  return { keys, parts };
}

/** Returns the parameters of a class's constructor, or of a function or static method that takes dependencies. */
function listParameters(node: ts.Node): readonly ts.ParameterDeclaration[] {
  if (ts.isClassDeclaration(node)) return node.members.flatMap(listParameters);
  if (ts.isConstructorDeclaration(node)) return node.parameters;
  if (!ts.isFunctionDeclaration(node) && !ts.isMethodDeclaration(node)) return [];
  return /^deps\b|Deps\b/.test(node.parameters[0]?.getText() ?? '') ? node.parameters : [];
}

function listOptionalKeys(sources: readonly string[]): string[] {
  const found = new Set<string>();
  const declared: { name: string; keys: string[]; parts: string[] }[] = [];
  const used = new Set<string>();
  const add = (owner: string, { keys, parts }: ReturnType<typeof describeType>) => {
    for (const key of keys) found.add(`${owner}.${key}`);
    for (const part of parts) used.add(part);
  };
  for (const source of sources) {
    for (const node of ts.createSourceFile('source.ts', source, PARSING, true).statements) {
      if (ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)) {
        declared.push({ name: node.name.text, ...describeType(node) });
        if (node.name.text.endsWith('Deps')) used.add(node.name.text);
      } else if (ts.isClassDeclaration(node) || ts.isFunctionDeclaration(node)) {
        for (const { name, type } of listParameters(node)) {
          if (type === undefined) continue;
          // Other parameters with a named type are data, such as records.
          if (ts.isTypeLiteralNode(type) || [name, type].some((part) => SERVICE_ARGUMENT.test(part.getText())))
            add(node.name?.text ?? '', describeType(type));
        }
      }
    }
  }
  for (const name of used) for (const type of declared) if (type.name === name) add(name, type);
  return [...found].sort();
}

it('finds optional keys in named, inherited and inline types', () => {
  const source = `
    interface StoreDeps { quota?(): void; clock: Clock }
    interface Limits { bytesMax?: number }
    interface ServerOptions extends Limits { secondHolder?: Waiter }
    interface Row { note?: string }
    function createServer(deps: StoreDeps, options: ServerOptions) {}
    class Sender { constructor(private readonly deps: StoreDeps & { rules?: Rules }, row: Row) {} }`;
  expect(listOptionalKeys([source])).toEqual([
    'Limits.bytesMax',
    'Sender.rules',
    'ServerOptions.secondHolder',
    'StoreDeps.quota',
  ]);
});

it('has no optional dependencies but those in optional-deps.txt, a list that may only shrink', () => {
  const sources = ['bin', 'coordinator', 'node', 'protocol'].flatMap((name) => {
    const folder = join(packageRoot(), name);
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'));
    return files.map((file) => readFileSync(join(folder, file), 'utf8'));
  });
  const listed = readFileSync(join(import.meta.dirname, 'optional-deps.txt'), 'utf8');
  expect(listOptionalKeys(sources)).toEqual(listed.trim().split('\n'));
});
