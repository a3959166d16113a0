/** Parses a wrapper's `<environment_variables>` and `<configfiles>`. */
import { malformed, unsupported } from '../errors.js';
import type { ConfigFile, EnvironmentVariable } from '../loaded.js';
import { INJECT_PATH, INTERACTIVE } from './entry-point-xml.js';
import { type Rendering, templateIn } from './source-template.js';
import { elements, flag, textOf, type XmlElement } from './wrapper-xml.js';

export function parseEnvironment(
  parent: XmlElement | undefined,
  rendering: Rendering,
  toolType?: string,
): EnvironmentVariable[] {
  return elements(parent, 'environment_variable').flatMap((child) => {
    const { name, inject } = child.attributes;
    // Variables that receive an entry point's path are handled in entry-point-xml.ts.
    const isPath = inject === INJECT_PATH && toolType === INTERACTIVE;
    if (inject !== undefined && inject !== '' && !isPath) {
      // Never inject the user's API key or token: the job could then impersonate the user on any node.
      throw unsupported(`inject="${inject}" (passing the user's secrets or addresses to the job)`, child);
    }
    if (!name || !/^[A-Za-z_]\w*$/.test(name))
      throw malformed(`"${name ?? ''}" is not a valid environment variable name`, child);
    if (isPath) return [];
    return { name, template: templateIn(child, rendering), strip: flag(child.attributes.strip, false) };
  });
}

const DATA_STYLES = new Set(['', 'paths', 'staging_path_and_source_path']);

export function parseConfigFiles(parent: XmlElement | undefined, rendering: Rendering): ConfigFile[] {
  return elements(parent).map((child, index): ConfigFile => {
    const { filename, name = filename ?? `config_${index}` } = child.attributes;
    if (filename !== undefined && !/^\w[\w.-]*$/.test(filename)) {
      throw malformed(`"${filename}" is not a valid config file name`, child);
    }
    if (!/^\w[\w.-]*$/.test(name)) throw malformed(`"${name}" is not a valid config file name`, child);
    switch (child.name) {
      case 'configfile':
        return { kind: 'template', name, filename, template: templateIn(child, rendering) };
      case 'inputs': {
        const style = child.attributes.data_style ?? '';
        if (!DATA_STYLES.has(style)) throw unsupported(`data_style="${style}"`, child);
        if (textOf(child).trim() !== '') throw unsupported('<inputs> with text in <configfiles>', child);
        return {
          kind: 'inputs',
          name: child.attributes.name ?? filename ?? 'inputs',
          filename,
          dataStyle: style === '' ? 'none' : (style as 'paths' | 'staging_path_and_source_path'),
          spot: { file: child.file, line: child.line },
        };
      }
      default:
        throw unsupported(`<${child.name}> in <configfiles>`, child);
    }
  });
}
