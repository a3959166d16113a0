/** Lints names in a wrapper: undeclared or duplicate parameters, unnamed outputs, and unquoted text parameters. */
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';
import { getParameterName } from '../parameters/parameter-xml.js';
import {
  childElement,
  childElements,
  elementText,
  getTextLineLocation,
  parseXmlBoolean,
  type XmlElement,
} from '../wrapper/wrapper-xml.js';
import type { LintFindingCollector } from './finding.js';

/** Variables that are predefined in every template. */
const PREDEFINED = new Set(
  (
    'tool input_values input output on_string dbkey chromInfo userId userEmail GALAXY_DATA_INDEX_DIR GALAXY_ROOT_DIR ' +
    'GALAXY_URL GALAXY_SLOTS __tool_directory__ __table_program__ __galaxy_url__ __user__ __user_id__ __user_email__ __user_name__ ' +
    '__history_id__ __root_dir__ __app__ __datatypes_config__ __admin_users__ __new_file_path__ ' +
    '__tool_data_path__ __get_data_table_entry__ __local_working_directory__ __job_id__ __request_id__ ' +
    '__admin_mail__ __compute_cache_path__ dataset_collector_descriptions self os sys exists'
  ).split(' '),
);
const BUILTIN = new Set(
  (
    'abs all any ascii basestring bool bytes callable chr dict dir divmod enumerate filter float format frozenset ' +
    'getattr getVar hasattr hash hex id int isinstance len list long map max min next None True False not object ' +
    'open ord pow print range raw_input repr reversed round set slice sorted str sum tuple type unicode varExists ' +
    'vars xrange zip in is and or if else for lambda import from as Exception ValueError KeyError TypeError'
  ).split(' '),
);
const PLACEHOLDER = /(?<!\\)\$(?:\{\s*)?([A-Za-z_]\w*)/g;

interface DeclaredNames {
  names: Set<string>;
  texts: Set<string>;
  /** Parameters that accept multiple datasets, for which `$input1` is the first dataset of `input`. */
  several: Set<string>;
}

export function lintParameterAndOutputNames(root: XmlElement, findings: LintFindingCollector): void {
  const declared: DeclaredNames = { names: new Set(), texts: new Set(), several: new Set() };
  collect(childElement(root, 'inputs'), declared, findings);
  lintOutputs(root, declared, findings);
  for (const file of childElements(childElement(root, 'configfiles'))) {
    const name = file.attributes.name ?? file.attributes.filename;
    if (name !== undefined) declared.names.add(name);
    else if (file.name === 'inputs') declared.names.add('inputs');
  }
  // Treat variables assigned in any template as declared everywhere; the linter does not track order or scope.
  const templates = [
    childElement(root, 'command'),
    ...childElements(childElement(root, 'configfiles'), 'configfile'),
  ].filter((one): one is XmlElement => one !== undefined);
  for (const template of [...templates, ...childElements(childElement(root, 'environment_variables'))]) {
    for (const name of findAssignedNames(elementText(template))) declared.names.add(name);
  }
  for (const name of Object.keys(root.attributes)) if (name.startsWith('token_')) declared.names.add(name);
  for (const template of templates) lintUndeclared(template, declared, findings);
  const command = childElement(root, 'command');
  if (command) lintUnquoted(command, declared, findings);
}

function collect(parent: XmlElement | undefined, declared: DeclaredNames, findings: LintFindingCollector): void {
  const siblings = new Map<string, XmlElement>();
  for (const child of childElements(parent)) {
    if (child.name === 'when' || child.name === 'page') {
      collect(child, declared, findings);
      continue;
    }
    if (!['param', 'conditional', 'repeat', 'section'].includes(child.name)) continue;
    const name = getParameterName(child);
    if (name === undefined) {
      findings.add('error', 'no-name', child, `<${child.name}> has no name`, 'Add a name attribute.');
      continue;
    }
    const previous = siblings.get(name);
    if (previous) {
      findings.add(
        'warning',
        'name-twice',
        child,
        `"${name}" is already declared on line ${previous.line}`,
        'Rename one of the parameters.',
      );
    }
    siblings.set(name, child);
    declared.names.add(name);
    for (const conversion of childElements(child, 'conversion')) declared.names.add(conversion.attributes.name ?? '');
    if (parseXmlBoolean(child.attributes.multiple, false)) declared.several.add(name);
    if (child.name !== 'param') collect(child, declared, findings);
    else if (child.attributes.type === 'text') declared.texts.add(name);
    if (child.name === 'param' && !child.attributes.type) {
      findings.add(
        'error',
        'no-type',
        child,
        `the parameter "${name}" has no type`,
        'Add a type attribute, such as type="text", "integer" or "data".',
      );
    }
    if (
      child.name === 'param' &&
      child.attributes.type === 'boolean' &&
      parseXmlBoolean(child.attributes.optional, false)
    ) {
      findings.add(
        'info',
        'optional-boolean',
        child,
        `the boolean "${name}" is optional`,
        'Remove the optional attribute: a boolean always has a value.',
      );
    }
    if (child.name === 'conditional') lintConditional(child, name, findings);
  }
}

function lintConditional(given: XmlElement, name: string, findings: LintFindingCollector): void {
  const [test] = childElements(given, 'param');
  if (test?.attributes.type !== 'select' || childElements(test, 'options').length > 0) return;
  const values = new Set(childElements(test, 'option').map((one) => one.attributes.value ?? elementText(one).trim()));
  const cases = new Set(childElements(given, 'when').flatMap((one) => one.attributes.value ?? []));
  for (const value of values) {
    if (!cases.has(value)) {
      findings.add(
        'warning',
        'no-when',
        given,
        `"${name}" has no <when value="${value}">`,
        `Add <when value="${value}"/>.`,
      );
    }
  }
  for (const when of childElements(given, 'when')) {
    const { value } = when.attributes;
    if (value === undefined)
      findings.add(
        'error',
        'no-value',
        when,
        'a <when> has no value',
        'Add a value attribute that matches one of the options.',
      );
    else if (!values.has(value)) {
      findings.add(
        'warning',
        'unknown-when',
        when,
        `"${name}" has no option "${value}"`,
        'Correct the value, or remove the <when>.',
      );
    }
  }
}

function lintOutputs(root: XmlElement, declared: DeclaredNames, findings: LintFindingCollector): void {
  const seen = new Map<string, XmlElement>();
  const inputs = new Set(declared.names);
  for (const output of childElements(childElement(root, 'outputs'))) {
    const { name } = output.attributes;
    if (!name) {
      findings.add('error', 'no-name', output, `a <${output.name}> in <outputs> has no name`, 'Add a name attribute.');
      continue;
    }
    const previous = seen.get(name);
    if (previous) {
      findings.add(
        'warning',
        'name-twice',
        output,
        `the output "${name}" is already declared on line ${previous.line}`,
        'Rename one of the outputs.',
      );
    } else if (inputs.has(name)) {
      findings.add(
        'warning',
        'name-of-input',
        output,
        `the output "${name}" has the same name as a parameter`,
        'Rename the output.',
      );
    }
    seen.set(name, output);
    declared.names.add(name);
  }
}

/** Returns the variables that a template defines through #set, #for, #import, #def, lambdas and comprehensions. */
function findAssignedNames(text: string): string[] {
  const names: string[] = [];
  const add = (list: string | undefined) => {
    for (const name of (list ?? '').matchAll(/[A-Za-z_]\w*/g)) names.push(name[0]);
  };
  for (const found of text.matchAll(/#\s*set\s+(?:global\s+)?\$?\(?\s*([^=#\n]*?)\)?\s*[-+*/%|&]?=/g)) add(found[1]);
  for (const found of text.matchAll(/\bfor\s+([^#\n]{1,200}?)\s+in\b/g)) add(found[1]);
  for (const found of text.matchAll(/(?:#\s*|#\s*silent\s+)(?:import|from)\s+([^\n#]{1,300})/g)) add(found[1]);
  for (const found of text.matchAll(/<%(?!=)([\s\S]{0,2000}?)%>/g)) add(found[1]);
  for (const found of text.matchAll(/#\s*(?:def|block)\s+\$?(\w+)\s*(?:\(([^)\n]{0,300})\))?/g))
    add(`${found[1]} ${found[2] ?? ''}`);
  for (const found of text.matchAll(/\blambda\s+([^:\n]{1,100}):/g)) add(found[1]);
  for (const found of text.matchAll(/#\s*(?:silent|except)\b[^\n]{0,200}?(?:\bas\s+)?(\w+)\s*=?/g)) add(found[1]);
  return names;
}

function lintUndeclared(template: XmlElement, declared: DeclaredNames, findings: LintFindingCollector): void {
  for (const [index, line] of templateLines(template)) {
    for (const found of line.matchAll(PLACEHOLDER)) {
      const name = found[1] as string;
      if (declared.names.has(name) || PREDEFINED.has(name) || BUILTIN.has(name) || name.startsWith('__')) continue;
      if (declared.several.has(name.replace(/\d+$/, ''))) continue;
      const near = findClosestName(name, declared.names);
      findings.add(
        'error',
        'undeclared',
        getTextLineLocation(template, index),
        `$${name} is used but not declared`,
        near === undefined
          ? `Declare it in <inputs>, or write \\$${name} if it is a shell variable.`
          : `Write $${near}.`,
      );
    }
  }
}

/** Warns about unquoted text parameters in the command, which the shell would split at spaces. */
function lintUnquoted(command: XmlElement, declared: DeclaredNames, findings: LintFindingCollector): void {
  for (const [index, line] of templateLines(command)) {
    if (/^\s*#/.test(line)) continue;
    let quote = '';
    for (let at = 0; at < line.length; at++) {
      const next = line[at] as string;
      if (next === '\\') at++;
      else if (quote === '' && (next === "'" || next === '"')) quote = next;
      else if (next === quote) quote = '';
      else if (next === '$' && quote === '') {
        const path = /^\$\{?\s*((?:[A-Za-z_]\w*\.)*([A-Za-z_]\w*))/.exec(line.slice(at, at + 300));
        const name = path?.[2];
        if (name === undefined || !declared.texts.has(name)) continue;
        findings.add(
          'warning',
          'unquoted-text',
          { ...getTextLineLocation(command, index), column: at + 1 },
          `the text parameter $${path?.[1]} is not quoted`,
          `Write '$${path?.[1]}'.`,
        );
      }
    }
  }
}

/** Returns a template's lines with their indexes, without comments. */
function templateLines(template: XmlElement): [number, string][] {
  return elementText(template)
    .replace(/#\*[\s\S]*?\*#/g, (comment) => comment.replace(/[^\n]/g, ' '))
    .replace(/#raw\b[\s\S]*?#end raw/g, (raw) => raw.replace(/[^\n]/g, ' '))
    .split('\n')
    .map((line, index): [number, string] => [index, line.replace(/(^|\s)##.*$/, '$1')]);
}
