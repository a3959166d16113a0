/**
 * What the rest of the node knows of tools. A wrapper (XML) is loaded into a `Tool`; the state of its parameters is a
 * nested JSON object as Galaxy nests it; templates are rendered by an interpreter of our own (cheetah/), without eval
 * and without access to files.
 */

import type { Content, SampleSheet } from '../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { DatasetRecord } from '../../protocol/account/records.js';
import type { Effort } from './cheetah/pattern.js';
import type { DataTables } from './data-tables/data-tables.js';
import type { ParameterDefinition } from './parameters/definition-types.js';
import type { ToolProblem } from './problem.js';
import type { ChosenImage } from './requirements/image-choice.js';
import type { DataManager } from './wrapper/data-manager-conf.js';
import type { ToolTest } from './wrapper/test-case.js';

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
  /** The wrapper's attributes as written, for what only the form and the renderer need. */
  attributes: Readonly<Record<string, string>>;
  /** data: accepted extensions; select: options; conditional: cases; repeat and section: inner parameters. */
  formats?: string[];
  multiple?: boolean;
  /** data_collection: types taken; empty: all. */
  collectionTypes?: string[];
  value?: JsonValue;
  options?: ToolOption[];
  /** drill_down: choices within choices. */
  tree?: ToolOptionNode[];
  test?: ToolParameter;
  cases?: { value: string; inputs: ToolParameter[] }[];
  inputs?: ToolParameter[];
  min?: number;
  max?: number;
}

export interface ToolOption {
  value: string;
  label: string;
  selected: boolean;
}

export interface ToolOptionNode extends ToolOption {
  children: ToolOptionNode[];
}

export interface ToolOutput {
  name: string;
  kind: 'data' | 'collection';
  /** `input` and format_source are resolved by `planOutputs`. */
  format: string;
  formatSource?: string;
  metadataSource?: string;
  label?: string;
  fromWorkDir?: string;
  /** In an expression tool: the path of the output in the result, and its type if it is a plain value. */
  from?: string;
  valueType?: string;
  hidden: boolean;
  /** The input whose element identifier this output takes over when it becomes an element. */
  defaultIdentifierSource?: string;
  /** Collections: `list`, `paired`, `list:paired`, …; undefined when `typeSource` or `structuredLike` says it. */
  collectionType?: string;
  typeSource?: string;
  structuredLike?: string;
}

/** `<discover_datasets>`: which files of the working folder become datasets. Plain data, because a runner applies it. */
export interface DiscoverRule {
  /** Python's pattern, to match from the beginning; its groups say name, designation, ext, identifier_0, …. */
  pattern: string;
  /** Relative to the working folder. */
  directory: string;
  recurse: boolean;
  /** The pattern is for the path below the folder and not for the name. */
  matchRelativePath: boolean;
  /** Where the pattern has no `ext`. */
  format: string;
  /** The datatype that a workflow step sets. It overrides both `format` and the `ext` of the pattern. */
  fixedFormat?: string;
  visible: boolean;
  assignPrimary: boolean;
  sortBy: 'filename' | 'name' | 'designation' | 'dbkey' | 'ext';
  sortReverse: boolean;
  sortNumeric: boolean;
  /** The files are listed in the tool's own `galaxy.json`. */
  fromProvidedMetadata: boolean;
  /** The build of what is found, where its name says none. */
  genomeBuild?: string;
}

/** A site where users choose data, and which sends them back with words about it. */
export interface DataSource {
  url: string;
  /** What the site is told. */
  parameters: SiteParameter[];
  words: SiteWord[];
}

export interface SiteParameter {
  name: string;
  value: string;
  /** The value is a path of this node, and the site is told the whole address. */
  isAddress: boolean;
}

/** A word of the site's in Galaxy's: `db` is `dbkey`, and `sequence` is `fasta`. */
export interface SiteWord {
  name: string;
  from: string;
  missing: string;
  /** Theirs and ours. */
  values: [string, string][];
  /** Further words that go to its end, each with what it is when the site does not say it. */
  appended?: { first: string; separator: string; join: string; values: [string, string][] };
}

