/**
 * Checks the lists of supported and unsupported features in docs/reference/wrappers.md by passing each name to its
 * parser. Only `toolbox/unsupported` counts as unsupported; any other domain error means that the parser knows the
 * name.
 */
import { describe, expect, it } from 'vitest';
import { listSupportedToolTestAssertions } from '../../../node/commands/tool-test/assertions.js';
import { createDataTables } from '../../../node/toolbox/data-tables/data-tables.js';
import { parseDiscoverDatasets } from '../../../node/toolbox/outputs/discover-xml.js';
import { parseOutputActions } from '../../../node/toolbox/outputs/output-actions.js';
import { parseOutputs } from '../../../node/toolbox/outputs/output-xml.js';
import { parseOptionFilter } from '../../../node/toolbox/parameters/option-filters.js';
import { parseDynamicOptions } from '../../../node/toolbox/parameters/options-xml.js';
import { parseInputs } from '../../../node/toolbox/parameters/parameter-xml.js';
import { parseValidator } from '../../../node/toolbox/parameters/validator.js';
import type { ToolParameter } from '../../../node/toolbox/tool.js';
import {
  NEWEST_TOOL_PROFILE,
  OLDEST_TOOL_PROFILE,
  TOOL_PROFILE_BEHAVIOUR_CHANGES,
} from '../../../node/toolbox/wrapper/profile.js';
import { TOOL_TEST_COMPARISON_MODES } from '../../../node/toolbox/wrapper/test-case.js';
import { readTool } from '../../../node/toolbox/wrapper/wrapper.js';
import { parseXml, type XmlElement } from '../../../node/toolbox/wrapper/wrapper-xml.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { escapeTableCell, expectSection, formatMarkdownTable } from '../../fixtures/docs/markdown.js';

const FILE = 'docs/reference/wrappers.md';

const xml = (text: string) => parseXml(text, 'tool.xml');

function isUnsupported(work: () => unknown): boolean {
  try {
    work();
    return false;
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return error.code === 'toolbox/unsupported';
  }
}

/**
 * Defines the tests for one section of the document, given its supported names with descriptions and its unsupported
 * names.
 */
