/** Lints a wrapper for unknown or missing elements and attributes. */
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';
import {
  compareToolProfileVersions,
  NEWEST_TOOL_PROFILE,
  OLDEST_TOOL_PROFILE,
  TOOL_PROFILE_BEHAVIOUR_CHANGES,
} from '../wrapper/profile.js';
import { childElement, childElements, elementText, isElement, type XmlElement } from '../wrapper/wrapper-xml.js';
import type { LintFindingCollector } from './finding.js';
import { TEST_ASSERTION_NAMES, WRAPPER_ELEMENT_SCHEMAS } from './schema.js';

/** Profiles older than this are reported, because they enable surprising legacy behaviour. */
const RECENT_PROFILE = '20.09';
const TOKEN = /@[A-Z][A-Z0-9_]{1,60}@/;

export function lintToolXmlStructure(root: XmlElement, findings: LintFindingCollector): void {
  walk(root, 'tool', findings);
  lintHead(root, findings);
  lintTokens(root, findings);
}

function walk(given: XmlElement, kindName: string, findings: LintFindingCollector): void {
  const kind = WRAPPER_ELEMENT_SCHEMAS.get(kindName);
  if (!kind) return;
  for (const name of Object.keys(given.attributes)) {
    if (kind.attributes.has(name) || kind.attributes.has('*') || name.startsWith('xmlns') || name.startsWith('xml:'))
      continue;
    const near = findClosestName(name, kind.attributes);
    findings.add(
      'warning',
      'unknown-attribute',
      given,
      `unknown attribute "${name}" on <${given.name}>`,
      near === undefined ? 'Remove the attribute.' : `Did you mean ${near}=?`,
    );
  }
  if (given.name === 'param') lintDefaultRange(given, findings);
  for (const child of childElements(given)) {
    if (kindName === 'assertions') {
      lintAssertion(child, findings);
      continue;
    }
    if (kind.children === undefined) continue;
    const next = kind.children.get(child.name);
    if (next !== undefined) walk(child, next, findings);
    else if (child.name === 'yield') {
      findings.add('info', 'empty-yield', child, '<yield> is outside a macro', 'Remove the <yield>.');
    } else {
      const near = findClosestName(child.name, kind.children.keys());
      findings.add(
        'warning',
        'unknown-element',
        child,
        `<${child.name}> is not allowed in <${given.name}>`,
        near === undefined ? 'Remove the element, or move it to the correct parent.' : `Write <${near}>.`,
      );
    }
  }
}

function lintDefaultRange(param: XmlElement, findings: LintFindingCollector): void {
  const { type, value = '', min = '', max = '' } = param.attributes;
  if (type !== 'integer' && type !== 'float') return;
  const number = Number.parseFloat(value);
  if (number < Number.parseFloat(min) || number > Number.parseFloat(max)) {
    const problem = `value="${value}" is not between min and max`;
    findings.add('warning', 'default-range', param, problem, 'Correct it, or users must always enter another value.');
  }
}

function lintAssertion(given: XmlElement, findings: LintFindingCollector): void {
  if (!TEST_ASSERTION_NAMES.has(given.name)) {
    const near = findClosestName(given.name, TEST_ASSERTION_NAMES);
    findings.add(
      'warning',
      'unknown-assertion',
      given,
      `<${given.name}> is not a known assertion`,
      near === undefined ? 'Use one of has_text, has_line, has_n_lines, has_size, …' : `Write <${near}>.`,
    );
  }
  for (const child of childElements(given)) lintAssertion(child, findings);
}

