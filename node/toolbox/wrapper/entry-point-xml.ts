/**
 * Parses an interactive tool's `<entry_points>`: its web servers, and the environment variables that receive their
 * paths.
 */
import { invalidWrapperError } from '../errors.js';
import type { ToolWrapperWarning } from '../problem.js';
import type { InteractiveToolEntryPointSpec } from '../tool.js';
import { compileAttributeTemplate, type ToolTemplateCompileOptions } from './source-template.js';
import { childElement, childElements, elementText, parseXmlBoolean, type XmlElement } from './wrapper-xml.js';

export const INTERACTIVE_TOOL_TYPE = 'interactive';
export const ENTRY_POINT_PATH_INJECT_VALUE = 'entry_point_path_for_label';

const ENTRY_POINTS_MAX = 16;
const HEADER_NAME = /^[A-Za-z][A-Za-z0-9-]{0,99}$/;
/** Headers that must not carry the entry point's path, because they control routing, framing or cookies. */
const RESERVED_HEADER = /^(host|connection|upgrade|content-length|transfer-encoding|cookie)$/i;

export function parseEntryPoints(
  root: XmlElement,
  rendering: ToolTemplateCompileOptions,
  notes: ToolWrapperWarning[],
): InteractiveToolEntryPointSpec[] {
  const given = childElements(childElement(root, 'entry_points'), 'entry_point');
  if (given.length === 0 || given.length > ENTRY_POINTS_MAX) {
    const reason = `tool_type="${INTERACTIVE_TOOL_TYPE}" needs 1 to ${ENTRY_POINTS_MAX} <entry_point> in <entry_points>`;
    throw invalidWrapperError(reason, root);
  }
  const points = given.map((one) => entryPointOf(one, root.attributes.name ?? '', rendering, notes));
  for (const variable of childElements(childElement(root, 'environment_variables'), 'environment_variable')) {
    if (variable.attributes.inject !== ENTRY_POINT_PATH_INJECT_VALUE) continue;
    const wanted = elementText(variable).trim();
    const point = points.find(({ label }) => label === wanted);
    if (point === undefined) throw invalidWrapperError(`no <entry_point> has the label "${wanted}"`, variable);
    point.variables.push(variable.attributes.name ?? '');
  }
  return points;
}

function entryPointOf(
  given: XmlElement,
  toolName: string,
  rendering: ToolTemplateCompileOptions,
  notes: ToolWrapperWarning[],
): InteractiveToolEntryPointSpec {
  const { attributes, file, line } = given;
  const port = elementText(childElement(given, 'port')).trim();
  if (!/^[1-9]\d{0,4}$/.test(port) || Number(port) > 65_535) {
    throw invalidWrapperError(`the <port> of an <entry_point> must be a number from 1 to 65535, not "${port}"`, given);
  }
  const pathHeader = attributes.requires_path_in_header_named?.trim();
  if (pathHeader && (!HEADER_NAME.test(pathHeader) || RESERVED_HEADER.test(pathHeader))) {
    throw invalidWrapperError(`"${pathHeader}" is not an allowed header name for requires_path_in_header_named`, given);
  }
  if (parseXmlBoolean(attributes.requires_domain, true)) {
    notes.push({
      file,
      line,
      message:
        'the entry point requires its own domain but is served under a path, so links that begin with / will not work',
      mend: 'Make the tool serve under its entry point path, and set requires_domain="False".',
    });
  }
  const name = attributes.name?.trim() || toolName;
  const url = elementText(childElement(given, 'url')).trim();
  for (const text of [name, url]) compileAttributeTemplate(text, given, rendering);
  const label = attributes.label?.trim();
  return {
    name,
    ...(label ? { label } : {}),
    port: Number(port),
    url,
    keepsPath: parseXmlBoolean(attributes.requires_path_in_url, false),
    ...(pathHeader ? { pathHeader } : {}),
    variables: [],
    spot: { file, line },
  };
}