function testSection(
  section: string,
  descriptions: Record<string, string>,
  unsupported: readonly string[],
  parse: (name: string) => unknown,
): void {
  it.each(Object.keys(descriptions))('%s is supported', (name) => {
    expect(isUnsupported(() => parse(name))).toBe(false);
  });
  it.each([...unsupported])('%s is rejected as unsupported', (name) => {
    expect(isUnsupported(() => parse(name))).toBe(true);
  });
  it('the document is up to date', () => {
    const rows = Object.entries(descriptions).map(([name, what]) => [`\`${name}\``, what]);
    const not =
      unsupported.length === 0 ? '' : `\n\nNot supported: ${unsupported.map((name) => `\`${name}\``).join(', ')}.`;
    expectSection(FILE, section, `${formatMarkdownTable(['name', 'description'], rows)}${not}`);
  });
}

/** Descriptions of the parameter types. The record type makes a missing entry a compile error. */
const PARAMETERS: Record<ToolParameter['type'], string> = {
  data: 'a dataset; with `multiple`, several datasets or a list; a list given for a single dataset is mapped over',
  data_collection: 'a list, pair or nested collection of the types in `collection_type`',
  text: 'a line of text, or several with `area`; suggestions from `<option>`',
  integer: 'a whole number with `min` and `max`',
  float: 'a number with `min` and `max`',
  boolean: 'yes or no, printed as `truevalue` or `falsevalue`',
  select: 'one or several (`multiple`) of `<option>`s, or of dynamic `<options>`',
  hidden: 'a fixed text',
  data_column: 'a column of the dataset in `data_ref`',
  color: 'a colour',
  directory_uri: 'a folder in a file source, as its URI; only the bundled tool `export_remote` can write there',
  conditional: 'one parameter that chooses a `<when>`',
  repeat: 'a group that is repeated, with `min` and `max`',
  section: 'a group with a title',
  baseurl: 'a text',
  hidden_data: 'a dataset that the form does not show',
  genomebuild: 'a public or custom genome build, or one of the table `__dbkeys__`',
  drill_down: 'hierarchical options',
  group_tag: 'a `group:` tag of the collection in `data_ref`',
  rules: 'rules of the Rule Builder over the collection in `data_ref`',
};
const GROUPS = ['conditional', 'repeat', 'section'];

describe('parameter types', () => {
  testSection('parameter types', PARAMETERS, ['file', 'ftpfile', 'library_data'], (type) => {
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
  empty_field: 'the field is not empty',
  no_options: 'at least one option is available',
  value_in_data_table: 'the value is in a data table',
  value_not_in_data_table: 'the value is not in a data table',
  unspecified_build: 'the dataset has a genome build',
  dataset_ok_validator: 'the dataset is ok',
  empty_dataset: 'the dataset is not empty',
  empty_extra_files_path: 'the dataset has extra files',
  metadata: 'the metadata in `check` are set',
  dataset_metadata_equal: 'a metadata field has a given value',
  dataset_metadata_in_range: 'a metadata field is between `min` and `max`',
  dataset_metadata_in_file: 'a metadata field is in a file in `tool-data`',
  dataset_metadata_in_data_table: 'a metadata field is in a data table',
  dataset_metadata_not_in_data_table: 'a metadata field is not in a data table',
};

describe('validators', () => {
  testSection('validators', VALIDATORS, [], (type) =>
    parseValidator(xml(`<validator type="${type}">value</validator>`)),
  );
});

const FILTERS: Record<string, string> = {
  data_meta: 'rows that match a metadata field of a dataset, or the values of that field',
  param_value: 'rows that match the value of another parameter',
  static_value: 'rows with a value in a column',
  regexp: 'rows whose column matches',
  unique_value: 'each value of a column once',
  multiple_splitter: 'one row for each part of a column',
  attribute_value_splitter: 'one row for each name in `name "value"; …`',
  add_value: 'adds a row',
  remove_value: 'removes rows',
  sort_by: 'order by a column',
  data_table: 'rows that are, or are not, in a data table',
};

describe('filters of options', () => {
  testSection('filters', FILTERS, [], (type) => parseOptionFilter(xml(`<filter type="${type}"/>`)));
});

describe('sources of options', () => {
  testSection(
    'sources of options',
    {
      from_data_table: 'rows of a data table of the node',
      from_dataset: "lines of a user's dataset",
      from_file: 'lines of a file in `tool-data`',
      meta_file_key:
        'with `from_dataset`, lines of a metadata file: `species_chromosomes` of `maf`, or `hyper_params` of `h5mlm`',
      from_url:
        'JSON from a server, with `<postprocess_expression>`; under the address rules of uploads, cached for ten minutes; fetched once for all users, so `$__user__` is None',
    },
    ['from_parameter', 'transform_lines'],
    (name) => parseDynamicOptions(xml(`<options ${name}="a"/>`)),
  );
});

const OUTPUTS: Record<string, string> = {
  '<data>':
    '`format`, `format_source`, `metadata_source`, `from_work_dir`, `label`, `hidden`, `auto_format`, `default_identifier_source`, `precreate_directory`',
  '<collection>':
    '`type`, `type_source` or `structured_like`, with `inherit_format`; elements are declared or discovered',
  '<output type="data">': 'as `<data>`',
  '<output type="collection">': 'as `<collection>`',
  '<data><filter>': 'Python expressions over the parameters; the output is created only if all are true',
  '<data><change_format>':
    'changes the format depending on a parameter, or on an attribute of an input (`input_dataset`)',
  '<data><discover_datasets>': 'files that the job wrote become datasets',
  '<data><actions>': 'rules that set the format and metadata; see below',
};

function outputXml(name: string): XmlElement {
  const [outer = '', inner] = name.slice(1, -1).split('><');
  const kind = outer.split(' ')[0];
  const more = outer.includes('collection') ? ' type_source="x"' : '';
  return xml(`<outputs><${outer} name="a"${more}>${inner === undefined ? '' : `<${inner}/>`}</${kind}></outputs>`);
}

describe('children of <outputs>', () => {
  testSection(
    'outputs',
    OUTPUTS,
    ['<output type="integer">', '<output type="text">', '<output type="boolean">'],
    (name) => parseOutputs(outputXml(name), { check: true, trimFromWorkDir: true } as never),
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
  testSection('patterns', PATTERNS, [], (pattern) =>
    parseDiscoverDatasets(xml(`<discover_datasets pattern="${pattern.replaceAll('<', '&lt;')}"/>`), {
      format: 'txt',
    } as never),
  );
});

const ACTIONS: Record<string, string> = {
  '<action type="metadata">': 'sets a metadata field from a `default`, or an `<option>`',
  '<action type="format">': 'sets the format',
  '<option type="from_param">': 'a parameter, or an attribute of its dataset',
  '<option type="from_data_table">':
    'a row of a data table: the last one that the filters leave, or the one at `offset`',
  '<option type="from_file">': 'a row of a file in `tool-data`',
  ...Object.fromEntries(
    [
      [
        'param_value',
        'rows that match a parameter; `compare` is `eq`, `neq`, `gt`, `gte`, `lt`, `lte`, `startswith`, `endswith`, `in` or `re_search`',
      ],
      ['metadata_value', 'rows that match a metadata field of an input'],
      ['boolean', 'rows whose column is true after `cast`'],
      ['insert_column', 'adds a column'],
      ['column_strip', 'strips white space or given characters from both ends'],
      ['column_replace', 'replaces text in a column'],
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
  testSection('actions', ACTIONS, ['<option type="other">', '<filter type="other">'], (name) =>
    parseOutputActions(actionXml(name), { check: true, python: 3 }),
  );
});

describe('unsupported elements and attributes', () => {
  const UNSUPPORTED: Record<string, string> = {
    '<code>': 'a hook that does more than [the node supports](#code-files)',
    '<action>': 'a custom Python action that runs inside the server',
    '<type>': 'a custom Python tool class that runs inside the server',
    '<expression>': 'outside an [expression tool](#expression-tools): JavaScript in a wrapper',
    '<entry_points>': 'outside an [interactive tool](../tools/interactive.md): network access to a running job',
    '<request_param_translation>': 'outside a data source: translation of the request parameters from another site',
    'tool_type="other"': 'any type but the default, `expression`, `data_source`, `interactive` and `manage_data`',
    'detect_errors="other"': 'anything but `default`, `exit_code`, `aggressive`',
    'inject=': 'user secrets in the job environment; only the path of an interactive tool can be injected',
  };
  const parseTool = (attributes: string, inside: string, command = '<command>x</command>') =>
    readTool(
      { root: xml(`<tool id="a" name="A" version="1" ${attributes}>${command}${inside}</tool>`), templates: new Map() },
      { file: 'tool.xml', check: true },
    );
  const parse: Record<string, () => unknown> = {
    'tool_type="other"': () => parseTool('tool_type="other"', ''),
    'detect_errors="other"': () => parseTool('', '', '<command detect_errors="other">x</command>'),
    'inject=': () =>
      parseTool('', '<environment_variables><environment_variable name="A" inject="api_key"/></environment_variables>'),
  };

  it.each(Object.keys(UNSUPPORTED))('%s is rejected as unsupported', (name) => {
    const attempt = parse[name] ?? (() => parseTool('', name.replace('>', '/>')));
    expect(isUnsupported(attempt)).toBe(true);
  });

  it('the document is up to date', () => {
    const rows = Object.entries(UNSUPPORTED).map(([name, why]) => [`\`${name}\``, why]);
    expectSection(FILE, 'refused', formatMarkdownTable(['element or attribute', 'unsupported use'], rows));
  });
});

describe('lists generated from the code', () => {
  it('the profiles', () => {
    const rows = TOOL_PROFILE_BEHAVIOUR_CHANGES.map(({ since, what }) => [since, escapeTableCell(what)]);
    const text = `${formatMarkdownTable(['since', 'change'], rows)}\n\nWithout a profile: ${OLDEST_TOOL_PROFILE}. Newer than ${NEWEST_TOOL_PROFILE}: not supported.`;
    expectSection(FILE, 'profiles', text);
  });

  it('the assertions of tests', () => {
    const names = listSupportedToolTestAssertions();
    expect(names.length).toBeGreaterThan(15);
    expectSection(FILE, 'assertions', names.map((name) => `\`${name}\``).join(' · '));
  });

  it('the comparisons of tests', () => {
    expectSection(FILE, 'comparisons', TOOL_TEST_COMPARISON_MODES.map((name) => `\`${name}\``).join(' · '));
  });

  it('the data tables that exist without configuration', () => {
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
    expectSection(FILE, 'data tables', formatMarkdownTable(['table', 'columns'], rows));
  });
});
