/**
 * This folder exposes a job's parameters and datasets to its templates. This file renders the command, config files and
 * environment as plain data; it writes no files and starts no processes.
 */

import { dirname, join } from 'node:path';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { FileTextTracer, trimMarked } from '../cheetah/file-text.js';
import {
  CheetahTemplateScratchSpace,
  type CompiledCheetahTemplate,
  type TemplateRenderOptions,
  type TemplateVariables,
} from '../cheetah/template.js';
import type { PyValue } from '../cheetah/values.js';
import { toolErrors, translateTemplateErrors } from '../errors.js';
import type { LoadedTool } from '../loaded.js';
import { planOutputs, type ToolOutputPlanDeps } from '../outputs/outputs.js';
import type { ToolParameterSanitizer } from '../parameters/sanitizer.js';
import { getTabularToolsLaunchCommand } from '../table-program/launch.js';
import type { ExpandedJobParameters, JobOutputPlan, RenderedJobCommand } from '../tool.js';
import { addShortNames } from '../wrapper/short-names.js';
import { compileAttributeTemplate } from '../wrapper/source-template.js';
import { dataManagerJson } from './data-manager-json.js';
import { findUnsafeFileText, type RenderedTexts } from './file-text-check.js';
import { createInputFileAccess, withInMemoryFiles } from './input-files.js';
import { renderInputsJson } from './inputs-json.js';
import { buildStackEnlargement, getJobTemplateLimits } from './long-commands.js';
import { buildTemplateScope } from './names.js';
import { TemplateOutputCollection, type TemplateOutputElement } from './output-values.js';
import { WRAPPER_SCRIPT_HEADER } from './script-header.js';
import { createDatasetOriginLookup, createGalaxyAppStub, createTableEntryLookup } from './server-values.js';
import { TemplateOutputDataset, TemplateUnsetDataset } from './template-values.js';

export interface JobCommandPaths {
  inputPath(dataset: string): string;
  outputPath(output: string): string;
  workFolder: string;
  metadataPath?(dataset: string, name: string): string | undefined;
  plan?: JobOutputPlan;
  now?: number;
}

const CONFIG_FOLDER = '.configs';
const FEW_COPIES_MAX = 100;

/** @throws `toolbox/template`, also if text from a file could run as code; `toolbox/unsafe-text` if a parameter's could */
export function renderJobCommand(
  tool: LoadedTool,
  job: ExpandedJobParameters,
  deps: ToolOutputPlanDeps,
  files: JobCommandPaths,
): RenderedJobCommand {
  const renderChecked = (rawParameters: Set<string> | undefined) => {
    const tracer = new FileTextTracer();
    const { rendered, texts } = renderTemplates(tool, job, deps, files, { tracer, rawParameters });
    if (!tracer.hasRead && !tracer.hasRawText) return { rendered, tracer };
    let marked: RenderedTexts | undefined;
    try {
      marked = renderTemplates(tool, job, deps, files, { tracer: new FileTextTracer(true), rawParameters }).texts;
    } catch (error) {
      if (!isDomainError(error)) throw error;
    }
    return { rendered, tracer, place: findUnsafeFileText(texts, marked, tracer) };
  };
  const rawParameters = new Set<string>();
  const { rendered, tracer, place } = renderChecked(tool.bundled ? undefined : rawParameters);
  if (place === undefined) return rendered;
  // If the job has text of both kinds, a rendering with sanitised parameters shows which is at fault.
  if (tracer.hasRawText && !(tracer.hasRead && renderChecked(undefined).place))
    throw toolErrors('unsafe-text', { parameters: [...rawParameters].join(' or '), place });
  const reason = `it would copy special characters, such as quotes, semicolons or line breaks, from an input file into ${place}, where they could run as code. Remove them from the file`;
  throw toolErrors('template', {
    file: tool.command?.spot.file ?? tool.file,
    line: tool.command?.spot.line ?? 0,
    reason,
  });
}

