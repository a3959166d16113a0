/** The steps of an analysis. They are plain data without any server's ids, so that they can be stored and replayed. */

/** The history item that a step has made, named `STEP.OUTPUT`, or with `path` an element of it. */
export interface ItemReference {
  item: string;
  path?: string[];
}

/** An input of a tool. With `each`, the tool is mapped over the collection's datasets, or over its parts of that type. */
export interface DataChoice extends ItemReference {
  each?: 'dataset' | 'paired' | 'list';
}

/** Keyed as in the tool form, such as `inputs_0|input`. */
export type ToolInputs = Record<string, DataChoice | DataChoice[] | string | number | boolean | { rules: object[] }>;

export interface UploadedElement {
  name: string;
  text?: string;
  ext?: string;
  dbkey?: string;
  tags?: string[];
  elements?: UploadedElement[];
}

export type CollectedElement = { name: string } & ({ from: ItemReference } | { elements: CollectedElement[] });

/** A tool in a workflow, which reads the output of the one before. */
export interface WorkflowLink {
  tool: string;
  /** Only for a bundled tool: its data inputs, and its other values. */
  reads?: string[];
  settings?: ToolInputs;
  actions: { type: string; arguments: Record<string, string> }[];
}

export type AnalysisAction =
  | { action: 'upload'; file: UploadedElement; type?: string }
  | { action: 'edit'; target: ItemReference; change: Record<string, unknown> }
  | { action: 'collect'; name: string; type: string; elements: CollectedElement[]; hides: boolean }
  | { action: 'tool'; tool: string; inputs: ToolInputs }
  | { action: 'rerun'; target: ItemReference; change?: ToolInputs; replaces?: boolean }
  | { action: 'copy'; target: ItemReference; copiesElements: boolean }
  | { action: 'delete'; target: ItemReference; isRecursive: boolean }
  | { action: 'workflow'; input: ItemReference; links: WorkflowLink[] }
  /** Extracts a workflow from the job that made `target` out of `source`, and runs it on `input`. */
  | { action: 'extract'; source: ItemReference; target: ItemReference; input: ItemReference }
  /** These two go on in the new history. */
  | { action: 'copy-history' }
  | { action: 'export-import' };

export type AnalysisStep = AnalysisAction & { id: number };

export function listNamedItems(step: AnalysisStep): string[] {
  return Array.from(JSON.stringify(step).matchAll(/"item":"([^"]+)"/g), ([, item = '']) => item);
}

/** Lists the ids of the steps whose items a step names. */
export function listSourceSteps(step: AnalysisStep): number[] {
  return listNamedItems(step).map((item) => Number.parseInt(item, 10));
}
