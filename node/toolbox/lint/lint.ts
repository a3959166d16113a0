/**
 * This folder lints tool wrappers; this file runs all the checks. Unlike the loader, the linter does not stop at the
 * first problem. Errors are constructs that this node or Galaxy rejects; warnings are likely mistakes.
 */

import { readFile } from 'node:fs/promises';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseOutputs } from '../outputs/output-xml.js';
import { parseInputs } from '../parameters/parameter-xml.js';
import type { ToolWrapperWarning } from '../problem.js';
import { getToolContainers } from '../requirements/requirements.js';
import { checkUserToolExpressionSyntax } from '../user-tool/command.js';
import type { JavaScriptIsolate } from '../user-tool/evaluation.js';
import { WorkerJsIsolate } from '../user-tool/isolate.js';
import { looksLikeUserTool, readUserTool } from '../user-tool/user-tool.js';
import { parseConfigFiles, parseEnvironment } from '../wrapper/environment-xml.js';
import { resolveToolProfileBehaviour } from '../wrapper/profile.js';
import { compileElementTemplate, type ToolTemplateCompileOptions } from '../wrapper/source-template.js';
import {
  createHashedSourceFile,
  getMacroImportRootFolder,
  ToolXmlFileReadCache,
  type WrapperSourceFile,
} from '../wrapper/sources.js';
import { parseTests } from '../wrapper/test-xml.js';
import { readTool } from '../wrapper/wrapper.js';
import { expandWrapper, hasYamlExtension } from '../wrapper/wrapper-file.js';
import { childElement, childElements, parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { type LintFinding, LintFindingCollector } from './finding.js';
import { lintParameterAndOutputNames } from './names.js';
import { lintToolXmlStructure } from './structure.js';

export type { LintFinding, LintLevel } from './finding.js';

/** Lints an XML wrapper or a YAML user tool. Rejects if the file cannot be read. */
export async function lintToolFile(
  file: string,
  isolate: JavaScriptIsolate = new WorkerJsIsolate({ clock: systemClock }),
): Promise<LintFinding[]> {
  if (hasYamlExtension(file)) return lintUserTool(await readFile(file, 'utf8'), file, isolate);
  return lintWrapper(await readFile(file), file);
}

/** Lints wrapper source, resolving imports relative to `file`. Invalid content produces findings, never a rejection. */
export async function lintWrapper(source: string | Uint8Array, file: string): Promise<LintFinding[]> {
  const findings = new LintFindingCollector();
  const wrapper: WrapperSourceFile = createHashedSourceFile(file, Buffer.from(source));
  let root: XmlElement;
  try {
    const expanded = await expandWrapper(wrapper, getMacroImportRootFolder(file, 'file'), new ToolXmlFileReadCache());
    root = expanded.root;
    if (root.name !== 'tool') {
      findings.add('error', 'no-tool', root, `the root element is <${root.name}>`, 'Use <tool> as the root element.');
      return findings.sorted(file);
    }
    lintToolXmlStructure(root, findings);
    lintParameterAndOutputNames(root, findings);
    collectLoaderErrors(root, findings, file);
    attempt(findings, file, () => {
      for (const note of readTool(expanded, { file, check: true }).head.notes) addNote(findings, note);
    });
  } catch (error) {
    addError(findings, file, error);
    return findings.sorted(file);
  }
  for (const test of parseTests(childElements(root, 'tests'))) {
    for (const problem of test.problems) {
      findings.add('warning', 'test', problem, `test ${test.number}: ${problem.message}`, 'Correct the test.');
    }
  }
  return findings.sorted(file);
}

/** Lints a GalaxyUserTool. Returns its first error or, if it is valid, its warnings. */
async function lintUserTool(text: string, file: string, isolate: JavaScriptIsolate): Promise<LintFinding[]> {
  const findings = new LintFindingCollector();
  const top = { file, line: 1 };
  if (!looksLikeUserTool(text)) {
    findings.add(
      'error',
      'no-tool',
      top,
      "the tool's class is not GalaxyUserTool",
      'Start the YAML file with "class: GalaxyUserTool".',
    );
    return findings.sorted(file);
  }
  try {
    const { head, body } = readUserTool(text, { file, check: true });
    if (body.userCommand) await checkUserToolExpressionSyntax(isolate, body.userCommand);
    if (head.help.trim() === '')
      findings.add('warning', 'help', top, 'the tool has no help', 'Describe the tool under the key "help".');
    if (getToolContainers(head).length === 0) {
      findings.add(
        'warning',
        'container',
        top,
        'the tool has no container',
        'Set "container": users cannot add a tool without one.',
      );
    }
    if (body.tests.length === 0)
      findings.add('warning', 'tests', top, 'the tool has no tests', 'Add a test under the key "tests".');
    for (const test of body.tests) {
      for (const problem of test.problems) {
        findings.add('warning', 'test', problem, `test ${test.number}: ${problem.message}`, 'Correct the test.');
      }
    }
  } catch (error) {
    addError(findings, file, error);
  }
  return findings.sorted(file);
}

/** Returns the templates' Python version. Falls back to 3 for an invalid profile, which is reported separately. */
function getPythonVersion(root: XmlElement): 2 | 3 {
  try {
    return resolveToolProfileBehaviour(root.attributes.profile, root.attributes.python_template_version, root).python;
  } catch {
    return 3;
  }
}

/** Parses each part of the wrapper separately, so that one loader error does not hide the others. */
function collectLoaderErrors(root: XmlElement, findings: LintFindingCollector, file: string): void {
  const sanitize = parseXmlBoolean(childElement(root, 'options')?.attributes.sanitize, true);
  const rendering: ToolTemplateCompileOptions = { check: true, python: getPythonVersion(root) };
  const inputs = childElement(root, 'inputs');
  for (const child of childElements(inputs)) {
    attempt(findings, file, () => parseInputs({ ...(inputs as XmlElement), children: [child] }, { sanitize }));
  }
  const outputs = childElement(root, 'outputs');
  const takesValues = root.attributes.tool_type === 'expression';
  for (const child of childElements(outputs)) {
    const one = { ...(outputs as XmlElement), children: [child] };
    attempt(findings, file, () => {
      for (const { refusal } of parseOutputs(one, { ...rendering, trimFromWorkDir: true, takesValues })) {
        if (refusal) throw refusal;
      }
    });
  }
  const command = childElement(root, 'command');
  if (command) attempt(findings, file, () => compileElementTemplate(command, rendering));
  for (const [name, parse] of [
    ['configfiles', parseConfigFiles],
    ['environment_variables', (one: XmlElement) => parseEnvironment(one, rendering, root.attributes.tool_type)],
  ] as const) {
    const parent = childElement(root, name);
    for (const child of childElements(parent)) {
      attempt(findings, file, () => parse({ ...(parent as XmlElement), children: [child] }, rendering));
    }
  }
}

function attempt(findings: LintFindingCollector, file: string, work: () => unknown): void {
  try {
    work();
  } catch (error) {
    addError(findings, file, error);
  }
}

/** Adds a loader warning, unless its line already has a finding. */
function addNote(findings: LintFindingCollector, { file, line, message, mend }: ToolWrapperWarning): void {
  if (findings.has({ file, line })) return;
  if (mend !== undefined) {
    findings.add('warning', 'no-effect', { file, line }, message, mend);
    return;
  }
  findings.add('info', 'no-effect', { file, line }, message, 'No change is needed to run the tool on this node.');
}

function addError(findings: LintFindingCollector, file: string, error: unknown): void {
  if (!isDomainError(error)) throw error;
  const { data, code, mend } = error;
  const spot = {
    file: typeof data.file === 'string' && data.file !== '' ? data.file : file,
    line: typeof data.line === 'number' ? data.line : 1,
    ...(typeof data.column === 'number' ? { column: data.column } : {}),
  };
  const detail = data.reason ?? (data.what === undefined ? undefined : `${data.what} is not supported by this node`);
  const message = code === 'toolbox/wrapper' || code === 'toolbox/unsupported' ? String(detail) : error.message;
  findings.add('error', code.replace('toolbox/', ''), spot, message, mend);
}