/** A web server in the container of an interactive tool. In a `Tool` name and url are templates. */
export interface EntryPoint {
  name: string;
  label?: string;
  port: number;
  /** The first page, below the entry point's path. */
  url: string;
  /** The server is asked with the whole path, and not with what follows the entry point's. */
  keepsPath: boolean;
  /** The header that tells the server the entry point's path. */
  pathHeader?: string;
  /** Variables of the tool that hold the path of the first page. */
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
  /** Its picture: a path below the wrapper's folder, as written there. */
  icon?: string;
  inputs: ToolParameter[];
  outputs: ToolOutput[];
  requirements: { name: string; version: string | undefined; type: string }[];
  help: string;
  helpFormat: string;
  citations: { type: string; content: string }[];
  xrefs: { reftype: string; value: string }[];
  edamOperations: string[];
  edamTopics: string[];
  /**
   * `internal`: run by the node itself (upload1, __DATA_FETCH__); `operation`: only says what stands where in collections;
   * `source`: its data is chosen at another site; `expression`: the node evaluates its JavaScript.
   */
  action: 'command' | 'internal' | 'operation' | 'source' | 'expression';
  dataSource?: DataSource;
  /** Only an interactive tool has them. It runs on the machine of its user's node, and nowhere else. */
  entryPoints?: EntryPoint[];
  /** Only a data manager has it. Administrators run it, and its jobs fill the data tables of their own node. */
  dataManager?: DataManager;
  /** Only a tool from a Tool Shed has it, and its id is then its whole address there. `shed` is a host. */
  repository?: { shed: string; owner: string; name: string; revision: string };
  /** Set for the tools that come with this product. */
  bundled?: true;
  /** Written by somebody whom the node does not trust: its processes run confined (jobs/run-spec.ts), or it is refused. */
  confine?: 'sandbox';
  /** The wrapper's text, for GET /api/tools/{id}/raw_tool_source. */
  source: string;
}

/** A dataset that a tool reads, as its template sees it. */
export interface ToolDataset {
  record: DatasetRecord;
  content: Content | undefined;
  hid: number;
}

/** A place in a collection: a dataset, or a collection of its own. */
export type ToolElement =
  | { identifier: string; dataset: ToolDataset; id?: string }
  | { identifier: string; id: string; collectionType: string; elements: ToolElement[] };

export interface ToolCollection {
  id: string;
  name: string;
  hid: number;
  collectionType: string;
  /** For tools a sample sheet is a list; an input of a workflow may ask for one with its columns. */
  sheetType?: string;
  sheet?: SampleSheet | undefined;
  /** Its datasets in order, those of inner collections included. */
  elements: { identifier: string; dataset: ToolDataset }[];
  /** As it is nested; absent where nothing is. */
  tree?: ToolElement[];
  tags?: readonly string[];
}

/** What resolving parameters may ask: the histories' datasets. The API layer supplies it from the account's view. */
export interface ToolContext {
  dataset(id: string): ToolDataset | undefined;
  /** Also one within another, by its own id. */
  collection(id: string): ToolCollection | undefined;
  /** The target history's datasets, visible and not deleted, newest first: choices for the form. */
  choices(): ToolDataset[];
  /** The same of collections. */
  collections?(): ToolCollection[];
  /** A place in a collection, as the client names one (`dce`). */
  element?(id: string): ToolElement | undefined;
  /** The first lines of a dataset, when its bytes are on this node and are text. */
  lines?(dataset: string): readonly string[] | undefined;
  /** Genomes, indexes and the like that an operator has put on this node. */
  tables?: Pick<DataTables, 'table'> & Partial<Pick<DataTables, 'file'>>;
  /** Genomes that the user named herself; undefined: none with this key. */
  ownBuilds?(): { key: string; name: string }[];
  /** The file with the lengths of the chromosomes of one. */
  ownLengths?(build: string): string | undefined;
  /** In a workflow, a failed or deleted input pauses its own job, and the jobs of the other elements run. */
  pausesOnFailedInputs?: boolean;
  /** Where a dataset comes from, as far as the user's own records say. */
  origin?(dataset: DatasetRecord): Record<'historyName' | 'tool' | 'toolVersion', string | undefined>;
  /** Whose job it is. */
  user?: { id: string; email: string; name: string };
  historyId: string;
}

/** One job's worth of parameters after map-over is expanded. */
export interface ExpandedJob {
  /** Complete nested state: every parameter with a value, datasets as {src: "hda", id}. */
  state: JsonObject;
  /** `queries_0|input2` → datasets in order. */
  inputs: Record<string, { kind: 'dataset' | 'collection'; id: string }[]>;
}

/** What a converter makes, and the tool that it is. */
export interface Converter {
  to: string;
  tool: string;
  /** What has to be made first, and is what the tool reads. */
  after?: Converter | undefined;
}

/** One dataset of one parameter that has to be converted before the job can read it. */
export interface Conversion extends Converter {
  /** The path of the parameter: `queries_0|input2`. */
  path: string;
  source: ToolDataset;
  /** Why it cannot be converted; then there is no tool for it, and the job must not run. */
  hopeless?: string | undefined;
}

