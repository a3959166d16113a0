/**
 * What docs/reference/wrappers.md says is supported and refused is what the code does: each name is tried on the code that reads it.
 * A name that is refused as "not supported" is refused; anything else that the code says means that it knows the name.
 */
import { describe, expect, it } from 'vitest';
import { listSupportedAssertions } from '../../../node/commands/tool-test/assertions.js';
import { createDataTables } from '../../../node/toolbox/data-tables/data-tables.js';
import { parseDiscoverDatasets } from '../../../node/toolbox/outputs/discover-xml.js';
import { parseOutputActions } from '../../../node/toolbox/outputs/output-actions.js';
import { parseOutputs } from '../../../node/toolbox/outputs/output-xml.js';
import { parseOptionFilter } from '../../../node/toolbox/parameters/option-filters.js';
import { parseDynamicOptions } from '../../../node/toolbox/parameters/options-xml.js';
import { parseInputs } from '../../../node/toolbox/parameters/parameter-xml.js';
import { parseValidator } from '../../../node/toolbox/parameters/validator.js';
import { parseRequirements } from '../../../node/toolbox/requirements/requirement-xml.js';
import type { ToolParameter } from '../../../node/toolbox/tool.js';
import { NEWEST_PROFILE, OLDEST_PROFILE, PROFILE_CHANGES } from '../../../node/toolbox/wrapper/profile.js';
import { TEST_COMPARISON_MODES } from '../../../node/toolbox/wrapper/test-case.js';
import { readTool } from '../../../node/toolbox/wrapper/wrapper.js';
import { parseXml, type XmlElement } from '../../../node/toolbox/wrapper/wrapper-xml.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { cell, expectSection, table } from '../../fixtures/docs/markdown.js';

const FILE = 'docs/reference/wrappers.md';

const xml = (text: string) => parseXml(text, 'tool.xml');

function isRefused(work: () => unknown): boolean {
  try {
    work();
    return false;
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return error.code === 'toolbox/unsupported';
  }
}

