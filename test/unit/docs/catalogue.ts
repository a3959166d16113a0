/**
 * Lists the errors of both programs by parsing the source, because importing all declaring files can take half a
 * minute.
 */
import ts from 'typescript';
import type { ErrorSpec } from '../../../protocol/runtime/errors.js';
import { listProjectFiles, readProjectFile } from '../../fixtures/docs/markdown.js';

export interface DeclaredError extends ErrorSpec {
  code: string;
  file: string;
}

const DEFINITION = 'protocol/runtime/errors.ts';

function declaringFiles(): string[] {
  return ['protocol', 'node', 'coordinator', 'bin']
    .flatMap((folder) => listProjectFiles(folder, '.ts'))
    .filter((file) => file !== DEFINITION && /\bdefineErrors\(/.test(readProjectFile(file)));
}

/** Returns all declared errors, sorted by code. */
export function listDeclaredErrors(): DeclaredError[] {
  const found = declaringFiles().flatMap((file) => parseErrorDeclarations(file).map((error) => ({ ...error, file })));
  return found.sort((a, b) => (a.code < b.code ? -1 : 1));
}

/**
 * Returns the errors that a file declares with `defineErrors`.
 * @throws if a declaration does not consist of literals
 */
export function parseErrorDeclarations(file: string, text = readProjectFile(file)): Omit<DeclaredError, 'file'>[] {
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.ES2023, true);
  const errors: Omit<DeclaredError, 'file'>[] = [];
  const fail = (): never => {
    throw new Error(`${file}: declare errors with string literals, so that they can be found by their codes`);
  };
  const literal = (value?: ts.Node): string => (value && ts.isStringLiteralLike(value) ? value.text : fail());
  const properties = (value?: ts.Node): [string, ts.Expression][] => {
    if (!value || !ts.isObjectLiteralExpression(value)) return fail();
    return value.properties.map((one) => {
      if (!ts.isPropertyAssignment(one)) return fail();
      return [ts.isStringLiteral(one.name) ? one.name.text : one.name.getText(source), one.initializer];
    });
  };
  const visit = (node: ts.Node): void => {
    if (ts.isCallExpression(node) && node.expression.getText(source) === 'defineErrors') {
      const [area, specs] = node.arguments;
      for (const [name, spec] of properties(specs)) {
        const texts = new Map(properties(spec));
        const [kind, say, mend] = ['kind', 'say', 'mend'].map((key) => literal(texts.get(key)));
        errors.push({
          code: `${literal(area)}/${name}`,
          kind: kind as ErrorSpec['kind'],
          say: say ?? '',
          mend: mend ?? '',
        });
      }
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  return errors;
}
