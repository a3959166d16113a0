/**
 * The toolbox's internal tool types: the public `Tool` plus compiled templates, validators and failure rules. The
 * metadata of every tool stays in memory; the body is loaded only for tools in use.
 */

import type { CompiledCheetahTemplate, EvaluablePythonExpression } from './cheetah/template.js';
import type { WrapperSourcePosition } from './errors.js';
import type { ToolOutputMetadataAction } from './outputs/output-actions.js';
import type { ToolInputDatasetValidator } from './parameters/dataset-validator.js';
import type { DynamicSelectOptionsSpec } from './parameters/options-xml.js';
import type { ToolParameterSanitizer } from './parameters/sanitizer.js';
import type { ToolParameterValueValidator } from './parameters/validator.js';
import type { ToolParameterValidatorModel } from './parameters/validator-model.js';
import type { ToolWrapperWarning } from './problem.js';
import type { DatasetDiscoveryRule, Tool, ToolFailureRule, ToolOutput, ToolParameter } from './tool.js';
import type { TextOrJsExpression } from './user-tool/expression.js';
import type { ToolPythonHook } from './wrapper/code-xml.js';
import type { ToolProfileBehaviour } from './wrapper/profile.js';
import type { ToolTest } from './wrapper/test-case.js';

export interface LoadedToolParameter extends ToolParameter {
  spot: WrapperSourcePosition;
  validators: ToolParameterValueValidator[];
  /** The constraints of `validators` as plain data. */
  validatorModels?: ToolParameterValidatorModel[];
  datasetValidators?: ToolInputDatasetValidator[];
  sanitize: ToolParameterSanitizer;
  /** The column definitions that a sample sheet must have, for a workflow's input. */
  sheetColumns?: unknown;
  /** Choices that depend on tables, datasets or other parameters. */
  dynamic?: DynamicSelectOptionsSpec;
  /** Whether a text parameter is optional only because no validator rejects the empty string. */
  optionalInferred?: boolean;
  /** Whether templates see an empty selection as None (since profile 23.0). */
  emptyIsNone?: boolean;
  /** Set if an output filter sees None for this text when it is omitted, although templates see ''. */
  isNoneInFilters?: boolean;
  /** For data parameters: explicit conversions of the dataset, each available under its own name. */
  conversions?: { name: string; formats: string[] }[];
  /** Whether failed datasets are accepted. Set for collection operations, whose purpose may be to filter them out. */
  takesFailed?: boolean;
  test?: LoadedToolParameter;
  cases?: { value: string; inputs: LoadedToolParameter[] }[];
  inputs?: LoadedToolParameter[];
}

export interface CompiledToolOutputDefinition extends ToolOutput {
  precreateFolder: boolean;
  /** Whether the elements inherit their datatypes from the `structured_like` collection. */
  inheritFormat: boolean;
  /** The collection elements that the wrapper declares statically. */
  elements: CompiledToolOutputDefinition[];
  discover: DatasetDiscoveryRule[];
  /** The error that prevents this output from being created. Jobs whose filters exclude the output still run. */
  refusal?: Error;
  actions: ToolOutputMetadataAction[];
  labelTemplate: CompiledCheetahTemplate | undefined;
  filterExpressions: EvaluablePythonExpression[];
  /** `change_format` rules. One applies if `input` renders to `value`, or if the attribute of `dataset` equals it. */
  formatChanges: (({ input: CompiledCheetahTemplate } | { dataset: string; attribute: string }) & {
    value: string;
    format: string;
  })[];
}

export type ToolJobConfigFileDefinition =
  | {
      kind: 'template';
      name: string;
      /** File name in the working folder. If undefined, a path is generated. */
      filename: string | undefined;
      template: CompiledCheetahTemplate;
    }
  | {
      /** A config file that contains the values of all parameters as JSON. */
      kind: 'inputs';
      name: string;
      filename: string | undefined;
      /** How datasets are represented in the JSON file. */
      dataStyle: 'none' | 'paths' | 'staging_path_and_source_path';
      spot: WrapperSourcePosition;
    };

export interface ToolEnvironmentVariable {
  name: string;
  template: CompiledCheetahTemplate;
  strip: boolean;
}

export interface ToolAuthorInfo {
  kind: 'person' | 'organization';
  /** The creator's schema.org properties: name, givenName, url, identifier, email, … */
  attributes: Record<string, string>;
}

/** The tool metadata that lists, search and the tool panel need. Available without parsing the wrapper again. */
export interface ToolMetadata extends Omit<Tool, 'section' | 'inputs' | 'outputs' | 'source'> {
  license: string | undefined;
  creators: ToolAuthorInfo[];
  notes: ToolWrapperWarning[];
  /** Location where the wrapper declares itself a data manager. Absent for other tools. */
  managesData?: WrapperSourcePosition;
}

/** The parts of a tool needed to show its form and run it. Parsed from the wrapper on first use. */
export interface ToolFormAndCommandDefinition {
  inputs: LoadedToolParameter[];
  outputs: CompiledToolOutputDefinition[];
  /** File in which the tool may describe its outputs, relative to the working folder. */
  providedMetadataFile: string;
  command:
    | {
        template: CompiledCheetahTemplate;
        interpreter: string | undefined;
        strict: boolean;
        spot: WrapperSourcePosition;
      }
    | undefined;
  /**
   * The command of a GalaxyUserTool, used instead of `command`: text with JavaScript that is evaluated for each job.
   */
  userCommand?: UserDefinedToolCommandTemplate | undefined;
  /** The JavaScript of an expression tool, which has no `command`. */
  expression?: { code: string; spot: WrapperSourcePosition } | undefined;
  hooks?: ToolPythonHook[] | undefined;
  configFiles: ToolJobConfigFileDefinition[];
  environment: ToolEnvironmentVariable[];
  failureRules: ToolFailureRule[];
  rules: ToolProfileBehaviour;
  /** Whether HOME is a per-job folder or is shared by all jobs. */
  home: 'job' | 'shared';
  versionCommand: { text: string; interpreter: string | undefined; spot: WrapperSourcePosition } | undefined;
  /** `<template>` macros: text that templates include by name. */
  templates: Record<string, string>;
  /** The source of all job templates with macros expanded. Used to determine which node data the templates can read. */
  templateText?: string | undefined;
  /** The wrapper's `<tests>`, as far as they could be parsed. */
  tests: ToolTest[];
}

export interface LoadedTool extends ToolMetadata, ToolFormAndCommandDefinition {
  section: { id: string; name: string };
  source: string;
}

/** Casts a tool to `LoadedTool`, which is safe for any tool that came from a toolbox. */
export function asLoadedTool(tool: Tool): LoadedTool {
  return tool as LoadedTool;
}

/** The parsed command and config files of a user-defined tool, before their expressions are evaluated. */
export interface UserDefinedToolCommandTemplate {
  parts: TextOrJsExpression[];
  configFiles: { name: string; filename: string | undefined; parts: TextOrJsExpression[] }[];
  /** JavaScript libraries available to all expressions, each with its source location. */
  libraries: { code: string; file: string; line: number }[];
}
