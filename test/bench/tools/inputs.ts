/** Parameters and outputs of a generated wrapper. */
import {
  escapeXml,
  findParameterOfType,
  type GeneratedParameter,
  indentXmlLines,
  pickParameterOfType,
  type WrapperDraft,
} from './draft.js';
import { generatePhrase } from './words.js';

/** Ranges for the number of parameters of each type, options and outputs in one wrapper. */
const COUNT_RANGES = {
  data: [1, 2],
  select: [1, 4],
  boolean: [1, 6],
  integer: [1, 6],
  text: [1, 3],
  float: [1, 5],
  hidden: [1, 1],
  options: [2, 8],
  outputs: [1, 3],
} as const;

const FORMATS = [
  'tabular',
  'bam',
  'fastqsanger',
  'fasta',
  'vcf',
  'txt',
  'bed',
  'interval,bed',
  'fastqsanger,fastqsanger.gz',
];

export function addWrapperInputs(draft: WrapperDraft): void {
  const { random, has } = draft;
  const times = (range: readonly [number, number]) => random.between(...range);
  if (has('data')) for (let n = times(COUNT_RANGES.data); n > 0; n--) draft.inputs.push(data(draft));
  if (has('data_collection')) draft.inputs.push(collectionInput(draft));
  const inner: string[] = [];
  const put = (lines: string) => inner.push(lines);
  if (has('select')) for (let n = times(COUNT_RANGES.select); n > 0; n--) put(select(draft, has('section')));
  if (has('boolean')) for (let n = times(COUNT_RANGES.boolean); n > 0; n--) put(boolean(draft, has('section')));
  if (has('integer'))
    for (let n = times(COUNT_RANGES.integer); n > 0; n--) put(number(draft, 'integer', has('section')));
  if (has('float')) for (let n = times(COUNT_RANGES.float); n > 0; n--) put(number(draft, 'float', has('section')));
  if (has('text')) for (let n = times(COUNT_RANGES.text); n > 0; n--) put(text(draft, has('section')));
  if (has('section')) {
    draft.inputs.push(
      `<section name="advanced" title="${generatePhrase(random, 1, 3)}" expanded="false">\n${indentXmlLines(inner).join('\n')}\n</section>`,
    );
  } else draft.inputs.push(...inner);
  if (has('hidden')) {
    const { name } = addParameter(draft, 'hidden', 'fixed');
    draft.inputs.push(`<param name="${name}" type="hidden" value="fixed"/>`);
  }
  if (has('color')) {
    const { name } = addParameter(draft, 'color', '#ff0000');
    draft.inputs.push(`<param name="${name}" type="color" value="#ff0000" label="${generatePhrase(random, 1, 4)}"/>`);
  }
  if (has('data_column')) {
    const { name } = addParameter(draft, 'data_column', '1');
    const reference = findParameterOfType(draft, 'data')?.path ?? '';
    draft.inputs.push(
      `<param name="${name}" type="data_column" data_ref="${reference}" label="${generatePhrase(random, 1, 4)}"/>`,
    );
  }
  if (has('from_data_table')) draft.inputs.push(tableSelect(draft));
  if (has('multiple')) draft.inputs.push(multipleSelect(draft));
  if (has('conditional')) draft.inputs.push(conditional(draft));
  if (has('repeat')) draft.inputs.push(repeat(draft));
  if (has('validator') && !has('text')) draft.inputs.push(validated(draft));
}

function addParameter(
  draft: WrapperDraft,
  type: string,
  value: string,
  inSection = false,
): { name: string; named: GeneratedParameter } {
  const name = `${type}_${draft.params.length + 1}`;
  const parameter = { path: inSection ? `advanced.${name}` : name, type, value };
  draft.params.push(parameter);
  return { name, named: parameter };
}

function label(draft: WrapperDraft): string {
  const { random } = draft;
  const help = random.next() < 0.5 ? ` help="${generatePhrase(random, 4, 16)}"` : '';
  return `label="${generatePhrase(random, 2, 8)}"${help}`;
}

function data(draft: WrapperDraft): string {
  const format = draft.has('data_column') ? 'tabular' : draft.random.pick(FORMATS);
  const { name } = addParameter(draft, 'data', 'input.txt');
  return `<param name="${name}" type="data" format="${format}" ${label(draft)}/>`;
}

