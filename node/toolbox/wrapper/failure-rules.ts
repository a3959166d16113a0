/** Builds the rules that detect job failure, from `<stdio>`, `detect_errors` and the profile's default. */
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import { compilePythonPattern } from '../parameters/python-pattern.js';
import type { ToolWrapperWarning } from '../problem.js';
import type { ToolFailureRule } from '../tool.js';
import type { ToolProfileBehaviour } from './profile.js';
import { childElements, type XmlElement } from './wrapper-xml.js';

/** Finite limits for open-ended exit code ranges, because the rules are serialised for another process. */
const LOWEST = -2147483648;
const HIGHEST = 2147483647;
type Level = ToolFailureRule['level'];

const nonZero: ToolFailureRule[] = [
  { when: 'exit-code', from: 1, to: HIGHEST, level: 'fatal', description: '' },
  { when: 'exit-code', from: LOWEST, to: -1, level: 'fatal', description: '' },
];

const output = (pattern: string, level: Level, description: string): ToolFailureRule => ({
  when: 'output',
  source: 'both',
  pattern,
  level,
  description,
});

const AGGRESSIVE: ToolFailureRule[] = [
  output('MemoryError', 'fatal_oom', 'Out of memory error occurred'),
  output('std::bad_alloc', 'fatal_oom', 'Out of memory error occurred'),
  output('java.lang.OutOfMemoryError', 'fatal_oom', 'Out of memory error occurred'),
  output('Out of memory', 'fatal_oom', 'Out of memory error occurred'),
  output('exception:', 'fatal', ''),
  output('error:', 'fatal', ''),
];

const ANY_STDERR: ToolFailureRule = {
  when: 'output',
  source: 'stderr',
  pattern: '[\\s\\S]',
  level: 'fatal',
  description: 'The tool wrote to standard error',
};

/**
 * Builds a tool's failure rules as Galaxy does: `<stdio>` first, then those of `detect_errors`, or the profile's
 * default if there is neither. If no rules result, any output on standard error is a failure.
 */
export function parseFailureRules(
  command: XmlElement | undefined,
  stdio: readonly XmlElement[],
  profile: Pick<ToolProfileBehaviour, 'stderrIsFailure'>,
  notes: ToolWrapperWarning[],
): ToolFailureRule[] {
  const own = stdio.flatMap((one) => childElements(one)).flatMap((child) => parseRule(child, notes));
  const rules = [...own, ...getDetectErrorsRules(command, stdio.length > 0, profile)];
  return rules.length > 0 ? rules : [ANY_STDERR];
}

function getDetectErrorsRules(
  command: XmlElement | undefined,
  hasStdio: boolean,
  profile: Pick<ToolProfileBehaviour, 'stderrIsFailure'>,
): ToolFailureRule[] {
  const detect = command?.attributes.detect_errors || 'default';
  switch (detect) {
    case 'default':
      return hasStdio || profile.stderrIsFailure ? [] : nonZero;
    case 'exit_code':
      return [...outOfMemory(command), ...nonZero];
    case 'aggressive':
      return [...AGGRESSIVE, ...nonZero];
    default:
      throw unsupportedFeatureError(`detect_errors="${detect}"`, command as XmlElement);
  }
}

function outOfMemory(command: XmlElement | undefined): ToolFailureRule[] {
  const written = command?.attributes.oom_exit_code;
  if (command === undefined || written === undefined) return [];
  const code = Number(written);
  if (written.trim() === '' || !Number.isInteger(code)) {
    throw invalidWrapperError(`oom_exit_code="${written}" is not a whole number`, command);
  }
  return [{ when: 'exit-code', from: code, to: code, level: 'fatal_oom', description: 'Out of memory error occurred' }];
}

function parseRule(given: XmlElement, notes: ToolWrapperWarning[]): ToolFailureRule[] {
  const { file, line } = given;
  const level = levelOf(given);
  const description = given.attributes.desc ?? given.attributes.description ?? '';
  if (given.name === 'exit_code') return [{ when: 'exit-code', ...rangeOf(given), level, description }];
  if (given.name !== 'regex') {
    notes.push({ file, line, message: `<${given.name}> in <stdio> is not known` });
    return [];
  }
  const { match } = given.attributes;
  if (match === undefined) throw invalidWrapperError('a <regex> has no match attribute', given);
  // Compile only to validate the pattern at load time; the rule carries its Python source.
  compilePythonPattern(match, given);
  return [{ when: 'output', source: sourceOf(given), pattern: match, level, description }];
}

/**
 * Parses which streams a `<regex>` searches: `stdout`, `output`, `stderr`, `error`, `both`, or a list. Defaults to
 * both.
 */
function sourceOf(given: XmlElement): 'stdout' | 'stderr' | 'both' {
  const { src, source, sources } = given.attributes;
  const streams = (src ?? source ?? sources ?? 'both').toLowerCase();
  const [out, err] = [
    streams.includes('out') || streams.includes('both'),
    streams.includes('err') || streams.includes('both'),
  ];
  if (out === err) return 'both';
  return out ? 'stdout' : 'stderr';
}

/** Parses a rule's error level. As in Galaxy, unknown levels are fatal. */
function levelOf(given: XmlElement): Level {
  const text = (given.attributes.level ?? 'fatal').toLowerCase();
  if (/log|none/.test(text)) return 'log';
  if (text.includes('qc')) return 'qc';
  if (text.includes('warning')) return 'warning';
  return text.includes('fatal_oom') ? 'fatal_oom' : 'fatal';
}

/** Parses an exit code range: `1`, `1:5`, `1:`, `:-1` or `:`. */
function rangeOf(given: XmlElement): { from: number; to: number } {
  const text = (given.attributes.range ?? given.attributes.value ?? '').replace(/\s+/g, '');
  const found = /^(?:(-?\d+)|(-?\d*):(-?\d*))$/.exec(text);
  if (!found) throw invalidWrapperError(`the exit code range "${text}" is not valid`, given);
  if (found[1] !== undefined) return { from: Number(found[1]), to: Number(found[1]) };
  const from = found[2] ? Number(found[2]) : LOWEST;
  const to = found[3] ? Number(found[3]) : HIGHEST;
  if (from > to) throw invalidWrapperError(`the exit code range "${text}" is empty`, given);
  return { from, to };
}
