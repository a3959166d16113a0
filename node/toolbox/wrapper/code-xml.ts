/**
 * `<code>`: a Python file with hooks that Galaxy calls around a job. They run in the bounded interpreter
 * (code-hooks.ts).
 */
import { defineBuiltin } from '../cheetah/functions.js';
import { type CompiledPythonModule, compileModule, TemplateError } from '../cheetah/template.js';
import { unsupportedFeatureError } from '../errors.js';
import type { ToolWrapperWarning } from '../problem.js';
import type { MacroExpandedToolXml } from './macros.js';
import { childElements, type XmlElement } from './wrapper-xml.js';

const EVENTS = ['validate_input', 'exec_before_job', 'exec_before_process', 'exec_after_process'] as const;

export interface ToolPythonHook {
  event: (typeof EVENTS)[number];
  /** Name of the hook function in the Python module. */
  name: string;
  module: CompiledPythonModule;
}

/** Alias for `__class__` on the objects passed to hooks, because the interpreter forbids the real name. */
export const PYTHON_DUNDER_CLASS_ALIAS = 'its_class';
const GALAXY_CLASSES = new Map([['DataToolParameter', defineBuiltin('DataToolParameter', '', () => null, true)]]);
/** Matches hook code that sets an output's datatype or metadata, the only supported kind of `exec_` hook. */
const SETS_OUTPUTS = /\bchange_datatype\(|\.metadata\.\w+\s*=[^=]/;

export function parseHooks({ root, codeText }: MacroExpandedToolXml, notes: ToolWrapperWarning[]): ToolPythonHook[] {
  return childElements(root, 'code').flatMap((code) => {
    const text = codeText?.(code);
    if (text === undefined) throw unsupportedFeatureError('<code>', code);
    return hooksIn(code, text, notes);
  });
}

function hooksIn(code: XmlElement, text: string, notes: ToolWrapperWarning[]): ToolPythonHook[] {
  const note = (message: string) => {
    notes.push({ file: code.file, line: code.line, message });
    return [];
  };
  const renamed = Object.assign({}, ...childElements(code).map(({ attributes }) => attributes)) as Record<
    string,
    string
  >;
  const bodies = new Map(
    text
      .split(/^[ \t]*def[ \t]+/m)
      .slice(1)
      .map((body) => [/^\w*/.exec(body)?.[0], body]),
  );
  const hooks = EVENTS.map((event) => ({ event, name: renamed[event] ?? event })).filter(
    ({ event, name }) => event in renamed || bodies.has(name),
  );
  if (hooks.length === 0)
    return note('the Python in <code> is not run: users must type values instead of selecting from its options');
  const aroundJob = hooks.filter(({ event }) => event !== 'validate_input');
  const refused = aroundJob.find(({ name }) => !SETS_OUTPUTS.test(bodies.get(name) ?? ''));
  if (refused) throw unsupportedFeatureError(`<code> with the hook ${refused.event}`, code);
  try {
    const place = { file: code.attributes.file ?? code.file, line: 1 };
    const module = compileModule(text.replaceAll('.__class__', `.${PYTHON_DUNDER_CLASS_ALIAS}`), place, GALAXY_CLASSES);
    return hooks.map((hook) => ({ ...hook, module }));
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    if (aroundJob.length > 0)
      throw unsupportedFeatureError(`<code> with Python outside the supported subset (${error.message})`, code);
    return note(`the validation hook in <code> is not run: ${error.message}`);
  }
}
