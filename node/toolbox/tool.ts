/**
 * The public types of the toolbox. An XML wrapper is loaded into a `Tool`, whose parameter state is a nested JSON
 * object in Galaxy's layout. Templates are rendered by our own interpreter (cheetah/), without `eval` or file access.
 */

import type { DatasetContent, SampleSheet } from '../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { DatasetRecord } from '../../protocol/account/records.js';
import type { SiteDatatypes } from '../formats/datatypes/site-datatypes.js';
import type { PythonInterpreterStepBudget } from './cheetah/pattern.js';
import type { DataTables } from './data-tables/data-tables.js';
import type { ChoicePagesByPath } from './parameters/choice-pages.js';
import type { ParameterDefinition } from './parameters/definition-types.js';
import type { ToolLoadProblem } from './problem.js';
import type { CredentialService } from './requirements/credentials.js';
import type { ChosenContainerImage } from './requirements/image-choice.js';
import type { UnpinnedProgram } from './requirements/pinned-versions.js';
import type { DataManagerConfig } from './wrapper/data-manager-conf.js';
import type { ToolTest } from './wrapper/test-case.js';
import type { ToolboxSection } from './wrapper/tool-folder.js';

export interface ToolParameter {
  name: string;
  type:
    | 'data'
    | 'data_collection'
    | 'text'
    | 'integer'
    | 'float'
    | 'boolean'
    | 'select'
    | 'hidden'
    | 'data_column'
    | 'color'
    | 'directory_uri'
    | 'conditional'
    | 'repeat'
    | 'section'
    | 'baseurl'
    | 'hidden_data'
    | 'genomebuild'
    | 'drill_down'
    | 'group_tag'
    | 'rules';
  label: string;
  help: string;
  optional: boolean;
  /** The parameter's raw XML attributes, for settings that only the form and the renderer need. */
  attributes: Readonly<Record<string, string>>;
  /** For data parameters: the accepted datatypes. */
  formats?: string[];
  multiple?: boolean;
  /** For data_collection parameters: the accepted collection types. An empty list accepts all. */
  collectionTypes?: string[];
  value?: JsonValue;
  options?: ToolSelectOption[];
  /** For drill_down parameters: the tree of options. */
  tree?: DrillDownOptionNode[];
  test?: ToolParameter;
  cases?: { value: string; inputs: ToolParameter[] }[];
  inputs?: ToolParameter[];
  min?: number;
  max?: number;
}

export interface ToolSelectOption {
  value: string;
  label: string;
  selected: boolean;
}

export interface DrillDownOptionNode extends ToolSelectOption {
  children: DrillDownOptionNode[];
}

export interface ToolOutput {
  name: string;
  kind: 'data' | 'collection';
  /** The declared datatype. `planOutputs` resolves the value `input` and `format_source`. */
  format: string;
  formatSource?: string;
  metadataSource?: string;
  label?: string;
  fromWorkDir?: string;
  /** In an expression tool: the path of the output in the result, and its type if it is a plain value. */
  from?: string;
  valueType?: string;
  hidden: boolean;
  /** The input that supplies this output's element identifiers when the tool is mapped over collections. */
  defaultIdentifierSource?: string;
  /** For collections: `list`, `paired`, `list:paired`, … Undefined if derived from `typeSource` or `structuredLike`. */
  collectionType?: string;
  typeSource?: string;
  structuredLike?: string;
}

/**
 * A parsed `<discover_datasets>` rule, which selects the files that become datasets. Serialisable for the job runner.
 */
export interface DatasetDiscoveryRule {
  /**
   * Python regular expression, matched at the start of the file name. Its named groups set name, designation, ext,
   * identifier_0, …
   */
  pattern: string;
  /** The folder to search, relative to the working folder. */
  directory: string;
  recurse: boolean;
  /** Whether the pattern is matched against the path relative to `directory` instead of the file name. */
  matchRelativePath: boolean;
  /** Default datatype, used if the pattern has no `ext` group. */
  format: string;
  /** The datatype that a workflow step sets. It overrides both `format` and the `ext` of the pattern. */
  fixedFormat?: string;
  visible: boolean;
  assignPrimary: boolean;
  sortBy: 'filename' | 'name' | 'designation' | 'dbkey' | 'ext';
  sortReverse: boolean;
  sortNumeric: boolean;
  /** Whether the files are listed in the tool's `galaxy.json` instead of being matched by the pattern. */
  fromProvidedMetadata: boolean;
  /** Default genome build for discovered files whose names specify none. */
  genomeBuild?: string;
}

