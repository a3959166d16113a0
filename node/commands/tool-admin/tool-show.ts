/** Builds and formats the output of `galaxy-node tool show`: a tool's parameters, outputs and packages. */

import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { asLoadedTool, type LoadedToolParameter } from '../../toolbox/loaded.js';
import type { ContainerImageSource } from '../../toolbox/requirements/image-choice.js';
import { describeUnacceptedPrograms } from '../../toolbox/requirements/pinned-versions.js';
import type { ToolDependencyResolution } from '../../toolbox/requirements/requirements.js';
import type { ResolvedToolRequirement } from '../../toolbox/tool.js';
import type { ReadOnlyCliToolbox } from './toolbox-offline.js';

export interface ToolShowReport {
  id: string;
  version: string;
  versions: string[];
  name: string;
  description: string;
  section: string;
  origin: string;
  file: string;
  profile: string;
  inputs: ShownParameter[];
  outputs: { name: string; kind: string; format: string; label: string | null }[];
  packages: ToolDependencyResolution['packages'];
  container: string | null;
  /** How the tool's container image was found. */
  imageFrom?: ContainerImageSource;
  missing: string[];
  /** Why the missing requirements could not be resolved. */
  reasons?: string[];
  tests: number;
  notes: { file: string; line: number; message: string }[];
}

interface ShownParameter {
  /** The parameter's full path, as used in tests and API requests. */
  path: string;
  type: string;
  label: string;
  optional: boolean;
  detail: string;
}

export function buildToolShowReport(
  { toolbox, resolver, origin }: ReadOnlyCliToolbox,
  id: string,
  version: string | undefined,
): ToolShowReport | undefined {
  const found = toolbox.tool(id, version);
  if (found === undefined) return undefined;
  const tool = asLoadedTool(found);
  const resolution = resolver.resolve(tool);
  const { packages, container, imageFrom, reasons = [], unaccepted } = resolution;
  return {
    id: tool.id,
    version: tool.version,
    versions: toolbox
      .tools()
      .filter((one) => one.id === id)
      .map((one) => one.version),
    name: tool.name,
    description: tool.description,
    section: tool.section.name,
    origin: origin(tool.file),
    file: tool.file,
    profile: tool.profile,
    inputs: parameters(tool.inputs, ''),
    outputs: tool.outputs.map(({ name, kind, format, label }) => ({ name, kind, format, label: label ?? null })),
    packages,
    container: container === undefined ? null : `${container.engine}: ${container.image}`,
    ...(imageFrom === undefined ? {} : { imageFrom }),
    missing: listMissingRequirements(resolution),
    reasons: unaccepted ? [...reasons, `It cannot run: ${describeUnacceptedPrograms(tool, unaccepted)}.`] : reasons,
    tests: tool.tests.length,
    notes: tool.notes,
  };
}

/** Returns the names of the missing packages, container engine or image that prevent a tool from running. */
export function listMissingRequirements(resolution: ToolDependencyResolution): string[] {
  const { missing, unaccepted = [], missingEngine, missingImage } = resolution;
  return [...[...missing, ...unaccepted].map(({ name }) => name), missingEngine, missingImage].filter(
    (name) => name !== undefined,
  );
}

const IMAGE_SOURCES: Record<ContainerImageSource, string> = {
  wrapper: 'the wrapper names the image',
  images: 'tools.container names the image',
  folder: 'the image is in the folder of tools.container',
  engine: 'the engine has the image',
  registry: 'the image is fetched by the first job that needs it',
};