/** `rawParameters` collects the labels of the parameters whose text was not sanitised. Without it, all text is. */
function renderTemplates(
  tool: LoadedTool,
  job: ExpandedJobParameters,
  deps: ToolOutputPlanDeps,
  files: JobCommandPaths,
  { tracer, rawParameters }: { tracer: FileTextTracer; rawParameters: Set<string> | undefined },
): { rendered: RenderedJobCommand; texts: RenderedTexts } {
  const { command } = tool;
  if (!command) throw toolErrors('foreign', { tool: tool.id });
  const metadataFiles = new Set<string>();
  const paths = {
    inputPath: (dataset: string) => safePath(files.inputPath(dataset)),
    metadataPath: (dataset: string, name: string) => {
      const path = files.metadataPath?.(dataset, name);
      if (path !== undefined) metadataFiles.add(path);
      return path === undefined ? undefined : safePath(path);
    },
  };
  const { names, clean } = buildTemplateScope(tool, job, deps, {
    purpose: 'command',
    ...paths,
    origin: createDatasetOriginLookup(deps.context),
    edamFormat: deps.edamFormat,
    traceRawText:
      rawParameters &&
      ((text, { label, name }) => {
        rawParameters.add(`“${label || name}”`);
        return tracer.readRawText(text);
      }),
  });
  names.set('__app__', createGalaxyAppStub(deps.context));
  names.set('__get_data_table_entry__', createTableEntryLookup(deps.context));
  const { plan = planOutputs(tool, job, deps) } = files;
  // An unquoted empty path would shift the arguments after it. Galaxy's path need not exist either.
  if (!tool.bundled && names.get('chromInfo') === '')
    names.set('chromInfo', join(safePath(files.workFolder), 'tool-data', 'unknown.len'));
  for (const [name, value] of outputNames(tool, plan, names, files, { ...deps, clean })) names.set(name, value);
  for (const [name, value] of serverNames(safePath(files.workFolder))) names.set(name, value);
  names.set('__table_program__', getTabularToolsLaunchCommand());
  // Expose `<template>` macros as variables, for `#include source=`.
  for (const [name, text] of Object.entries(tool.templates)) names.set(name, text);
  const temporary = join(files.workFolder, CONFIG_FOLDER, 'temporary');
  // Seed the random numbers with the working folder, which is unique to this run.
  const scratch = new CheetahTemplateScratchSpace(files.workFolder, temporary, files.workFolder, files.now, tracer);
  const inputFiles = createInputFileAccess(job, deps.context, files, metadataFiles);
  const readable = withInMemoryFiles(inputFiles, scratch.files);
  const renderOptions: TemplateRenderOptions = {
    ...getJobTemplateLimits(job, plan, deps.context),
    scratch,
    includes: Object.values(tool.templates),
    files: readable,
  };
  const configs = tool.configFiles.map((file) => {
    const { name, filename } = file;
    const path = safePath(filename ? join(files.workFolder, filename) : join(files.workFolder, CONFIG_FOLDER, name));
    return { file, path };
  });
  for (const { file, path } of configs) names.set(file.name, path);
  // As in Galaxy, later templates can read a configuration file and rewrite it.
  for (const { file, path } of configs) {
    const text =
      file.kind === 'template'
        ? render(file.template, names, renderOptions)
        : renderInputsJson(tool, job, file, deps.context, paths);
    scratch.files.set(path, text);
  }
  const { dataManager } = tool;
  const managerFiles = dataManager ? dataManagerJson(tool, names, plan, files) : [];
  const environment: Record<string, string> = {};
  for (const { name, template, strip } of tool.environment) {
    const value = render(template, names, renderOptions);
    environment[name] = strip ? trimMarked(value) : value;
  }
  const entryPoints = tool.entryPoints?.map((point) => {
    const filled = (text: string) =>
      render(
        compileAttributeTemplate(text, point.spot, { check: false, python: tool.rules.python }),
        names,
        renderOptions,
      ).trim();
    return { ...point, name: filled(point.name), url: filled(point.url) };
  });
  const commandText = render(command.template, names, renderOptions);
  const line = oneLine(commandText);
  const full = command.interpreter ? interpreted(line, command.interpreter, dirname(tool.file)) : line;
  const folders = [...scratch.folders].map((folder) => `mkdir -p '${safePath(folder)}'\n`).join('');
  const outputFolders = plan.outputs.map(({ name }) => dirname(files.outputPath(name)));
  const copies = full.match(/\bcp\s/g)?.length ?? 0;
  const copying = copies > 0 ? writableCopies([files.workFolder, ...outputFolders], copies > FEW_COPIES_MAX) : '';
  const rendered: RenderedJobCommand = {
    script: `${WRAPPER_SCRIPT_HEADER}${buildStackEnlargement(full)}${folders}${copying}${command.strict ? 'set -e\n' : ''}${full}\n`,
    commandLine: full,
    configFiles: [...Array.from(scratch.files, ([path, text]) => ({ path, text })), ...managerFiles],
    environment,
    failureRules: tool.failureRules,
    home: tool.home,
    ...(entryPoints ? { entryPoints } : {}),
    ...(dataManager ? { dataManager } : {}),
    ...(tool.confine ? { confine: tool.confine } : {}),
    ...(scratch.isVarying ? { isVarying: true } : {}),
    providedMetadataFile: tool.providedMetadataFile,
    ...(tool.versionCommand ? { versionScript: versionScript(tool.versionCommand, tool.file) } : {}),
  };
  return { rendered, texts: { command: commandText, files: scratch.files, environment } };
}