/** An external site where users select data, and which redirects them back with parameters that describe the data. */
export interface DataSourceToolConfig {
  url: string;
  /** Query parameters sent to the external site. */
  parameters: DataSourceToolParameter[];
  /** Translations of the parameters that the site sends back. */
  words: DataSourceParameterTranslation[];
}

export interface DataSourceToolParameter {
  name: string;
  value: string;
  /** Whether the value is a path on this node that must be sent as an absolute URL. */
  isAddress: boolean;
}

/**
 * Translates a data source parameter into Galaxy's terms: for example the name `db` to `dbkey`, or the value `sequence`
 * to `fasta`.
 */
export interface DataSourceParameterTranslation {
  name: string;
  from: string;
  missing: string;
  /** Pairs of the external site's value and the corresponding Galaxy value. */
  values: [string, string][];
  /** Further response parameters to append to the value, each with its default. */
  appended?: { first: string; separator: string; join: string; values: [string, string][] };
}

/** A web server in the container of an interactive tool. In a `Tool` name and url are templates. */
export interface InteractiveToolEntryPointSpec {
  name: string;
  label?: string;
  port: number;
  /** The start page, relative to the entry point's path. */
  url: string;
  /** Whether proxied requests keep the entry point's path prefix. */
  keepsPath: boolean;
  /** The HTTP header that passes the entry point's path to the tool's server. */
  pathHeader?: string;
  /** Environment variables that receive the path of the start page. */
  variables: string[];
  spot: { file: string; line: number };
}

export interface Tool {
  id: string;
  version: string;
  name: string;
  description: string;
  profile: string;
  section: { id: string; name: string };
  /** File the wrapper was read from. */
  file: string;
  hidden: boolean;
  /** Path of the tool's icon, relative to the wrapper's folder. */
  icon?: string;
  inputs: ToolParameter[];
  outputs: ToolOutput[];
  requirements: { name: string; version: string | undefined; type: string }[];
  /** The services for which users supply credentials. Absent if there are none. */
  credentials?: CredentialService[];
  help: string;
  helpFormat: string;
  citations: { type: string; content: string }[];
  xrefs: { reftype: string; value: string }[];
  edamOperations: string[];
  edamTopics: string[];
  /** Number of tests in the wrapper. */
  testCount?: number;
  /**
   * How the tool runs. `internal`: implemented by the node (upload1, __DATA_FETCH__); `operation`: rearranges
   * collections; `source`: imports data from an external site; `expression`: the node evaluates JavaScript;
   * `export`: the node writes the inputs to a file source.
   */
  action: 'command' | 'internal' | 'operation' | 'source' | 'expression' | 'export';
  dataSource?: DataSourceToolConfig;
  /** The web servers of an interactive tool. Such a tool only runs on the machine of the user's own node. */
  entryPoints?: InteractiveToolEntryPointSpec[];
  /** Set for data managers, which administrators run to populate the data tables of their node. */
  dataManager?: DataManagerConfig;
  /** The repository of a tool installed from a Tool Shed; `id` is then the full Tool Shed id. `shed` is a host name. */
  repository?: { shed: string; owner: string; name: string; revision: string };
  /** Set for the tools that come with this product. */
  bundled?: true;
  /** Whether the tool's revision was installed beside an earlier one. */
  isUpdate?: true;
  /** The id in a user-defined tool's definition, by which workflows name it. Its `id` is its UUID. */
  declaredId?: string;
  /** Set for untrusted tools, which must run in a sandbox (jobs/run-spec.ts) and are rejected if none is available. */
  confine?: 'sandbox';
  /** The wrapper's text, for GET /api/tools/{id}/raw_tool_source. */
  source: string;
}

/** A dataset that a tool reads, as its template sees it. */
export interface ToolInputDataset {
  record: DatasetRecord;
  content: DatasetContent | undefined;
  hid: number;
  /** Reads the metadata that is too large for `content`, if the dataset has any. Undefined while it is elsewhere. */
  readLargeMetadata?(): JsonObject | undefined;
  /** Set while a run is prepared. Reading incomplete metadata then fails, whereas a form or request leaves it open. */
  isReadForRun?: true;
}

