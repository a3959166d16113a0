/**
 * Template values for datasets, outputs, the user and the tool. Attributes come from explicit lists, so no node
 * internals are reachable. User-supplied names, identifiers and metadata are sanitised for commands, but not for
 * labels.
 */

import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { attributeError } from '../cheetah/errors.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { collectIterable } from '../cheetah/iterate.js';
import { str } from '../cheetah/template.js';
import {
  isTruthy,
  PyCallable,
  PyDict,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  TemplateHostObject,
} from '../cheetah/values.js';
import { getEffectiveExtension, getEffectiveGenomeBuild } from '../dataset-attributes.js';
import {
  passThroughParameterSanitizer,
  sanitizeDatasetName,
  type ToolParameterSanitizer,
} from '../parameters/sanitizer.js';
import type { ToolInputDataset } from '../tool.js';
import { describeStagedFile, getFileEnding, listIndexFiles, type StagedFileSource } from './staged-file.js';
import { createInputMetadata, jsonToPyValue, TemplateMetadata } from './template-metadata.js';

export { jsonToPyValue } from './template-metadata.js';

/** Whether a dataset of `extension` is one of `formats`. */
export interface DatatypeMatcher {
  (formats: readonly string[], extension: string): boolean;
  /** Returns the built-in datatype whose metadata a site's own one has. */
  baseOf?(extension: string): string | undefined;
}

/** Lookups for dataset details that are not in its record, such as the path of a BAM index. */
export interface TemplateDatasetDetailLookups {
  /** Returns the path of a metadata file, or undefined if that metadata is missing or is not a file. */
  metadataPath?(dataset: string, name: string): string | undefined;
  /** Returns a dataset's `history` or `creating_job` attribute. */
  origin?(dataset: ToolInputDataset, name: 'history' | 'creating_job'): PyValue;
  edamFormat?: ((extension: string) => string | undefined) | undefined;
}

export class TemplateInputDataset extends TemplateHostObject {
  readonly typeName = 'DatasetFilenameWrapper';
  private readonly extension: string;

  constructor(
    private readonly dataset: ToolInputDataset,
    private readonly path: string,
    private readonly identifier: string | undefined,
    private readonly accepts: DatatypeMatcher,
    private readonly clean: ToolParameterSanitizer = sanitizeDatasetName,
    private readonly files: TemplateDatasetDetailLookups = {},
  ) {
    super();
    this.extension = getEffectiveExtension(dataset);
  }

  text(): string {
    return this.path;
  }

  /** Templates compare datasets by identity, as in Galaxy, and filters by their record. */
  override comparable(other: PyValue): PyValue {
    return other instanceof TemplateInputDataset && this.path === '' ? this.dataset.record.id : this;
  }

  override loopItems(): null {
    return null;
  }

  get file(): StagedFileSource {
    const metadataPath = (name: string) => this.files.metadataPath?.(this.dataset.record.id, name);
    return { path: this.path, extension: this.clean(this.extension), metadataPath };
  }

  /** Describes the dataset's files for staging, below the folders named by `outer`. */
  stage(invalid: PyValue | undefined, meter: TemplateEvaluationMeter, outer: readonly string[] = []) {
    const characters = invalid === undefined ? undefined : collectIterable(invalid, meter).map((one) => str(one));
    return describeStagedFile(
      this.file,
      [...outer, this.clean(this.identifier ?? this.dataset.record.name)],
      characters,
    );
  }

  private raw(): TemplateInputDataset {
    return new TemplateInputDataset(
      this.dataset,
      this.path,
      this.identifier,
      this.accepts,
      passThroughParameterSanitizer,
      this.files,
    );
  }

  private sanitized(text: string): PyValue {
    return toSanitizedValue(text, this.clean);
  }

  /** Whether the dataset has the group tag, given in raw or sanitised form. */
  isOfGroup(group: string): boolean {
    const wanted = group.toLowerCase();
    const groups = groupsOf(this.dataset);
    return groups.some((one) => one === wanted || this.clean(one).toLowerCase() === wanted);
  }

  /** Returns the dataset or its index if either is in one of `formats`. Undefined if a conversion would be needed. */
  converted(formats: readonly string[]): PyValue | undefined {
    if (this.accepts(formats, this.extension)) return this;
    const index = formats.flatMap((format) => INDEXES[format] ?? []);
    const paths = index.map((name) => this.files.metadataPath?.(this.dataset.record.id, name));
    return paths.find((path) => path !== undefined);
  }