/**
 * Returns a `cp` shell function that makes the job's copies writable. Unlike Galaxy's, stored files are read-only and
 * `cp` copies that mode, but wrappers expect to modify their copies. Links are skipped, since they may point to stored
 * files. With `isFrequent`, a copy of one file changes only that file, because searching the folders each time is quadratic.
 */
function writableCopies(folders: readonly string[], isFrequent: boolean): string {
  const places = [...new Set(folders)].map((folder) => `'${safePath(folder)}'`).join(' ');
  const change = '-type f -links 1 ! -perm -200 -exec chmod u+w {} + 2>/dev/null || :';
  const single = `  while case $1 in -[afprvLR] | --) true ;; *) false ;; esac; do shift; done
  if [ $# = 2 ] && [ -f "$1" ] && [ "\${1#-}" = "$1" ] && [ "\${2#-}" = "$2" ]; then
    [ ! -d "$2" ] || set -- "$1" "$2/\${1##*/}"
    find "$2" -prune ${change}
    return
  fi
`;
  return `cp() {
  command cp "$@" || return
${isFrequent ? single : ''}  find ${places} ${change}
}
`;
}

/**
 * Returns the Galaxy server path variables that old wrappers use. They point into the working folder, so that jobs
 * learn nothing about the node; the files do not exist.
 */
function serverNames(folder: string): [string, string][] {
  const data = join(folder, 'tool-data');
  const datatypes = join(folder, 'datatypes_conf.xml');
  return [
    ['__new_file_path__', folder],
    ['__local_working_directory__', folder],
    ['__root_dir__', folder],
    ['GALAXY_ROOT_DIR', folder],
    ['__tool_data_path__', data],
    ['GALAXY_DATA_INDEX_DIR', data],
    ['__datatypes_config__', datatypes],
    ['GALAXY_DATATYPES_CONF_FILE', datatypes],
    ['__admin_users__', ''],
  ];
}

/**
 * Builds the template variables for outputs. An output that a filter excluded is an absent dataset, and the element of
 * a collection is also known by its identifier. Both give way to a parameter of that name at any depth, unless the
 * wrapper declares the element.
 */