/** The lines of a dataset. `isCut` is set if the file has more. */
export type DatasetLines = readonly string[] & { isCut?: boolean };

/** A collection element: a dataset or a nested collection. */
export type ToolInputCollectionElement =
  | { identifier: string; dataset: ToolInputDataset; id?: string }
  | { identifier: string; id: string; collectionType: string; elements: ToolInputCollectionElement[] };

export interface ToolInputCollection {
  id: string;
  name: string;
  hid: number;
  collectionType: string;
  /** The collection type of a sample sheet. Tools see a list, but a workflow input may require the sheet's columns. */
  sheetType?: string;
  sheet?: SampleSheet | undefined;
  /** The collection's datasets in order, including those of nested collections. */
  elements: { identifier: string; dataset: ToolInputDataset }[];
  /** The elements with their nesting. Absent for a flat collection. */
  tree?: ToolInputCollectionElement[];
  tags?: readonly string[];
}

/** The datasets, collections and data tables that parameters are resolved against. Supplied by the API layer. */
export interface ToolParameterDataLookup {
  dataset(id: string): ToolInputDataset | undefined;
  /** Whether a dataset was uploaded, rather than made by a tool. */
  isUpload?(dataset: DatasetRecord): boolean;
  /** Whether a table's empty rows are records with missing values, which a tool such as Cut wrote. */
  hasEmptyRecords?(table: DatasetRecord): boolean;
  /** Looks up a collection by id, including nested collections. */
  collection(id: string): ToolInputCollection | undefined;
  /** The target history's datasets, visible and not deleted, newest first: choices for the form. */
  choices(search?: string): ToolInputDataset[];
  /** The pages of choices that the form was asked for. Other parameters get their first. */
  choicePages?: ChoicePagesByPath | undefined;
  /** Called when a form offers only some of its choices. */
  markIncomplete?: ((cause: 'limit') => void) | undefined;
  /** The target history's visible collections, offered as choices in the form. */
  collections?(): ToolInputCollection[];
  /** Its hidden collections, which only an input for collections offers. */
  hiddenCollections?(): ToolInputCollection[];
  /** Looks up a collection element by the id that the client sends (`dce`). */
  element?(id: string): ToolInputCollectionElement | undefined;
  /** Returns the first lines of a text dataset, or all up to a limit, if its content is on this node. */
  lines?(dataset: string, extent?: 'start' | 'all'): DatasetLines | undefined;
  /** Like `lines`, for one of the dataset's metadata files. */
  metadataLines?(dataset: string, name: string): DatasetLines | undefined;
  /** This node's data tables, which list reference data such as genomes and indexes. */
  tables?: Pick<DataTables, 'table'> & Partial<Pick<DataTables, 'file'>>;
  /** Returns the user's custom genome builds. */
  ownBuilds?(): { key: string; name: string }[];
  /** Returns the chromosome lengths file of a custom genome build. */
  ownLengths?(build: string): string | undefined;
  /** Set in workflows: a failed or deleted input pauses only its own job, and the jobs of other elements still run. */
  pausesOnFailedInputs?: boolean;
  /** Set in workflows, where Galaxy's output filters see an empty number as None, and a list may serve as a pair. */
  isWorkflowStep?: boolean;
  /** Set in a workflow's run form, whose datasets are chosen later: a filter by their metadata keeps every option. */
  awaitsDatasets?: boolean;
  /** The outputs of a job that is about to run. Its filters were applied at submission, and are not evaluated again. */
  recordedOutputs?: ReadonlySet<string>;
  /** Returns the history and tool that a dataset came from, according to the user's own records. */
  origin?(dataset: DatasetRecord): Record<'historyName' | 'tool' | 'toolVersion', string | undefined>;
  /** The user who runs the job. */
  user?: { id: string; email: string; name: string };
  historyId: string;
}

/** One job's worth of parameters after map-over is expanded. */
export interface ExpandedJobParameters {
  /** Complete nested state: every parameter with a value, datasets as {src: "hda", id}. */
  state: JsonObject;
  /** Input datasets and collections in order, keyed by parameter path such as `queries_0|input2`. */
  inputs: Record<string, { kind: 'dataset' | 'collection'; id: string }[]>;
  /** Tags of the collections whose datasets were passed to a parameter for multiple datasets. */
  collectionTags?: readonly string[];
}

