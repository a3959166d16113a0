/**
 * Lazily compiled wrapper templates, which can also be checked when a tool is first loaded. Errors are mapped to the
 * original file and line, even for text from a token in a macro file.
 */
import {
  type CompiledCheetahTemplate,
  compileExpression,
  compileTemplate,
  type EvaluablePythonExpression,
  TemplateError,
} from '../cheetah/template.js';
import { translateTemplateErrors, type WrapperSourcePosition } from '../errors.js';
import { addShortNames } from './short-names.js';
import { getTextLineLocation, getTextWithLocation, type XmlElement } from './wrapper-xml.js';

export interface ToolTemplateCompileOptions {
  /** Whether to compile immediately, so that unsupported constructs are rejected at load time. */
  check: boolean;
  /** The Python major version that the wrapper was written for (profile.ts). */
  python: 2 | 3;
}

export function compileElementTemplate(
  given: XmlElement,
  { check, python }: ToolTemplateCompileOptions,
): CompiledCheetahTemplate {
  const { text, place } = getTextWithLocation(given);
  const where = (line: number) => getTextLineLocation(given, line - place.line);
  return template(() => compileTemplate(text, place, { python }), where, check);
}

/** Creates a template from an attribute value. All its errors are reported at `spot`. */
export function compileAttributeTemplate(
  text: string,
  spot: WrapperSourcePosition,
  { check, python }: ToolTemplateCompileOptions,
): CompiledCheetahTemplate {
  return template(
    () => compileTemplate(text, spot, { python }),
    () => spot,
    check,
  );
}

/** Creates a filter or validator expression. It is Python 3 in every profile, because Galaxy evaluates it directly. */
export function compileElementExpression(given: XmlElement, check: boolean): EvaluablePythonExpression {
  const { text, place } = getTextWithLocation(given);
  const where = (line: number) => getTextLineLocation(given, line - place.line);
  const use = lazily(() => compileExpression(text, place), where, check);
  return { evaluate: (names, limits) => use((compiled) => compiled.evaluate(names, limits)) };
}

function template(compile: () => CompiledCheetahTemplate, where: LineMapper, check: boolean): CompiledCheetahTemplate {
  const use = lazily(compile, where, check);
  return {
    render: (names, limits) =>
      use((compiled) => {
        try {
          return compiled.render(names, limits);
        } catch (error) {
          if (!(error instanceof TemplateError) || error.pythonType !== 'NotFound') throw error;
          return compiled.render(addShortNames(names), limits);
        }
      }),
  };
}

/**
 * Compiles on first use, and maps compile and run errors to their source location. Mapping twice would give a wrong
 * line.
 */
function lazily<T>(compile: () => T, where: LineMapper, check: boolean): <R>(use: (compiled: T) => R) => R {
  let cached: { compiled: T } | undefined;
  const get = () => {
    cached ??= { compiled: compile() };
    return cached.compiled;
  };
  if (check) translateTemplateErrors(true, () => mapErrorLocation(where, get));
  return (use) => mapErrorLocation(where, () => use(get()));
}

type LineMapper = (line: number) => WrapperSourcePosition;

function mapErrorLocation<T>(where: LineMapper, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    const { file, line } = where(error.line);
    if (file === error.file && line === error.line) throw error;
    throw error.movedTo(file, line);
  }
}