/** Jobs that come of collections: how their outputs are to be put together again, one place for each job in order. */
export interface MapOver {
  collectionType: string;
  /** For each job the identifiers from the outermost list to its own. */
  identifiers: string[][];
  emptyLists?: EmptyList[];
  /** With the shape that the outputs would have by it alone, where it goes along with the others. */
  over: { path: string; id: string; shape?: { collectionType: string; identifiers: string[][] } }[];
}

/** A workflow expands each job of a step separately. */
export interface ExpandOptions {
  /** The budget for patterns and expressions, shared by several calls. */
  effort?: Effort;
  /** Returns the job beside its errors, with null for each invalid value. */
  keepsInvalid?: boolean;
  /** Galaxy does not call a wrapper's `validate_input` for the steps of a workflow. */
  isWorkflowStep?: boolean;
}

/** An inner list without elements. It makes no job, but keeps its place in the outputs: before the job `before`. */
export interface EmptyList {
  identifiers: string[];
  before: number;
}

export interface Expansion {
  jobs: ExpandedJob[];
  mapOver?: MapOver;
  /** What a job would have been like, when the collections have no elements and none is made. */
  pattern?: ExpandedJob;
  /** `queries_0|input2` → sentence. Not empty: nothing is submitted, the API answers 400 with these. */
  errors: Record<string, string>;
}

/** What a job will make, decided before it runs. */
export interface PlannedOutput {
  name: string;
  label: string;
  /** An extension, or `auto`/`_sniff_`: decided from the bytes. */
  extension: string;
  hidden: boolean;
  fromWorkDir: string | undefined;
  genomeBuild?: string | undefined;
  /** The element of a planned collection that it is. */
  element?: { collection: string; identifiers: string[] } | undefined;
  /** The datatype's metadata, as `<actions>` have it; stands above what the bytes say. */
  metadata?: JsonObject | undefined;
  discover?: DiscoverRule[] | undefined;
  /** The folder of its extra files is there before the tool runs. */
  precreateFolder?: boolean | undefined;
}

export interface PlannedCollection {
  name: string;
  label: string;
  collectionType: string;
  hidden: boolean;
  /** The type of what is discovered. */
  extension: string;
  genomeBuild: string | undefined;
  /** Empty: its elements are the planned outputs that name it. */
  discover: DiscoverRule[];
}

export interface OutputPlan {
  /** Elements of static collections included, under names of their own. */
  outputs: PlannedOutput[];
  collections: PlannedCollection[];
}

/** Everything a runner needs; plain data, because it goes to another process. */
export interface PreparedCommand {
  /** For `sh`, from a file; expects the job's folder as working directory. */
  script: string;
  /** What users are shown as the job's command line; the script where it is absent. */
  commandLine?: string;
  configFiles: { path: string; text: string }[];
  /** The tool's own variables; slots, memory and folders are the runner's to say. */
  environment: Record<string, string>;
  /** Exit codes and output patterns that mean failure, in order. */
  failureRules: FailureRule[];
  /** A script for the shell whose output is the tool's version. */
  versionScript?: string;
  /** HOME: a folder of the job's own, or the one that all jobs of this node share. */
  home?: 'job' | 'shared';
  /** File in the working folder in which the tool says what it made. */
  providedMetadataFile?: string;
  entryPoints?: EntryPoint[];
  /** What is done with the outputs of a data manager. */
  dataManager?: DataManager;
  /** As the tool's own; either is enough. */
  confine?: 'sandbox';
}

export type FailureRule =
  | {
      when: 'exit-code';
      from: number;
      to: number;
      level: 'warning' | 'fatal' | 'fatal_oom' | 'log';
      description: string;
    }
  | {
      when: 'output';
      source: 'stdout' | 'stderr' | 'both';
      /** Python's regular expression as the wrapper has it; searched for ignoring case. */
      pattern: string;
      level: 'warning' | 'fatal' | 'fatal_oom' | 'log';
      description: string;
    };

/** A GalaxyUserTool for everybody; it runs confined. */
export interface AddedTool {
  uuid: string;
  hidden: boolean;
  representation: JsonObject;
}

/** Reads at most `bytes` from the start of a dataset, as text. */
export type ReadStart = (dataset: ToolDataset, bytes: number) => Promise<string>;

