/** Parses a wrapper's `<environment_variables>` and `<configfiles>`. */
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import type { ToolEnvironmentVariable, ToolJobConfigFileDefinition } from '../loaded.js';
import { ENTRY_POINT_PATH_INJECT_VALUE, INTERACTIVE_TOOL_TYPE } from './entry-point-xml.js';
import { compileElementTemplate, type ToolTemplateCompileOptions } from './source-template.js';
import { childElements, elementText, parseXmlBoolean, type XmlElement } from './wrapper-xml.js';

export function parseEnvironment(
  parent: XmlElement | undefined,
  rendering: ToolTemplateCompileOptions,
  toolType?: string,
): ToolEnvironmentVariable[] {
  return childElements(parent, 'environment_variable').flatMap((child) => {
    const { name, inject } = child.attributes;
    // Variables that receive an entry point's path are handled in entry-point-xml.ts.
    const isPath = inject === ENTRY_POINT_PATH_INJECT_VALUE && toolType === INTERACTIVE_TOOL_TYPE;
    if (inject !== undefined && inject !== '' && !isPath) {
      // Never inject the user's API key or token: the job could then impersonate the user on any node.
      throw unsupportedFeatureError(`inject="${inject}" (passing the user's secrets or addresses to the job)`, child);
    }
    if (!name || !/^[A-Za-z_]\w*$/.test(name))
      throw invalidWrapperError(`"${name ?? ''}" is not a valid environment variable name`, child);
    if (isPath) return [];
    return {
      name,
      template: compileElementTemplate(child, rendering),
      strip: parseXmlBoolean(child.attributes.strip, false),
    };
  });
}

const DATA_STYLES = new Set(['', 'paths', 'staging_path_and_source_path']);

export function parseConfigFiles(
  parent: XmlElement | undefined,
  rendering: ToolTemplateCompileOptions,
): ToolJobConfigFileDefinition[] {
  return childElements(parent).map((child, index): ToolJobConfigFileDefinition => {
    const { filename, name = filename ?? `config_${index}` } = child.attributes;
    if (filename !== undefined && !/^\w[\w.-]*$/.test(filename)) {
      throw invalidWrapperError(`"${filename}" is not a valid config file name`, child);
    }
    if (!/^\w[\w.-]*$/.test(name)) throw invalidWrapperError(`"${name}" is not a valid config file name`, child);
    switch (child.name) {
      case 'configfile':
        return { kind: 'template', name, filename, template: compileElementTemplate(child, rendering) };
      case 'inputs': {
        const style = child.attributes.data_style ?? '';
        if (!DATA_STYLES.has(style)) throw unsupportedFeatureError(`data_style="${style}"`, child);
        if (elementText(child).trim() !== '')
          throw unsupportedFeatureError('<inputs> with text in <configfiles>', child);
        return {
          kind: 'inputs',
          name: child.attributes.name ?? filename ?? 'inputs',
          filename,
          dataStyle: style === '' ? 'none' : (style as 'paths' | 'staging_path_and_source_path'),
          spot: { file: child.file, line: child.line },
        };
      }
      default:
        throw unsupportedFeatureError(`<${child.name}> in <configfiles>`, child);
    }
  });
}