/** A datatype conversion: the target datatype and the id of the converter tool. */
export interface DatatypeConverter {
  to: string;
  tool: string;
  /** A conversion that must run first to produce this converter's input. */
  after?: DatatypeConverter | undefined;
}

/** One dataset of one parameter that has to be converted before the job can read it. */
export interface ImplicitConversion extends DatatypeConverter {
  /** The path of the parameter: `queries_0|input2`. */
  path: string;
  source: ToolInputDataset;
  /** Why the dataset cannot be converted. If set, there is no converter tool and the job must not run. */
  rejection?: string | undefined;
  /** Values that replace the job's own, because they describe the dataset before its conversion. */
  parameters?: JsonObject | undefined;
}

/** Describes how the outputs of jobs mapped over collections are assembled into collections, one element per job. */
export interface MapOverStructure {
  collectionType: string;
  /** For each job, its element identifiers from the outermost list inwards. */
  identifiers: string[][];
  emptyLists?: MapOverEmptyListPosition[];
  /** The mapped-over inputs. For linked inputs, `shape` is the output structure that the input alone would produce. */
  over: { path: string; id: string; shape?: { collectionType: string; identifiers: string[][] } }[];
}

/** Options for expanding a tool request into jobs. Used by workflows, which expand each job of a step separately. */
export interface ToolRequestExpansionOptions {
  /** Interpreter step budget for regular expressions and Python expressions, shared by several calls. */
  effort?: PythonInterpreterStepBudget;
  /** Whether to return an invalid job along with its errors, with null for each invalid value. */
  keepsInvalid?: boolean;
  /** Whether the job is a workflow step, for which Galaxy skips the wrapper's `validate_input` hook. */
  isWorkflowStep?: boolean;
  /** Limits the result to the part of a batch that begins with this job. */
  firstJob?: number | undefined;
}

/**
 * An empty nested list. It creates no job, but keeps its position in the outputs, ahead of the job at index `before`.
 */
export interface MapOverEmptyListPosition {
  identifiers: string[];
  before: number;
}

export interface ToolRequestExpansion {
  jobs: ExpandedJobParameters[];
  mapOver?: MapOverStructure;
  /** A prototype job, set when the mapped-over collections are empty and no real job is created. */
  pattern?: ExpandedJobParameters;
  /** The `firstJob` of the next part, if the batch has more jobs. */
  nextJob?: number;
  /**
   * Error messages by parameter path (`queries_0|input2`). If there are any, no job is submitted and the API responds
   * with 400.
   */
  errors: Record<string, string>;
}

/** An output dataset of a job, as determined before the job runs. */
export interface PlannedJobOutputDataset {
  name: string;
  label: string;
  /** The datatype, or `auto`/`_sniff_` to detect it from the content. */
  extension: string;
  hidden: boolean;
  fromWorkDir: string | undefined;
  genomeBuild?: string | undefined;
  /** The position of this output in a planned collection, if it is an element. */
  element?: { collection: string; identifiers: string[] } | undefined;
  /** The id of the input dataset at the same position, if the collection is structured like an input. */
  counterpart?: string | undefined;
  /** Metadata set by `<actions>`, which overrides metadata detected from the content. */
  metadata?: JsonObject | undefined;
  discover?: DatasetDiscoveryRule[] | undefined;
  /** Whether to create the output's extra files folder before the tool runs. */
  precreateFolder?: boolean | undefined;
}

export interface PlannedJobOutputCollection {
  name: string;
  label: string;
  collectionType: string;
  hidden: boolean;
  /** The datatype of discovered elements. */
  extension: string;
  genomeBuild: string | undefined;
  /** Rules for discovering elements. If empty, the elements are the planned outputs that refer to this collection. */
  discover: DatasetDiscoveryRule[];
}

export interface JobOutputPlan {
  /** All output datasets, including the elements of static collections under generated names. */
  outputs: PlannedJobOutputDataset[];
  collections: PlannedJobOutputCollection[];
}