function collectionInput(draft: WrapperDraft): string {
  const { name } = addParameter(draft, 'data_collection', 'input.txt');
  const type = draft.random.pick(['list', 'paired', 'list:paired']);
  return `<param name="${name}" type="data_collection" collection_type="${type}" format="txt" ${label(draft)}/>`;
}

function options(draft: WrapperDraft): { values: string[]; lines: string[] } {
  const { random } = draft;
  const values = Array.from({ length: random.between(...COUNT_RANGES.options) }, (_, index) => `choice${index + 1}`);
  const lines = values.map(
    (value, index) =>
      `<option value="${value}"${index === 0 ? ' selected="true"' : ''}>${generatePhrase(random, 1, 5)}</option>`,
  );
  return { values, lines };
}

function select(draft: WrapperDraft, inSection: boolean): string {
  const { values, lines } = options(draft);
  const { name } = addParameter(draft, 'select', draft.random.pick(values), inSection);
  return `<param name="${name}" type="select" ${label(draft)}>\n${indentXmlLines(lines).join('\n')}\n</param>`;
}

function multipleSelect(draft: WrapperDraft): string {
  const { lines } = options(draft);
  const { name } = addParameter(draft, 'several', 'choice1,choice2');
  return `<param name="${name}" type="select" multiple="true" optional="true" ${label(draft)}>\n${indentXmlLines(lines).join('\n')}\n</param>`;
}

function tableSelect(draft: WrapperDraft): string {
  const { name } = addParameter(draft, 'table', 'one');
  const lines = [
    '<options from_data_table="bench_indexes">',
    '    <filter type="sort_by" column="2"/>',
    '    <validator type="no_options" message="No indexes are available"/>',
    '</options>',
  ];
  return `<param name="${name}" type="select" ${label(draft)}>\n${indentXmlLines(lines).join('\n')}\n</param>`;
}

function boolean(draft: WrapperDraft, inSection: boolean): string {
  const { name } = addParameter(draft, 'boolean', 'true', inSection);
  const values = draft.random.next() < 0.6 ? ` truevalue="--${name.replace('_', '-')}" falsevalue=""` : '';
  return `<param name="${name}" type="boolean"${values} checked="${draft.random.next() < 0.5}" ${label(draft)}/>`;
}

function number(draft: WrapperDraft, type: 'integer' | 'float', inSection: boolean): string {
  const value = type === 'integer' ? String(draft.random.between(1, 100)) : `0.${draft.random.between(1, 99)}`;
  const { name } = addParameter(draft, type, value, inSection);
  const bounds = draft.random.next() < 0.6 ? ' min="0" max="1000"' : '';
  return `<param name="${name}" type="${type}" value="${value}"${bounds} ${label(draft)}/>`;
}

function text(draft: WrapperDraft, inSection: boolean): string {
  const { name } = addParameter(draft, 'text', 'sample', inSection);
  const inside: string[] = [];
  if (draft.has('validator')) {
    inside.push('<validator type="regex" message="Letters, digits and dashes only">^[\\w-]+$</validator>');
  }
  if (draft.has('sanitizer')) {
    inside.push('<sanitizer invalid_char="">');
    inside.push(
      '    <valid initial="string.ascii_letters,string.digits">',
      '        <add value="_"/>',
      '        <add value="-"/>',
    );
    inside.push('    </valid>', '</sanitizer>');
  }
  const open = `<param name="${name}" type="text" value="sample" ${label(draft)}`;
  return inside.length === 0 ? `${open}/>` : `${open}>\n${indentXmlLines(inside).join('\n')}\n</param>`;
}

/** Generates a parameter with a validator, for a wrapper that has no text parameter to attach one to. */
function validated(draft: WrapperDraft): string {
  const first = findParameterOfType(draft, 'data');
  if (first) {
    const { name } = addParameter(draft, 'data', 'other.txt');
    return `<param name="${name}" type="data" format="txt" ${label(draft)}>\n    <validator type="unspecified_build"/>\n</param>`;
  }
  const { name } = addParameter(draft, 'hidden', 'fixed');
  return `<param name="${name}" type="hidden" value="fixed">\n    <validator type="empty_field"/>\n</param>`;
}