export interface Toolbox {
  tools(): Tool[];
  /** Those that are `hidden` are for tests and stand in no panel. */
  sections(): { id: string; name: string; tools: string[]; hidden?: boolean | undefined }[];
  /** What this node does not have of what the tool needs, in words; undefined when it can run. */
  lacks?(tool: Tool): string | undefined;
  /** Where each package that it needs comes from. */
  packages?(tool: Tool): readonly ResolvedPackage[];
  /** The image of BioContainers that its packages have here. */
  packageImage?(tool: Tool): ChosenImage | undefined;
  /**
   * That version, or the newest when none is said. Ids may hold spaces and slashes; a whole address in a Tool Shed names the
   * tool too, and the version in it is preferred (shed-tools.ts).
   */
  tool(id: string, version?: string): Tool | undefined;
  /** Wrappers that were not loaded, with the reason: shown at start, in the log and by `galaxy-node status`. */
  problems(): ToolProblem[];
  reload(): Promise<void>;
  /** Galaxy's legacy (`queries_0|input2`) and structured forms, batch and `{values: [...]}` included. */
  expand(tool: Tool, inputs: JsonObject, context: ToolContext, options?: ExpandOptions): Expansion;
  outputPlan(tool: Tool, job: ExpandedJob, context: ToolContext): OutputPlan;
  /** The datasets of `outputPlan`. */
  plan(tool: Tool, job: ExpandedJob, context: ToolContext): PlannedOutput[];
  /** Its collections. */
  planCollections(tool: Tool, job: ExpandedJob, context: ToolContext): PlannedCollection[];
  /** What has to be converted for the job, as far as is known of its inputs: see conversions.ts. */
  conversions?(tool: Tool, job: ExpandedJob, context: ToolContext): Conversion[];
  /** Into what a dataset of this datatype can be converted here, in one step. */
  convertersOf?(extension: string): Converter[];
  /** Renders the command. Errors: `toolbox/template` with file, line and reason. */
  prepare(
    tool: Tool,
    job: ExpandedJob,
    context: ToolContext,
    files: {
      /** Where the bytes are, by dataset id. */
      inputPath(dataset: string): string;
      /** By output name. */
      outputPath(output: string): string;
      workFolder: string;
      /** Where metadata is that is a file, a BAM's index for one; undefined when there is none. */
      metadataPath?(dataset: string, name: string): string | undefined;
      /** What `outputPlan` said of this job; without it the outputs are planned here. */
      plan?: OutputPlan;
      /** The time that templates see. */
      now?: number;
      /** The target of a link that will be made in the job's folder, so that a template can read it now. */
      linkTarget?(path: string): string | undefined;
    },
  ): PreparedCommand;
  /**
   * As `prepare`, for a tool whose command takes time to make: JavaScript, evaluated elsewhere. Undefined: `prepare`
   * makes it. Errors: `toolbox/expression` with file, line and reason.
   */
  evaluate?(
    tool: Tool,
    job: ExpandedJob,
    context: ToolContext,
    files: { inputPath(dataset: string): string; workFolder: string; cores?: number; memoryMb?: number },
  ): Promise<PreparedCommand> | undefined;
  /** The values of an expression tool's outputs, by name. Errors: `toolbox/expression`, `toolbox/expression-failed`. */
  compute?(tool: Tool, job: ExpandedJob, context: ToolContext, readStart: ReadStart): Promise<JsonObject>;
  /** Fetches the choices of `<options from_url>`: all of them for a form, or those in the cases that a run chooses. */
  loadChoices?(tool: Tool, run?: { inputs: JsonObject; context: ToolContext }): Promise<void>;
  /** A user's own tool (GalaxyUserTool), made of what its owner wrote; undefined when this node takes none. Throws as a loader. */
  ofUser?(uuid: string, representation: JsonObject): Tool | undefined;
  /** What administrators have added by the API (user-tool/dynamic-tools.ts), instead of what it was before. */
  place?(added: readonly AddedTool[]): void;
  /** Whether all its expressions are JavaScript. Errors: `toolbox/expression`. */
  checkExpressions?(tool: Tool): Promise<void>;
  /** The form model for GET/POST /api/tools/{id}/build, in Galaxy's shape. `inputs` as far as the user has filled it. */
  form(tool: Tool, context: ToolContext, inputs: JsonObject): JsonObject;
  /** The tests in its wrapper. */
  tests?(tool: Tool): readonly ToolTest[];
  /** GET /api/tools/{id}: Galaxy's description; `ioDetails` adds inputs and outputs. */
  describe(tool: Tool, options: { ioDetails: boolean; linkDetails: boolean }): JsonObject;
  /** Its parameters as its author defined them, in Galaxy's words: what JSON schemas are made of. */
  definitions?(tool: Tool): ParameterDefinition[];
  /** Its picture, a PNG. */
  icon?(tool: Tool): Promise<Uint8Array | undefined>;
}

export interface ResolvedPackage {
  name: string;
  version: string | undefined;
  by: 'path' | 'environment' | 'container' | 'conda' | 'nothing';
  /** The folder of its conda environment. */
  prefix?: string;
  /** Whether that environment was made for the version that the wrapper names. */
  exact?: boolean;
  /** On PATH, or looked for in vain. */
  programs: string[];
}