function lintHead(root: XmlElement, findings: LintFindingCollector): void {
  const { id, name, version, profile } = root.attributes;
  const missing = (level: 'error' | 'warning', what: string, mend: string) =>
    findings.add(level, `no-${what.replace(/[<>]/g, '')}`, root, `the tool has no ${what}`, mend);
  if (!id) missing('error', 'id', 'Add an id, such as id="my_tool".');
  else if (/\s/.test(id))
    findings.add('warning', 'id-blank', root, `the id "${id}" contains whitespace`, 'Use letters, digits and _.');
  if (!name) missing('warning', 'name', 'Add a name attribute: users search for tools by name.');
  if (!version) {
    const isLoaded = isOlder(profile, '16.04');
    missing(isLoaded ? 'warning' : 'error', 'version', 'Add a version, such as version="1.0+galaxy0".');
  }
  if (!childElement(root, 'command') && root.attributes.tool_type === undefined) {
    missing('error', '<command>', 'Add a <command> with the command line to run.');
  }
  if (elementText(childElement(root, 'description')).trim() === '')
    missing('warning', '<description>', 'Add a short <description> of what the tool does.');
  if (elementText(childElement(root, 'help')).trim() === '')
    missing('warning', '<help>', 'Add a <help> that describes the tool, its inputs and its outputs.');
  // Data source tools need no tests, because their data comes from an external site.
  if (
    !['node', 'data_source'].includes(root.attributes.tool_type ?? '') &&
    childElements(childElement(root, 'tests'), 'test').length === 0
  )
    missing('warning', '<tests>', 'Add a <test> to verify that the tool works.');
  if (root.attributes.tool_type !== 'node' && childElements(childElement(root, 'citations'), 'citation').length === 0)
    missing('warning', '<citations>', 'Add a citation, such as <citation type="doi">.');
  if (!childElement(root, 'outputs')) missing('warning', '<outputs>', "Declare the tool's results in <outputs>.");
  lintProfile(root, profile, findings);
  for (const child of new Set(childElements(root).map((one) => one.name))) {
    const [, second] = childElements(root, child);
    if (second && child !== 'macros' && child !== 'stdio') {
      findings.add(
        'warning',
        'twice',
        second,
        `<${child}> appears more than once; only the first is used`,
        'Merge the duplicate elements.',
      );
    }
  }
}

/** Whether a wrapper's profile is valid and older than `since`. */
function isOlder(profile: string | undefined, since: string): boolean {
  const written = profile?.trim() || OLDEST_TOOL_PROFILE;
  return /^\d+(?:\.\d+)+$/.test(written) && compareToolProfileVersions(written, since) < 0;
}

function lintProfile(root: XmlElement, profile: string | undefined, findings: LintFindingCollector): void {
  const written = profile ?? OLDEST_TOOL_PROFILE;
  if (!/^\d+(?:\.\d+)+$/.test(written)) return;
  if (compareToolProfileVersions(written, RECENT_PROFILE) >= 0) return;
  const since = TOOL_PROFILE_BEHAVIOUR_CHANGES.filter(
    (change) =>
      compareToolProfileVersions(written, change.since) < 0 &&
      compareToolProfileVersions(change.since, RECENT_PROFILE) <= 0,
  );
  findings.add(
    'info',
    'old-profile',
    root,
    `${profile === undefined ? 'no profile is set, so it defaults to' : 'the profile is'} ${written}`,
    `Changes in later profiles: ${since.map(({ what }) => what).join('; ')}. Set profile="${RECENT_PROFILE}" or later, up to ${NEWEST_TOOL_PROFILE}.`,
  );
}

/** Warns about tokens such as `@VERSION@` that no `<token>` defines. */
function lintTokens(root: XmlElement, findings: LintFindingCollector): void {
  const visit = (node: XmlElement, inTests: boolean): void => {
    const report = (text: string, line: number, file: string) => {
      const found = TOKEN.exec(text)?.[0];
      if (found === undefined || inTests) return;
      findings.add(
        'warning',
        'token-left',
        { file, line },
        `the token ${found} is not defined`,
        `Add <token name="${found}"> to <macros>, or correct its name.`,
      );
    };
    for (const value of Object.values(node.attributes)) report(value, node.line, node.file);
    for (const child of node.children) {
      if (isElement(child)) visit(child, inTests || child.name === 'tests');
      else
        for (const [index, line] of child.text.split('\n').entries()) {
          const spot = child.lines?.[index] ?? { file: child.file, line: child.line + index };
          report(line, spot.line, spot.file);
        }
    }
  };
  visit(root, false);
}