/** A job's rendered command, config files and environment. Serialisable, because the runner is in another process. */
export interface RenderedJobCommand {
  /** The script file for `sh`. Expects the job's folder as its working directory. */
  script: string;
  /** The command line shown to users. Defaults to `script`. */
  commandLine?: string;
  configFiles: { path: string; text: string }[];
  /** Environment variables defined by the tool. The runner adds those for slots, memory and folders. */
  environment: Record<string, string>;
  /** Exit codes and output patterns that mean failure, in order. */
  failureRules: ToolFailureRule[];
  /** A script for the shell whose output is the tool's version. */
  versionScript?: string;
  /** Whether HOME is a per-job folder or is shared by all jobs on this node. */
  home?: 'job' | 'shared';
  /** File in the working folder in which the tool describes its outputs. */
  providedMetadataFile?: string;
  entryPoints?: InteractiveToolEntryPointSpec[];
  /** For data managers: how the outputs are added to data tables. */
  dataManager?: DataManagerConfig;
  /** Requires a sandbox, like `Tool.confine`. Setting either is sufficient. */
  confine?: 'sandbox';
  /** Set if a template has read the time, or drawn a random number without a seed. */
  isVarying?: true;
}

export type ToolFailureRule =
  | {
      when: 'exit-code';
      from: number;
      to: number;
      level: 'warning' | 'fatal' | 'fatal_oom' | 'log' | 'qc';
      description: string;
    }
  | {
      when: 'output';
      source: 'stdout' | 'stderr' | 'both';
      /** The wrapper's Python regular expression, searched for case-insensitively. */
      pattern: string;
      level: 'warning' | 'fatal' | 'fatal_oom' | 'log' | 'qc';
      description: string;
    };

/** A GalaxyUserTool that an administrator added for all users. It runs in a sandbox. */
export interface AdminAddedTool {
  uuid: string;
  hidden: boolean;
  representation: JsonObject;
}

/** Reads at most `bytes` from the start of a dataset, as text. */
export type DatasetHeadReader = (dataset: ToolInputDataset, bytes: number) => Promise<string>;

