/** Parses `import a.b as c, d` and `from a.b import c as d, e`, starting after the first keyword. */
import { createUnsupportedCheetahError } from './errors.js';
import type { PythonLexer } from './lexer.js';
import type { PythonImport } from './syntax.js';

export function readImports(word: 'import' | 'from', lexer: PythonLexer, at: number): PythonImport[] {
  return word === 'import' ? modules(lexer, at) : members(lexer, at);
}

function dotted(lexer: PythonLexer): string {
  let name = lexer.takeName('the name of a module');
  while (lexer.accept('.')) name += `.${lexer.takeName('the name of a module')}`;
  return name;
}

function alias(lexer: PythonLexer): string | undefined {
  return lexer.acceptWord('as') ? lexer.takeName('a name') : undefined;
}

function modules(lexer: PythonLexer, at: number): PythonImport[] {
  const found: PythonImport[] = [];
  do {
    const module = dotted(lexer);
    const name = alias(lexer);
    found.push({ module, member: undefined, name: name ?? module, at });
    // `import os.path` also binds the name `os`.
    const [first = module] = module.split('.');
    if (name === undefined && first !== module) found.push({ module: first, member: undefined, name: first, at });
  } while (lexer.accept(','));
  return found;
}

function members(lexer: PythonLexer, at: number): PythonImport[] {
  if (lexer.isOperator('.')) throw createUnsupportedCheetahError('a relative import', at);
  const module = dotted(lexer);
  lexer.expectWord('import');
  if (lexer.isOperator('*')) throw createUnsupportedCheetahError(`from ${module} import *`, at);
  const found: PythonImport[] = [];
  const bracket = lexer.accept('(');
  if (bracket) lexer.enter();
  do {
    if (bracket && lexer.isOperator(')')) break;
    const member = lexer.takeName('a name to import');
    found.push({ module, member, name: alias(lexer) ?? member, at });
  } while (lexer.accept(','));
  if (bracket) {
    lexer.expect(')', "for the '('");
    lexer.leave();
  }
  return found;
}