/** All names: the supported ones with what is said of them, and those that are refused. */
function held(
  section: string,
  said: Record<string, string>,
  refused: readonly string[],
  tries: (name: string) => unknown,
): void {
  it.each(Object.keys(said))('%s is supported', (name) => {
    expect(isRefused(() => tries(name))).toBe(false);
  });
  it.each([...refused])('%s is refused by name', (name) => {
    expect(isRefused(() => tries(name))).toBe(true);
  });
  it('the document says so', () => {
    const rows = Object.entries(said).map(([name, what]) => [`\`${name}\``, what]);
    const not = refused.length === 0 ? '' : `\n\nRefused: ${refused.map((name) => `\`${name}\``).join(', ')}.`;
    expectSection(FILE, section, `${table(['name', 'what it does'], rows)}${not}`);
  });
}

/** The type makes this list whole: a type of parameter without its line does not compile. */
const PARAMETERS: Record<ToolParameter['type'], string> = {
  data: 'a dataset; `multiple` takes several, and lists; mapped over when given a list where one is wanted',
  data_collection: 'a list, pair or nested collection of the types in `collection_type`',
  text: 'a line, or more with `area`; suggestions by `<option>`',
  integer: 'a whole number with `min` and `max`',
  float: 'a number with `min` and `max`',
  boolean: 'yes or no, printed as `truevalue` or `falsevalue`',
  select: 'one or several (`multiple`) of `<option>`s, or of `<options>` from elsewhere',
  hidden: 'a fixed text',
  data_column: 'a column of the dataset in `data_ref`',
  color: 'a colour',
  conditional: 'one parameter that chooses a `<when>`',
  repeat: 'a group that is repeated, with `min` and `max`',
  section: 'a group with a title',
  baseurl: 'a text',
  hidden_data: 'a dataset that the form does not show',
  genomebuild: 'a public or custom genome build, or one of the table `__dbkeys__`',
  drill_down: 'choices within choices',
  group_tag: 'a `group:` tag of the collection in `data_ref`',
  rules: 'rules of the Rule Builder over the collection in `data_ref`',
};
const GROUPS = ['conditional', 'repeat', 'section'];

describe('parameter types', () => {
  held('parameter types', PARAMETERS, ['file', 'ftpfile', 'library_data', 'directory_uri'], (type) => {
    const group = GROUPS.includes(type);
    return parseInputs(
      xml(group ? `<inputs><${type} name="a"/></inputs>` : `<inputs><param name="a" type="${type}"/></inputs>`),
      {
        sanitize: true,
      },
    );
  });
});

const VALIDATORS: Record<string, string> = {
  regex: 'the text matches from its beginning',
  length: '`min`, `max` characters',
  in_range: '`min`, `max`, `exclude_min`, `exclude_max`',
  expression: 'a Python expression over `value`, evaluated by the interpreter of the templates',
  empty_field: 'something was typed',
  no_options: 'there is something to choose',
  value_in_data_table: 'the value is in a data table',
  value_not_in_data_table: 'the value is not in a data table',
  unspecified_build: 'the dataset has a genome build',
  dataset_ok_validator: 'the dataset is ok',
  empty_dataset: 'the dataset is not empty',
  empty_extra_files_path: 'it has further files',
  metadata: 'the metadata in `check` are set',
  dataset_metadata_equal: 'a metadata field has a given value',
  dataset_metadata_in_range: 'a metadata field is between `min` and `max`',
  dataset_metadata_in_data_table: 'a metadata field is in a data table',
  dataset_metadata_not_in_data_table: 'a metadata field is not in a data table',
};

describe('validators', () => {
  held('validators', VALIDATORS, ['dataset_metadata_in_file'], (type) =>
    parseValidator(xml(`<validator type="${type}">value</validator>`)),
  );
});

const FILTERS: Record<string, string> = {
  data_meta: 'rows by a metadatum of a dataset, or its values as rows',
  param_value: 'rows by the value of another parameter',
  static_value: 'rows with a value in a column',
  regexp: 'rows whose column matches',
  unique_value: 'each value of a column once',
  multiple_splitter: 'one row for each part of a column',
  attribute_value_splitter: 'one row for each name in `name "value"; …`',
  add_value: 'adds a row',
  remove_value: 'removes rows',
  sort_by: 'order by a column',
  data_table: 'rows that a data table has, or has not',
};

describe('filters of options', () => {
  held('filters', FILTERS, [], (type) => parseOptionFilter(xml(`<filter type="${type}"/>`)));
});

describe('sources of options', () => {
  held(
    'sources of options',
    {
      from_data_table: 'rows of a data table of the node',
      from_dataset: 'lines of a dataset of the user',
      from_file: 'lines of a file in `tool-data`',
      from_url:
        'JSON from a server, with `<postprocess_expression>`; under the address rules of uploads, cached for ten minutes',
    },
    ['from_parameter', 'meta_file_key', 'transform_lines'],
    (name) => parseDynamicOptions(xml(`<options ${name}="a"/>`)),
  );
});

const OUTPUTS: Record<string, string> = {
  '<data>':
    '`format`, `format_source`, `metadata_source`, `from_work_dir`, `label`, `hidden`, `auto_format`, `default_identifier_source`, `precreate_directory`',
  '<collection>':
    '`type`, `type_source` or `structured_like`, with `inherit_format`; elements written out or discovered',
  '<output type="data">': 'as `<data>`',
  '<output type="collection">': 'as `<collection>`',
  '<data><filter>': 'the output is made when all hold: Python expressions over the parameters',
  '<data><change_format>': 'another format by a parameter, or by an attribute of an input (`input_dataset`)',
  '<data><discover_datasets>': 'files that the run left become datasets',
  '<data><actions>': 'format and metadata by rules, see below',
};

function outputXml(name: string): XmlElement {
  const [outer = '', inner] = name.slice(1, -1).split('><');
  const kind = outer.split(' ')[0];
  const more = outer.includes('collection') ? ' type_source="x"' : '';
  return xml(`<outputs><${outer} name="a"${more}>${inner === undefined ? '' : `<${inner}/>`}</${kind}></outputs>`);
}

describe('what stands in <outputs>', () => {
  held('outputs', OUTPUTS, ['<output type="integer">', '<output type="text">', '<output type="boolean">'], (name) =>
    parseOutputs(outputXml(name), { check: true, trimFromWorkDir: true } as never),
  );
});

const PATTERNS: Record<string, string> = {
  __default__: '`primary_DATASET_ID_designation_visible_ext[_dbkey]`',
  __name__: 'the whole file name is the name',
  __designation__: 'the whole file name is the designation',
  __name_and_ext__: '`name.ext`',
  __designation_and_ext__: '`designation.ext`',
  '(?P<designation>.+)\\.(?P<ext>\\w+)':
    'any Python pattern; groups `designation`, `name`, `ext`, `dbkey`, `visible`, `identifier_0`, …',
};

describe('patterns of <discover_datasets>', () => {
  held('patterns', PATTERNS, [], (pattern) =>
    parseDiscoverDatasets(xml(`<discover_datasets pattern="${pattern.replaceAll('<', '&lt;')}"/>`), {
      format: 'txt',
    } as never),
  );
});

const ACTIONS: Record<string, string> = {
  '<action type="metadata">': 'sets a metadatum: a `default`, or an `<option>`',
  '<action type="format">': 'sets the format',
  '<option type="from_param">': 'a parameter, or an attribute of its dataset',
  '<option type="from_data_table">':
    'a row of a data table: the last one that the filters leave, or the one at `offset`',
  '<option type="from_file">': 'a row of a file in `tool-data`',
  ...Object.fromEntries(
    [
      [
        'param_value',
        'rows by a parameter; `compare` is `eq`, `neq`, `gt`, `gte`, `lt`, `lte`, `startswith`, `endswith`, `in` or `re_search`',
      ],
      ['metadata_value', 'rows by a metadata field of an input'],
      ['boolean', 'rows whose column is true after `cast`'],
      ['insert_column', 'a column more'],
      ['column_strip', 'blanks or characters off the ends'],
      ['column_replace', 'one text for another'],
      ['string_function', '`lower`, `upper`, `strip`'],
      ['multiple_splitter', 'one row for each part'],
    ].map(([name, what]) => [`<filter type="${name}">`, what ?? '']),
  ),
};

function actionXml(name: string): XmlElement {
  const end = name.replace(/>$/, '/>');
  const filter = name.includes('string_function')
    ? end.replace('/>', ' name="lower"/>')
    : end.replace('/>', ' column="0"/>');
  const option = name.startsWith('<filter') ? `<option type="from_param" name="a">${filter}</option>` : end;
  return xml(`<actions>${name.startsWith('<action ') ? end : `<action type="format">${option}</action>`}</actions>`);
}

describe('actions of outputs', () => {
  held('actions', ACTIONS, ['<option type="other">', '<filter type="other">'], (name) =>
    parseOutputActions(actionXml(name), { check: true, python: 3 }),
  );
});

describe('elements and attributes that are refused', () => {
  const REFUSED: Record<string, string> = {
    '<code>': 'a hook that does more than [the node supports](#code-files)',
    '<action>': 'Python of the wrapper inside the server',
    '<type>': 'the same',
    '<expression>': 'outside an [expression tool](#expression-tools): JavaScript of a wrapper',
    '<entry_points>': 'outside an [interactive tool](#interactive-tools): a way in to a job',
    '<request_param_translation>': 'outside a data source: what another site says in its own words',
    '<credentials>': 'secrets for tools; optional ones are left out with a note',
    'tool_type="other"': 'any type but the default, `expression`, `data_source`, `interactive` and `manage_data`',
    'detect_errors="other"': 'anything but `default`, `exit_code`, `aggressive`',
    'inject=': 'a secret of the user in the environment of a job; only an interactive tool is told its own path',
  };
  const whole = (attributes: string, inside: string, command = '<command>x</command>') =>
    readTool(
      { root: xml(`<tool id="a" name="A" version="1" ${attributes}>${command}${inside}</tool>`), templates: new Map() },
      { file: 'tool.xml', check: true },
    );
  const tries: Record<string, () => unknown> = {
    '<credentials>': () => parseRequirements(xml('<requirements><credentials name="a"/></requirements>'), []),
    'tool_type="other"': () => whole('tool_type="other"', ''),
    'detect_errors="other"': () => whole('', '', '<command detect_errors="other">x</command>'),
    'inject=': () =>
      whole('', '<environment_variables><environment_variable name="A" inject="api_key"/></environment_variables>'),
  };

  it.each(Object.keys(REFUSED))('%s is refused by name', (name) => {
    const attempt = tries[name] ?? (() => whole('', name.replace('>', '/>')));
    expect(isRefused(attempt)).toBe(true);
  });

  it('the document says so', () => {
    const rows = Object.entries(REFUSED).map(([name, why]) => [`\`${name}\``, why]);
    expectSection(FILE, 'refused', table(['what', 'what it would be'], rows));
  });
});