  attribute(name: string): PyValue | undefined {
    const { record, content, hid } = this.dataset;
    switch (name) {
      case 'unsanitized':
        return this.clean === passThroughParameterSanitizer ? this : this.raw();
      case 'created_from_basename':
        return content?.createdFrom === undefined ? null : this.sanitized(content.createdFrom);
      case 'ext':
      case 'extension':
        return this.clean(this.extension);
      case 'file_ext':
        return getFileEnding(this.clean(this.extension));
      case 'get_staging_path':
        return defineBuiltin(name, 'invalid_chars?', ([invalid], meter) => this.stage(invalid, meter).staging_path);
      case 'serialize':
        return defineBuiltin(name, 'invalid_chars?', ([invalid], meter) => jsonToPyValue(this.stage(invalid, meter)));
      case 'all_metadata_files':
        return listIndexFiles(this.file).map((file) => new PyTuple(file));
      case 'name':
      case 'display_name':
        return this.sanitized(record.name);
      case 'info':
        return this.sanitized(content?.info ?? '');
      case 'blurb':
        return this.clean(content?.blurb ?? '');
      case 'uuid':
        return record.uuid;
      case 'tags':
        return (record.tags ?? []).map(this.clean);
      case 'groups':
        return groupsOf(this.dataset).map(this.clean);
      case 'element_identifier':
        return this.sanitized(this.identifier ?? record.name);
      case 'name_and_ext':
        return `${this.clean(this.identifier ?? record.name)}.${getFileEnding(this.clean(this.extension))}`;
      case 'hid':
        return hid;
      case 'id':
      case 'dataset_id':
        return record.id;
      case 'dbkey':
      case 'genome_build':
        return this.clean(getEffectiveGenomeBuild(this.dataset));
      case 'file_name':
        return this.path;
      case 'files_path':
      case 'extra_files_path':
        return `${this.path}_files`;
      case 'metadata':
        return createInputMetadata(
          this.dataset,
          this.clean,
          (file) => this.files.metadataPath?.(record.id, file),
          this.accepts.baseOf?.(this.extension),
        );
      case 'get_metadata':
        return defineBuiltin(name, '', () => this.attribute('metadata') ?? null);
      case 'history_id':
        return record.history;
      case 'history':
      case 'creating_job':
        return this.files.origin?.(this.dataset, name);
      case 'state':
        return content?.state ?? 'new';
      case 'is_collection':
        return false;
      case 'dataset':
        return this;
      case 'datatype':
        return new DatatypeValue(this.extension, this.clean, this.files.edamFormat?.(this.extension));
      case 'is_of_type':
        return isOfType(this.extension, this.accepts);
      case 'get_file_name':
        return new PyCallable('get_file_name', () => this.path);
      case 'size':
        return content?.size ?? 0;
      case 'has_data':
        return new PyCallable('has_data', () => (content?.size ?? 0) > 0);
      case 'get_size':
        return defineBuiltin(name, 'nice_size? calculate_size?', ([nice = false]) =>
          isTruthy(nice) ? formatGalaxySize(content?.size ?? 0) : (content?.size ?? 0),
        );
      default:
        return undefined;
    }
  }
}

/** Maps each index datatype to the metadata files that can serve as a conversion to it. */
const INDEXES: Readonly<Record<string, readonly string[]>> = {
  bai: ['bam_index', 'bam_csi_index'],
  bam_index: ['bam_index', 'bam_csi_index'],
  crai: ['cram_index'],
  tabix: ['tabix_index'],
  csi: ['bcf_index', 'bam_csi_index'],
};

/** Placeholder for a `<conversion>` that this node does not perform. It raises an error when used. */
export class UnavailableConversionStub extends TemplateHostObject {
  readonly typeName = 'DatasetFilenameWrapper';
  constructor(private readonly formats: string) {
    super();
  }
  text(): string {
    throw attributeError(`this node cannot convert the dataset to ${this.formats}`);
  }
  attribute(): PyValue | undefined {
    return this.text();
  }
}

/** A sanitised user string whose original is available as `.unsanitized`. */
class SafeText extends TemplateHostObject {
  readonly typeName = 'str';
  constructor(
    private readonly clean: string,
    private readonly written: string,
  ) {
    super();
  }
  text(): string {
    return this.clean;
  }
  override truth(): boolean {
    return this.clean !== '';
  }
  attribute(name: string): PyValue | undefined {
    return name === 'unsanitized' ? this.written : undefined;
  }
}

/** Sanitises text for a template. Returns a plain string if nothing changed, otherwise a `SafeText`. */
export function toSanitizedValue(text: string, clean: ToolParameterSanitizer): PyValue {
  const harmless = clean(text);
  return harmless === text ? text : new SafeText(harmless, text);
}

function groupsOf({ record }: ToolInputDataset): string[] {
  return (record.tags ?? []).flatMap((tag) => (tag.startsWith('group:') ? [tag.slice(6).toLowerCase()] : []));
}

/** The template value of `$input.datatype`, with `file_ext` and `edam_format`. */
class DatatypeValue extends TemplateHostObject {
  readonly typeName = 'Datatype';
  constructor(
    private readonly extension: string,
    private readonly clean: ToolParameterSanitizer,
    private readonly edamFormat: string | undefined,
  ) {
    super();
  }
  text(): string {
    return this.clean(this.extension);
  }
  attribute(name: string): PyValue | undefined {
    if (name === 'edam_format') return this.edamFormat;
    return name === 'file_ext' ? this.text() : undefined;
  }
}