function outputNames(
  tool: LoadedTool,
  plan: JobOutputPlan,
  given: Map<string, PyValue>,
  files: JobCommandPaths,
  { accepts, clean }: Pick<ToolOutputPlanDeps, 'accepts'> & { clean: ToolParameterSanitizer },
): Map<string, PyValue> {
  const names = new Map<string, PyValue>();
  const tops = new Set([...plan.outputs, ...plan.collections].map(({ name }) => name));
  let parameters: TemplateVariables | undefined;
  const setUnlessTaken = (name: string, value: PyValue) => {
    if (tops.has(name)) return;
    parameters ??= addShortNames(given);
    if (!parameters.has(name)) names.set(name, value);
  };
  for (const { name, filterExpressions } of tool.outputs) {
    if (filterExpressions.length > 0) setUnlessTaken(name, new TemplateUnsetDataset());
  }
  const inside = new Map<string, Map<string, TemplateOutputElement>>(
    plan.collections.map(({ name }) => [name, new Map()]),
  );
  for (const output of plan.outputs) {
    const { element } = output;
    const value = new TemplateOutputDataset(output, safePath(files.outputPath(output.name)), accepts, element && clean);
    names.set(output.name, value);
    if (!element) continue;
    let level = inside.get(element.collection) ?? new Map<string, TemplateOutputElement>();
    for (const identifier of element.identifiers.slice(0, -1)) level = innerLevel(level, identifier, clean);
    const identifier = element.identifiers.at(-1) ?? '';
    level.set(identifier, value);
    if (element.identifiers.length > 1) continue;
    const declared = tool.outputs.find(({ name }) => name === element.collection)?.elements ?? [];
    if (declared.some(({ name }) => name === identifier) && !tops.has(identifier)) names.set(identifier, value);
    else setUnlessTaken(identifier, value);
  }
  for (const collection of plan.collections) {
    names.set(
      collection.name,
      new TemplateOutputCollection(collection, inside.get(collection.name) ?? new Map(), clean),
    );
  }
  return names;
}

function innerLevel(
  level: Map<string, TemplateOutputElement>,
  identifier: string,
  clean: ToolParameterSanitizer,
): Map<string, TemplateOutputElement> {
  const existing = level.get(identifier);
  if (existing instanceof TemplateOutputCollection) return existing.elements;
  const elements = new Map<string, TemplateOutputElement>();
  level.set(
    identifier,
    new TemplateOutputCollection({ name: identifier, label: identifier, collectionType: '' }, elements, clean),
  );
  return elements;
}

function render(
  template: CompiledCheetahTemplate,
  names: Map<string, PyValue>,
  renderOptions: TemplateRenderOptions,
): string {
  const text = translateTemplateErrors(false, () => template.render(names, renderOptions));
  if (text.includes('\u0000'))
    throw toolErrors('template', { file: '', line: 0, reason: 'the rendered text contains a NUL character' });
  return text;
}

/** Builds the version script. As in Galaxy, it is not a template: only `$__tool_directory__` is substituted. */
function versionScript({ text, interpreter }: NonNullable<LoadedTool['versionCommand']>, file: string): string {
  const line = oneLine(text).replaceAll('$__tool_directory__', () => safePath(dirname(file)));
  return `${WRAPPER_SCRIPT_HEADER}${interpreter ? interpreted(line, interpreter, dirname(file)) : line}\n`;
}

/** Joins a rendered command into a single line, as Galaxy does. */
function oneLine(text: string): string {
  const lines = text.split('\n').map((line) => line.trim());
  return lines.join(' ').replaceAll('\r', ' ').trim();
}

/** Applies the `interpreter` attribute: the command's first word is a script in the wrapper's folder. */
function interpreted(line: string, interpreter: string, folder: string): string {
  const found = /^(\S+)(.*)$/s.exec(line);
  if (!found) return interpreter;
  return `${interpreter} '${safePath(join(folder, found[1] ?? ''))}'${found[2] ?? ''}`;
}

/** Rejects a path that could break out of shell quotes, since wrappers do not escape paths. */
function safePath(path: string): string {
  // Control characters are rejected too: a newline would end the command.
  if (/['"\\$`]/.test(path) || hasControlCharacters(path)) throw toolErrors('path', { path });
  return path;
}