describe('lists that are data', () => {
  it('the profiles', () => {
    const rows = PROFILE_CHANGES.map(({ since, what }) => [since, cell(what)]);
    const text = `${table(['since', 'what it means'], rows)}\n\nWithout a profile: ${OLDEST_PROFILE}. Newer than ${NEWEST_PROFILE}: refused.`;
    expectSection(FILE, 'profiles', text);
  });

  it('the assertions of tests', () => {
    const names = listSupportedAssertions();
    expect(names.length).toBeGreaterThan(15);
    expectSection(FILE, 'assertions', names.map((name) => `\`${name}\``).join(' · '));
  });

  it('the comparisons of tests', () => {
    expectSection(FILE, 'comparisons', TEST_COMPARISON_MODES.map((name) => `\`${name}\``).join(' · '));
  });

  it('the data tables that are there without a configuration', () => {
    const tables = createDataTables({ folder: '/nowhere' });
    const rows = tables.names().map((name) => {
      const columns = [...(tables.definition(name)?.columns ?? [])];
      const places = new Map(columns.map(([column, place]) => [place, column]).reverse() as [number, string][]);
      return [
        `\`${name}\``,
        [...places]
          .sort(([a], [b]) => a - b)
          .map(([, column]) => column)
          .join(', '),
      ];
    });
    expect(rows.length).toBeGreaterThan(10);
    expectSection(FILE, 'data tables', table(['table', 'columns of a line'], rows));
  });
});
