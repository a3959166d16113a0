/** Converts Galaxy's job_conf.xml to the structure of job_conf.yml, which the rest of this folder reads. */
import { dirname } from 'node:path';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import type { AdminFiles } from '../../formats/admin-files.js';
import { expandMacros } from '../../toolbox/wrapper/macros.js';
import {
  createHashedSourceFile,
  createImportResolver,
  readToolMacroImports,
  type ToolWrapperSourceFiles,
  ToolXmlFileReadCache,
} from '../../toolbox/wrapper/sources.js';
import {
  childElement,
  childElements,
  elementText,
  parseXml,
  parseXmlBoolean,
  type XmlElement,
} from '../../toolbox/wrapper/wrapper-xml.js';
import { type JobRoutingProblemCollector, jobRoutingErrors } from './problems.js';
import { isMapping, type JobRoutingYamlSource } from './source.js';

/** Where `from_environ` and `from_config` find their values. */
export interface JobConfXmlVariables {
  environ: Readonly<Record<string, unknown>>;
  config: Readonly<Record<string, unknown>>;
}

/**
 * Reads a job_conf.xml with its macro files, which may be in its folder or below the folder above.
 * @throws `routing/malformed`
 */
export async function readJobConfXml(
  file: string,
  text: string,
  variables: JobConfXmlVariables,
  problems: JobRoutingProblemCollector,
  adminFiles: AdminFiles,
): Promise<JobRoutingYamlSource> {
  let root: XmlElement;
  try {
    const written = parseXml(text, file);
    if (written.name !== 'job_conf') throw new Error(`its root element is <${written.name}>, not <job_conf>`);
    const wrapper = createHashedSourceFile(file, Buffer.from(text));
    const sources: ToolWrapperSourceFiles = { wrapper, imports: new Map(), absent: [] };
    await readToolMacroImports(written, sources, dirname(dirname(file)), new ToolXmlFileReadCache());
    for (const { path } of sources.imports.values()) adminFiles.record(path);
    root = expandMacros(written, createImportResolver(sources)).root;
  } catch (cause) {
    throw jobRoutingErrors('malformed', { file, reason: getErrorMessage(cause).replace(/\.$/, '') }, { cause });
  }
  return new JobConfXmlConverter(variables, problems).convert(root);
}

class JobConfXmlConverter {
  /** The element that each mapping came from. */
  private readonly origins = new Map<unknown, XmlElement>();

  constructor(
    private readonly variables: JobConfXmlVariables,
    private readonly problems: JobRoutingProblemCollector,
  ) {}

  convert(root: XmlElement): JobRoutingYamlSource {
    const listed = (section: string, name: string) => childElements(childElement(root, section), name);
    const destinations = childElement(root, 'destinations') ?? root;
    const data = {
      runners: listed('plugins', 'plugin').flatMap((one) => this.toRunner(one)),
      execution: this.record(destinations, {
        default: this.lookUp(destinations, 'default_from', destinations.attributes.default),
        environments: listed('destinations', 'destination').flatMap((one) => this.toEnvironment(one)),
      }),
      tools: listed('tools', 'tool').map((one) => this.toTool(one)),
      // Galaxy ignores a limit without a value.
      limits: listed('limits', 'limit').flatMap((one) => {
        const value = elementText(one).trim();
        return value === '' ? [] : [this.record(one, { ...one.attributes, value })];
      }),
    };
    const resources = childElement(root, 'resources');
    if (childElements(resources).length > 0) {
      this.note(resources ?? root, 'Forms offer no job resource parameters, so the groups are ignored.');
    }
    const place = (entity: string, ...path: (string | number)[]) => {
      let value: unknown = data;
      let origin: XmlElement | undefined;
      for (const key of path) {
        value = Array.isArray(value) ? value[Number(key)] : isMapping(value) ? value[key] : undefined;
        origin = this.origins.get(value) ?? origin;
      }
      return origin === undefined ? { file: root.file, entity } : { file: origin.file, line: origin.line, entity };
    };
    return { file: root.file, data, place };
  }

  private toRunner(plugin: XmlElement): object[] {
    const { id, type, load } = plugin.attributes;
    const params = this.readEnabledParams(plugin);
    // The plugin "dynamic" only says where rules are, and has no `load`.
    if (params === undefined || type !== 'runner' || id === 'dynamic') return [];
    // Other parameters may be passwords, which a copy as YAML does not need.
    const read = Object.entries(params).filter(([key]) => /^(drmaa_library_path$|htcondor_)/.test(key));
    return [this.record(plugin, { id, load, ...Object.fromEntries(read) })];
  }

  private toEnvironment(destination: XmlElement): object[] {
    const { id, runner, tags } = destination.attributes;
    const params = this.readEnabledParams(destination);
    if (params === undefined) return [];
    const env = childElements(destination, 'env').map((one) => {
      const { id: name, file, exec: execute, raw } = one.attributes;
      return this.record(one, { name, file, execute, raw, value: name && elementText(one) });
    });
    const resubmit = childElements(destination, 'resubmit').map((one) => this.record(one, one.attributes));
    const files = params.tpv_config_files?.split(/\s*[,\n]\s*/).filter((one) => one !== '');
    const all = { ...params, ...(files && { tpv_config_files: files }) };
    return [this.record(destination, { id, runner, tags, params: all, env, resubmit })];
  }

  private toTool(tool: XmlElement): object {
    const { id, class: kind, destination } = tool.attributes;
    const params = childElement(tool, 'param') && this.readParams(tool);
    return this.record(tool, { id: id?.replace(/\/+$/, ''), class: kind, environment: destination, params });
  }

  /** Returns undefined if the parameter `enabled` turns the element off. */
  private readEnabledParams(parent: XmlElement): Record<string, string | null> | undefined {
    const { enabled, ...params } = this.readParams(parent);
    return enabled !== null && parseXmlBoolean(enabled, true) ? params : undefined;
  }

  /** A parameter without text, such as `container_override`, is null, so that a copy as YAML still has it. */
  private readParams(parent: XmlElement): Record<string, string | null> {
    return Object.fromEntries(
      childElements(parent, 'param').map((one) => [
        one.attributes.id ?? '',
        this.lookUp(one, 'from', elementText(one).trim() || undefined) ?? null,
      ]),
    );
  }

  /** Returns the variable that the attribute `PREFIX_environ` or `PREFIX_config` names, or else `written`. */
  private lookUp(element: XmlElement, prefix: string, written: string | undefined): string | undefined {
    for (const kind of ['environ', 'config'] as const) {
      const name = element.attributes[`${prefix}_${kind}`];
      if (name === undefined) continue;
      const value = Object.hasOwn(this.variables[kind], name) ? this.variables[kind][name] : undefined;
      if (value !== undefined && value !== null) return String(value);
      if (element.name === 'destinations') {
        // The default in the file is usually a local one, which must not take the place of a cluster.
        this.note(element, `The default is in ${name}, which is not set. Write it into the attribute default.`);
        return `$${name}`;
      }
      this.note(element, `${name} is not set, so the value in the file is used.`);
      break;
    }
    return written;
  }

  private note({ file, line, name, attributes }: XmlElement, message: string): void {
    this.problems.add('note', { file, line, entity: `${name} ${attributes.id ?? ''}`.trim() }, message);
  }

  private record(element: XmlElement, fields: Readonly<Record<string, unknown>>): object {
    const mapping = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
    this.origins.set(mapping, element);
    return mapping;
  }
}