export interface Toolbox {
  /** The sites' own datatypes, which are sent along with a job. */
  siteDatatypes?: SiteDatatypes | undefined;
  tools(): Tool[];
  /** Returns the tool panel sections. `hidden` sections contain test tools and are not displayed. */
  sections(): ToolboxSection[];
  /** Describes the tool's requirements that are missing on this node. Undefined if the tool can run. */
  lacks?(tool: Tool): string | undefined;
  /** Returns how each package that the tool requires is resolved. */
  packages?(tool: Tool): readonly ResolvedToolRequirement[];
  /** Lists the programs that the tool gets in place of those that it pins. */
  unpinned?(tool: Tool): UnpinnedProgram[];
  /** Returns the BioContainers image that provides the tool's packages on this node. */
  packageImage?(tool: Tool): ChosenContainerImage | undefined;
  /**
   * Looks up a tool in the given version, by default the newest that is ready (readiness.ts) and is not an `optInVersion`.
   * Ids may contain spaces and slashes. A full Tool Shed id is also accepted, and its version is preferred (shed-tools.ts).
   */
  tool(id: string, version?: string): Tool | undefined;
  /** Wrappers that were not loaded, with the reason: shown at start, in the log and by `galaxy-node status`. */
  problems(): ToolLoadProblem[];
  reload(): Promise<void>;
  /**
   * Validates a request's inputs and expands them into jobs. Accepts Galaxy's legacy (`queries_0|input2`) and nested
   * formats, including batches and `{values: [...]}`.
   */
  expand(
    tool: Tool,
    inputs: JsonObject,
    context: ToolParameterDataLookup,
    options?: ToolRequestExpansionOptions,
  ): ToolRequestExpansion;
  outputPlan(tool: Tool, job: ExpandedJobParameters, context: ToolParameterDataLookup): JobOutputPlan;
  /** Returns only the output datasets of `outputPlan`. */
  plan(tool: Tool, job: ExpandedJobParameters, context: ToolParameterDataLookup): PlannedJobOutputDataset[];
  /** Returns only the output collections of `outputPlan`. */
  planCollections(
    tool: Tool,
    job: ExpandedJobParameters,
    context: ToolParameterDataLookup,
  ): PlannedJobOutputCollection[];
  /** Lists the implicit datatype conversions that the job's inputs are known to need (conversions.ts). */
  conversions?(tool: Tool, job: ExpandedJobParameters, context: ToolParameterDataLookup): ImplicitConversion[];
  /** Finds the conversion that a form shows for a dataset of another datatype. */
  converterFor(formats: readonly string[], extension: string): DatatypeConverter | undefined;
  /** Lists the single-step conversions of a datatype that this node can run. */
  convertersOf?(extension: string): DatatypeConverter[];
  /**
   * Renders a job's command.
   * @throws `toolbox/template`
   */
  prepare(
    tool: Tool,
    job: ExpandedJobParameters,
    context: ToolParameterDataLookup,
    files: {
      /** Returns the file path of an input dataset, given its id. */
      inputPath(dataset: string): string;
      /** Returns the file path of an output, given its name. */
      outputPath(output: string): string;
      workFolder: string;
      /** Returns the path of a metadata file, such as a BAM index, or undefined if there is none. */
      metadataPath?(dataset: string, name: string): string | undefined;
      /** The job's result of `outputPlan`. Computed again if absent. */
      plan?: JobOutputPlan;
      /** The current time as seen by templates. */
      now?: number;
      /** Resolves a symlink that is yet to be created in the job's folder, so that a template can read its target. */
      linkTarget?(path: string): string | undefined;
    },
  ): RenderedJobCommand;
  /**
   * Asynchronous `prepare` for tools whose command contains JavaScript. Returns undefined for other tools.
   * @throws `toolbox/expression`
   */
  evaluate?(
    tool: Tool,
    job: ExpandedJobParameters,
    context: ToolParameterDataLookup,
    files: { inputPath(dataset: string): string; workFolder: string; cores?: number; memoryMb?: number },
  ): Promise<RenderedJobCommand> | undefined;
  /**
   * Computes the output values of an expression tool, by name.
   * @throws `toolbox/expression`, `toolbox/expression-failed`
   */
  compute?(
    tool: Tool,
    job: ExpandedJobParameters,
    context: ToolParameterDataLookup,
    readStart: DatasetHeadReader,
  ): Promise<JsonObject>;
  /**
   * Fetches `<options from_url>` choices: all of them for a form, or only those in active conditional cases for a run.
   */
  loadChoices?(tool: Tool, run?: { inputs: JsonObject; context: ToolParameterDataLookup }): Promise<void>;
  /**
   * Loads a user-defined tool (GalaxyUserTool). Returns undefined if user tools are disabled, and throws if the
   * definition is invalid.
   */
  ofUser?(uuid: string, representation: JsonObject, origin?: { isFromAdmin: boolean }): Tool | undefined;
  /** Replaces the set of tools that administrators added through the API (user-tool/dynamic-tools.ts). */
  place?(added: readonly AdminAddedTool[]): void;
  /**
   * Checks the syntax of a user-defined tool's JavaScript expressions.
   * @throws `toolbox/expression`
   */
  checkExpressions?(tool: Tool): Promise<void>;
  /** Builds Galaxy's form model for GET/POST /api/tools/{id}/build. `inputs` holds the values entered so far. */
  form(tool: Tool, context: ToolParameterDataLookup, inputs: JsonObject): JsonObject;
  /** Returns the tests declared in the tool's wrapper. */
  tests?(tool: Tool): readonly ToolTest[];
  /** Serialises a tool for GET /api/tools/{id}. `ioDetails` adds its inputs and outputs. */
  describe(tool: Tool, options: { ioDetails: boolean; linkDetails: boolean }): JsonObject;
  /** Returns the tool's parameter definitions in Galaxy's format, from which JSON schemas are generated. */
  definitions?(tool: Tool): ParameterDefinition[];
  /** Returns the tool's PNG icon, if it has one. */
  icon?(tool: Tool): Promise<Uint8Array | undefined>;
}

export interface ResolvedToolRequirement {
  name: string;
  version: string | undefined;
  by: 'path' | 'environment' | 'container' | 'conda' | 'nothing';
  /** The folder of the package's conda environment. */
  prefix?: string;
  /** Whether the conda environment was created for exactly the version that the wrapper requires. */
  exact?: boolean;
  /** The version on PATH, or in a conda environment that is not named after one, if it is known. */
  found?: string;
  /** Whether the conda environment is in an installation of `tools.condaReadOnly`. */
  isReadOnly?: boolean;
  /** The package's programs that were found on PATH or, for an unresolved package, searched for. */
  programs: string[];
}