function isOfType(extension: string, accepts: DatatypeMatcher): PyCallable {
  return new PyCallable('is_of_type', ({ positional }) =>
    accepts(
      positional.map((one) => str(one)),
      extension,
    ),
  );
}

/** An optional dataset that was not given: false, and `None` as text. */
export class TemplateUnsetDataset extends TemplateHostObject {
  readonly typeName = 'NoneDataset';
  /** `isAttribute` marks the stand-in for one of its attributes, which acts like the text "None". */
  constructor(private readonly isAttribute = false) {
    super();
  }
  text(): string {
    return 'None';
  }
  override comparable(): PyValue {
    return this.isAttribute ? 'None' : this;
  }
  isOfGroup(_group: string): boolean {
    return false;
  }
  override truth(): boolean {
    return this.isAttribute;
  }
  attribute(name: string): PyValue | undefined {
    switch (name) {
      case 'ext':
      case 'extension':
        return 'data';
      case 'name':
      case 'element_identifier':
        return 'None';
      case 'dbkey':
        return '?';
      case 'metadata':
        return new TemplateMetadata({}, sanitizeDatasetName);
      case 'dataset':
        return this;
      case 'serialize':
        return defineBuiltin(name, 'invalid_chars?', () => new PyDict());
      case 'all_metadata_files':
        return [];
      case 'is_collection':
      case 'has_data':
        return false;
      case 'is_of_type':
        return new PyCallable('is_of_type', () => false);
      default:
        // Any other attribute is absent too, so that chained access on an absent dataset does not fail.
        return new TemplateUnsetDataset(true);
    }
  }
}

/** The template value of an output dataset. It prints as the path to write to. */
export class TemplateOutputDataset extends TemplateHostObject {
  readonly typeName = 'DatasetFilenameWrapper';
  constructor(
    private readonly output: { name: string; label: string; extension: string; genomeBuild?: string | undefined },
    private readonly path: string,
    private readonly accepts: DatatypeMatcher,
    private readonly cleanLabel: ToolParameterSanitizer = sanitizeDatasetName,
  ) {
    super();
  }
  text(): string {
    return this.path;
  }
  attribute(name: string): PyValue | undefined {
    switch (name) {
      case 'ext':
      case 'extension':
      case 'file_ext':
        return this.output.extension;
      case 'dbkey':
        return sanitizeDatasetName(this.output.genomeBuild ?? '?');
      case 'datatype':
        return new DatatypeValue(this.output.extension, sanitizeDatasetName, undefined);
      case 'is_collection':
        return false;
      case 'id':
      case 'dataset_id':
        // Tools use the output's id in the names of additional output files.
        return /dataset_([0-9a-f]+)\.dat$/.exec(this.path)?.[1];
      case 'name':
      case 'label':
        return this.cleanLabel(this.output.label);
      case 'file_name':
        return this.path;
      case 'files_path':
      case 'extra_files_path':
        return `${this.path}_files`;
      case 'dataset':
        return this;
      case 'metadata':
        return new TemplateMetadata(
          { dbkey: '?' },
          sanitizeDatasetName,
          this.accepts.baseOf?.(this.output.extension) ?? this.output.extension,
        );
      case 'is_of_type':
        return isOfType(this.output.extension, this.accepts);
      default:
        return undefined;
    }
  }
}

/** The template value of the job's user. All its attributes are stripped of shell metacharacters. */
export class TemplateUserObject extends TemplateHostObject {
  readonly typeName = 'User';
  constructor(private readonly user: { id: string; email: string; name: string } | undefined) {
    super();
  }
  text(): string {
    return this.attribute('email') ?? '';
  }
  override truth(): boolean {
    return this.user !== undefined;
  }
  attribute(name: 'email' | 'username' | 'id'): string;
  attribute(name: string): PyValue | undefined;
  attribute(name: string): PyValue | undefined {
    switch (name) {
      case 'extra_preferences':
        return new UnsetPreferences();
      case 'email':
        return toShellSafe(this.user?.email);
      case 'username':
      case 'name':
        return toShellSafe(this.user?.name);
      case 'id':
        return toShellSafe(this.user?.id);
      default:
        return undefined;
    }
  }
}

/** A node has no extra preferences, and Galaxy gives None for each one that is not set. */
class UnsetPreferences extends TemplateHostObject {
  readonly typeName = 'defaultdict';
  text(): string {
    return '{}';
  }
  override truth(): boolean {
    return false;
  }
  override plain(): PyValue {
    return new PyDict();
  }
  override item(): PyValue {
    return null;
  }
  attribute(): undefined {}
}

function toShellSafe(text = ''): string {
  return text.replace(/[^\w@.+-]/g, 'X').replace(/^-+/, '');
}

/** The template value of `$tool`, with `id`, `name` and `version`. */
export class TemplateToolObject extends TemplateHostObject {
  readonly typeName = 'Tool';
  constructor(private readonly tool: { id: string; name: string; version: string }) {
    super();
  }
  text(): string {
    return this.tool.id;
  }
  attribute(name: string): PyValue | undefined {
    return name === 'id' || name === 'name' || name === 'version' ? this.tool[name] : undefined;
  }
}