function conditional(draft: WrapperDraft): string {
  const { name } = addParameter(draft, 'conditional', '');
  const inner = (index: number) => `<param name="inner_${index}" type="integer" value="${index}" ${label(draft)}/>`;
  const lines = [
    `<param name="how" type="${draft.has('select') ? 'select' : 'hidden'}" ${draft.has('select') ? label(draft) : 'value="no"'}>`,
    ...(draft.has('select')
      ? ['    <option value="no" selected="true">No</option>', '    <option value="yes">Yes</option>']
      : []),
    '</param>',
    '<when value="no"/>',
    '<when value="yes">',
    ...(draft.has('integer') ? indentXmlLines([inner(1), inner(2)]) : []),
    '</when>',
  ];
  return `<conditional name="${name}">\n${indentXmlLines(lines).join('\n')}\n</conditional>`;
}

function repeat(draft: WrapperDraft): string {
  const { name } = addParameter(draft, 'repeat', '');
  const inner = draft.has('text')
    ? `<param name="word" type="text" value="a" label="${generatePhrase(draft.random, 1, 3)}"/>`
    : '<param name="word" type="hidden" value="a"/>';
  return `<repeat name="${name}" title="${generatePhrase(draft.random, 1, 3)}" min="1">\n    ${inner}\n</repeat>`;
}

export function addWrapperOutputs(draft: WrapperDraft): void {
  const { random, has } = draft;
  if (has('data_output')) {
    const least = has('filter') ? 2 : COUNT_RANGES.outputs[0];
    for (let n = random.between(least, COUNT_RANGES.outputs[1]), index = 1; index <= n; index++)
      draft.outputs.push(output(draft, index));
  }
  if (has('collection')) draft.outputs.push(collection(has('discover_datasets')));
}

function collection(discovered: boolean): string {
  const label = `label="\${tool.name} on \${on_string}: pieces"`;
  const inside = discovered
    ? ['<discover_datasets pattern="__name_and_ext__" directory="pieces"/>']
    : ['<data name="forward" format="txt"/>', '<data name="reverse" format="txt"/>'];
  return `<collection name="pieces" type="${discovered ? 'list' : 'paired'}" ${label}>\n${indentXmlLines(inside).join('\n')}\n</collection>`;
}

function output(draft: WrapperDraft, index: number): string {
  const { has, random } = draft;
  const first = index === 1;
  const reference = findParameterOfType(draft, 'data')?.path;
  const format =
    first && has('format_source') && reference !== undefined
      ? `format_source="${reference}"`
      : `format="${first && has('files_path') ? 'html' : random.pick(['tabular', 'txt', 'bam', 'vcf'])}"`;
  const from = first && has('from_work_dir') ? ' from_work_dir="result.txt"' : '';
  const inside: string[] = [];
  if (first && has('change_format')) {
    const input = findParameterOfType(draft, 'select');
    if (input)
      inside.push(
        '<change_format>',
        `    <when input="${input.path}" value="choice2" format="fasta"/>`,
        '</change_format>',
      );
  }
  if (first && has('actions')) {
    inside.push(
      '<actions>',
      '    <action name="column_names" type="metadata" default="name,start,end"/>',
      '</actions>',
    );
  }
  if (first && has('discover_datasets') && !has('collection')) inside.push(discover());
  const flag = pickParameterOfType(draft, 'boolean');
  if (index === 2 && has('filter') && flag) inside.push(`<filter>${filterText(flag.path)}</filter>`);
  const open = `<data name="out_${index}" ${format}${from} label="\${tool.name} on \${on_string}: ${generatePhrase(random, 1, 3)}"`;
  return inside.length === 0 ? `${open}/>` : `${open}>\n${indentXmlLines(inside).join('\n')}\n</data>`;
}

const discover = () => '<discover_datasets pattern="__designation_and_ext__" directory="found" visible="true"/>';

/** Returns an output filter expression. Nested parameters use subscripts, as in real wrappers. */
function filterText(path: string): string {
  const [outer = '', inner] = path.split('.');
  return escapeXml(inner === undefined ? outer : `${outer}['${inner}']`);
}
