/** Builds the larger requests of an analysis. Pure. */
import { BUNDLED_OUTPUT } from './bundled-tools.js';
import type { ToolInputs, UploadedElement, WorkflowLink } from './steps.js';

export interface FormField {
  name: string;
  type: string;
  value?: unknown;
  test_param?: FormField;
  cases?: { value: string; inputs: FormField[] }[];
  cache?: Record<string, FormField[]>;
  inputs?: FormField[];
}

export function buildUploadTarget(file: UploadedElement, type: string | undefined): object {
  const describe = ({ text, elements, ...rest }: UploadedElement): object =>
    elements ? { ...rest, elements: elements.map(describe) } : { ...rest, src: 'pasted', paste_content: text };
  return type === undefined
    ? { destination: { type: 'hdas' }, elements: [describe(file)] }
    : { destination: { type: 'hdca' }, collection_type: type, ...describe(file) };
}

/** Returns what the web client sends for a form that the user has not changed. */
export function readFormValues(fields: readonly FormField[], prefix = ''): Record<string, unknown> {
  const read = ({ name, type, value, test_param: test, cases = [], cache = {}, inputs = [] }: FormField): object[] => {
    if (type === 'section') return [readFormValues(inputs, `${prefix}${name}|`)];
    if (type === 'repeat')
      return Object.entries(cache).map(([n, one]) => readFormValues(one, `${prefix}${name}_${n}|`));
    if (test) {
      const chosen = cases.find((one) => one.value === String(test.value));
      return [readFormValues([test, ...(chosen?.inputs ?? [])], `${prefix}${name}|`)];
    }
    if (!['data', 'data_collection'].includes(type) || !value) return [{ [prefix + name]: value }];
    // The client keeps only the id and kind of each selected item.
    const values = (value as { values: { id: string; src: string }[] }).values.map(({ id, src }) => ({
      id,
      src,
      map_over_type: null,
    }));
    return [{ [prefix + name]: { batch: false, product: false, values } }];
  };
  return Object.assign({}, ...fields.flatMap(read));
}

/** `type` is that of the input collection, or undefined for a dataset. */
export function buildChainWorkflow(type: string | undefined, links: readonly WorkflowLink[]): object {
  const input = {
    type: type ? 'data_collection_input' : 'data_input',
    label: 'samples',
    tool_state: JSON.stringify({ collection_type: type }),
    input_connections: {},
  };
  const outputs = ['output', ...links.map(({ reads }) => (reads ? BUNDLED_OUTPUT : 'out'))];
  const tools = links.map(({ tool, actions, reads = ['input'], settings = {} }, index) => ({
    type: 'tool',
    tool_id: tool,
    tool_state: JSON.stringify(tool === 'check' ? { lenient: true } : toToolState(reads, settings)),
    input_connections: Object.fromEntries(reads.map((name) => [name, { id: index, output_name: outputs[index] }])),
    post_job_actions: Object.fromEntries(
      actions.map((one) => [
        `${one.type}${outputs[index + 1]}`,
        { action_type: one.type, output_name: outputs[index + 1], action_arguments: one.arguments },
      ]),
    ),
  }));
  const steps = [input, ...tools].map((step, id) => [id, { ...step, id, position: { left: 200 * id, top: 0 } }]);
  return {
    a_galaxy_workflow: 'true',
    'format-version': '0.1',
    name: 'Chain',
    annotation: '',
    steps: Object.fromEntries(steps),
  };
}

/** Nests the form's values of a tool whose repeats have one block. */
function toToolState(reads: readonly string[], settings: ToolInputs): object {
  const state: Record<string, unknown> = {};
  const connected = reads.map((name) => [name, { __class__: 'ConnectedValue' }] as const);
  for (const [key, value] of [...connected, ...Object.entries(settings)]) {
    const [name = '', inner] = key.split('_0|');
    const [block] = (state[name] ?? []) as object[];
    state[name] = inner === undefined ? value : [{ ...block, [inner]: value }];
  }
  return state;
}