export function formatToolShowReport(tool: ToolShowReport): string[] {
  const lines = [
    `${tool.name} ${tool.description}`.trim(),
    `  id        ${tool.id}, version ${tool.version}${tool.versions.length > 1 ? ` (also ${tool.versions.filter((one) => one !== tool.version).join(', ')})` : ''}`,
    `  section   ${tool.section}`,
    `  wrapper   ${tool.file} (${tool.origin}, profile ${tool.profile}, ${pluralise(tool.tests, 'test')})`,
  ];
  lines.push('Inputs');
  if (tool.inputs.length === 0) lines.push('  none');
  for (const { path, type, label, optional, detail } of tool.inputs) {
    const details = [type, ...(optional ? ['optional'] : []), ...(detail === '' ? [] : [detail])].join(', ');
    lines.push(`  ${path}  (${details})${label === '' ? '' : `  ${label}`}`);
  }
  lines.push('Outputs');
  if (tool.outputs.length === 0) lines.push('  none');
  for (const { name, kind, format, label } of tool.outputs) {
    lines.push(
      `  ${name}  (${kind === 'collection' ? 'collection of ' : ''}${format})${label === null ? '' : `  ${label}`}`,
    );
  }
  lines.push('Packages');
  if (tool.packages.length === 0) lines.push('  none');
  for (const one of tool.packages) {
    lines.push(`  ${one.version === undefined ? one.name : `${one.name} ${one.version}`}  ${sourceOf(one)}`);
  }
  if (tool.container !== null) lines.push(`  runs in a container (${tool.container})`);
  if (tool.imageFrom !== undefined) lines.push(`  ${IMAGE_SOURCES[tool.imageFrom]}`);
  const others = tool.missing.filter((name) => !tool.packages.some((one) => one.name === name));
  for (const name of others) lines.push(`  ${name}  NOT INSTALLED`);
  for (const reason of tool.reasons ?? []) lines.push(`  ${reason}`);
  if (tool.missing.length > 0) {
    lines.push(
      '  Install what is missing, or configure tools.environment or tools.container (docs/tools/dependencies.md).',
    );
  }
  if (tool.notes.length > 0) lines.push('Wrapper features that this node ignores');
  for (const { line, message } of tool.notes) lines.push(`  line ${line}: ${message}`);
  return lines;
}

function sourceOf({ by, programs, prefix, exact, found }: ResolvedToolRequirement): string {
  const version = found === undefined ? '' : ` (version ${found})`;
  switch (by) {
    case 'path':
      return programs.length === 0 ? 'no program to check' : `on PATH: ${programs.join(', ')}${version}`;
    case 'environment':
      return 'provided by tools.environment';
    case 'container':
      return 'in the container';
    case 'conda':
      return `in the conda environment ${prefix}${version || (exact ? '' : ', which may have another version')}`;
    case 'nothing':
      return `NOT INSTALLED: ${programs.join(', ')} is not on PATH`;
  }
}

function parameters(inputs: readonly LoadedToolParameter[], prefix: string): ShownParameter[] {
  return inputs.flatMap((one): ShownParameter[] => {
    const path = `${prefix}${one.name}`;
    const base = { path, type: one.type, label: one.label, optional: one.optional };
    switch (one.type) {
      case 'section':
        return [{ ...base, detail: '' }, ...parameters(one.inputs ?? [], `${path}|`)];
      case 'repeat':
        return [{ ...base, detail: '' }, ...parameters(one.inputs ?? [], `${path}_0|`)];
      case 'conditional': {
        const test = one.test ? parameters([one.test], `${path}|`) : [];
        const cases = (one.cases ?? []).flatMap(({ value, inputs: inner }) =>
          parameters(inner, `${path}|`).map((shown) => ({
            ...shown,
            detail: [shown.detail, `when ${value}`].filter(Boolean).join(', '),
          })),
        );
        return [...test, ...cases];
      }
      default:
        return [{ ...base, detail: detailOf(one) }];
    }
  });
}

function detailOf({ formats, options, multiple, value }: LoadedToolParameter): string {
  const parts: string[] = [];
  if (formats?.length) parts.push(formats.join('/'));
  if (multiple) parts.push('several');
  if (options?.length)
    parts.push(
      options
        .slice(0, 12)
        .map((option) => option.value)
        .join('|'),
    );
  if (value !== undefined && value !== null && value !== '') parts.push(`default ${JSON.stringify(value)}`);
  return parts.join(', ');
}
