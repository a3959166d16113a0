/** Rules by which Galaxy 26.1 builds a job. The expected values are Galaxy's, unless a title says otherwise. */
import { describe, expect, it } from 'vitest';
import { sanitizeDatasetName } from '../../../../../node/toolbox/parameters/sanitizer.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import {
  createFixtureContext,
  getRequestErrors,
  hdaRef,
  renderTestCommand,
  runForOutput,
  type ToolFixture,
  withDataTables,
  withTool,
} from '../../../../fixtures/node/toolbox/constructs/construct.js';

const options = (...values: string[]) =>
  values
    .map(
      (one) => `<option value="${one.replace('!', '')}" selected="${one.endsWith('!')}">${one.toUpperCase()}</option>`,
    )
    .join('');
const select = (attributes: string, ...values: string[]) =>
  `<param name="x" type="select" ${attributes}>${options(...values)}</param>`;
const param = (type: string, attributes = '') => `<param name="x" type="${type}" ${attributes}/>`;
const SEVERAL = param('data', 'multiple="true" optional="true"');

const render = (command: string, inputs: string, given: JsonObject = {}, fixture: ToolFixture = {}) =>
  renderTestCommand({ command, inputs }, given, fixture);
const plan = (outputs: string, inputs: string, given: JsonObject = {}, fixture: ToolFixture = {}) =>
  withTool({ inputs, outputs, command: 'x' }, async ({ toolbox, tool, expand }) => {
    const [job = { state: {}, inputs: {} }] = expand(given, fixture).jobs;
    return toolbox.outputPlan(tool, job, createFixtureContext(fixture)).outputs;
  });

describe('defaults', () => {
  it.each([
    [select('', 'a', 'b!', 'c!'), 'b'],
    [select('value="b"', 'a', 'b'), 'a'],
    [select('multiple="true"', 'a', 'b!', 'a!'), 'a,b'],
    [param('boolean', 'value="true"'), 'false'],
    [param('color', 'value="#AABBCC"'), '#aabbcc'],
    [param('color', 'value="blue"'), 'blue'],
    [`<param name="x" type="select" optional="true">${options('a')}<validator type="no_options"/></param>`, 'None'],
    [
      `<param name="d" type="data" optional="true"/>${param('data_column', 'data_ref="d" force_select="false"')}`,
      'None',
    ],
  ])('of %s', async (inputs, expected) => expect(await render('$x', inputs)).toBe(expected));

  it('include that of a column without data_ref, which Galaxy does not load', async () =>
    expect(await render('$x', param('data_column', 'force_select="false"'))).toBe('None'));

  it('outside their limits let the wrapper load, and fail only a request that keeps them', async () => {
    const wrapper = { command: 'x', inputs: param('integer', 'value="0" min="1"'), attributes: 'profile="23.2"' };
    expect(await getRequestErrors(wrapper, { x: 5 })).toEqual({});
    expect(await getRequestErrors(wrapper, {})).toHaveProperty('x');
  });

  it('do not change to make a request valid', async () => {
    const several = select('multiple="true" optional="false" value="b"', 'a', 'b');
    expect(await getRequestErrors({ command: 'x', inputs: several }, {})).toHaveProperty('x');
    const cases = '<when value="a"><param name="n" type="integer"/></when><when value="b"/>';
    const inputs = `<conditional name="c">${select('value="b"', 'a', 'b')}${cases}</conditional>`;
    expect(await getRequestErrors({ command: 'x', inputs }, {})).toHaveProperty(['c|n']);
  });
});

describe('a parameter in a template', () => {
  it.each([
    [param('integer', 'value="0"'), '[$x == "0", $x == 0, $x in ["0"]]', '[False, True, False]'],
    [param('integer', 'optional="true"'), '[$x == "", $x == None]', '[True, True]'],
    [param('text', 'value="1"'), '[$x == 1, $x == "1"]', '[False, True]'],
    [select('', '1'), '[$x == 1, $x == "1", "1" == $x]', '[False, True, True]'],
    [select('optional="true"', 'a'), '[$x == None, $x == "None", $x == ""]', '[False, True, True]'],
    [param('data', 'optional="true"'), '[$x == "None", str($x) == "None", $x.blurb == "None"]', '[False, True, True]'],
    [param('text', 'value="wt ko"'), '["-".join($x), "wt" in $x]', "['wt ko', False]"],
    [select('', 'a'), '$x.get_display_text()', 'A'],
    [param('text', 'value="a b"'), '$x.get_display_text()', "'a b'"],
    [param('text', 'value="a b"'), '[str($x).isprintable(), "\\t".isprintable()]', '[True, False]'],
    ['', '$__user__.extra_preferences.get("a", "b")', 'b'],
    [param('text', 'value="a"'), '"x" in $searchList[2]', 'True'],
  ])('%s: %s', async (inputs, expression, expected) =>
    expect(await render(`#echo ${expression}`, inputs)).toBe(expected),
  );

  it.each([
    ['', '[$__user__.extra_preferences["a"]]', '[None]'],
    [select('', 'a'), '$x.upper()', 'A'],
  ])('%s: %s has a value, where Galaxy fails', async (inputs, expression, expected) =>
    expect(await render(`#echo ${expression}`, inputs)).toBe(expected),
  );

  it.each([
    ["x --skip='$x.value'", '^[a|b]$|c$', "x --skip='^[a|b]$|c$'"],
    [`echo 'f(t='"'$x.value'"')' | x`, 'Bacteria;[Thermi];', `echo 'f(t='"'Bacteria;[Thermi];'"')' | x`],
    ["x '$x.strip()' '${x.split()[0]}'", 'a>b ', "x 'a>b' 'a>b'"],
  ])('has its raw text in %s', async (command, x, expected) =>
    expect(await render(command, param('text'), { x })).toBe(expected),
  );

  it("has the raw value of a select's own option", async () => {
    expect(await render('x $x.value', '<param name="x" type="select"><option value="&gt;">more</option></param>')).toBe(
      'x >',
    );
  });

  it.each([
    ["x '$x.value'", "a';b"],
    ["x '$x.strip()'", "a';b"],
    ['x $x.value', 'a;b'],
    ["awk '$x.value'", 'a;b'],
    ["n=`grep -c '$x.value' in`", '`a`'],
    ["[[ '$x.value' -gt 0 ]]", 'a[$(b)]'],
    [`python3 <<< 'print("$x.value")'`, '");a("'],
    [`echo 'x = "$x.value"' > s`, '";a;"'],
    ["echo '/$x.value/' > p && awk -f p", 'a/;{b};/'],
  ])('is rejected, unlike in Galaxy, if it would leave its quotes or be code in %s', async (command, x) =>
    expect(render(command, param('text', 'label="Title"'), { x })).rejects.toThrow('from “Title” into the command'),
  );

  it('cannot add a setting to a file, unlike in Galaxy', async () => {
    const write = (text: string, x: string) => {
      const before = `<configfiles><configfile name="settings">${text}</configfile></configfiles>`;
      return runForOutput({ before, inputs: param('text'), command: "cp '$settings' '$out'" }, { x });
    };
    expect(await write('{"a": "$x.value"}', 'b;c')).toBe('{"a": "b;c"}');
    await expect(write('{"a": "$x.value"}', 'b", "c": "d')).rejects.toThrow('into the file settings');
    await expect(write('a=$x.value', 'b\nc=d')).rejects.toThrow('into the file settings');
  });

  it('is the empty option of a select in a JSON file', async () => {
    const before = '<configfiles><inputs name="json"/></configfiles>';
    const tool = { before, inputs: select('', '!', 'a'), command: "cp '$json' '$out'" };
    expect(JSON.parse(await runForOutput(tool, { x: '' }))).toEqual({ x: '' });
  });

  it('is not iterable if it is one dataset', async () => {
    const command = '#echo hasattr($x, "__iter__")';
    const printed = [param('data'), SEVERAL].map((inputs) => render(command, inputs, { x: hdaRef(1) }, { data: [''] }));
    expect(await Promise.all(printed)).toEqual(['False', 'True']);
  });

  it('lists its paths in a file, and its staging paths', async () => {
    const fixture = { data: [{ name: '.a/b', extension: 'vcf_bgzip' }, ''] };
    const command = `wc -w < '$x.paths_as_file' > '$out'; echo '$x[0].get_staging_path()' '$x.serialize[0].ext' >> '$out'`;
    expect(await runForOutput({ command, inputs: SEVERAL }, { x: [hdaRef(1), hdaRef(2)] }, fixture)).toBe(
      '2\na_b.vcf.gz vcf.gz\n',
    );
  });
});

describe('names', () => {
  const nested = (outer: string, inner: string, name: string) =>
    `<section name="${outer}"><conditional name="${inner}"><param name="${name}" type="select">${options('a')}</param><when value="a"/></conditional></section>`;

  it.each([
    ['$s.x', nested('s', 'c', 'x'), 'a'],
    ['$x', nested('s', 'x', 'x'), 'a'],
    ['$tool.c.x', nested('tool', 'c', 'x'), 'a'],
    ['$tool', nested('s', 'c', 'tool'), 'a'],
    ['$c.range $range', nested('s', 'c', 'range'), 'a a'],
    ['#set $y = str($s.c.x);\n#silent $y.upper() ;\n$y', nested('s', 'c', 'x'), 'a'],
    ['$map $c.map', nested('s', 'c', 'map'), 'a a'],
    ['#set $d = {}\n#silent $d[str($s.c.x)] = 1\n$d', nested('s', 'c', 'x'), "{'a': 1}"],
    ['$varExists("x") #echo len($range(2))', nested('s', 'range', 'x'), 'False 2'],
  ])('%s', async (command, inputs, expected) => expect(await render(command, inputs)).toBe(expected));

  it('take the genome build from the first input that has one', async () => {
    const { dataset } = createFixtureContext({ data: ['', ''] });
    const withBuild: typeof dataset = (id) => {
      const found = dataset(id);
      return found?.hid === 2 ? { ...found, record: { ...found.record, genomeBuild: 'mm9' } } : found;
    };
    const fixture = { data: ['', ''], context: { dataset: withBuild } };
    expect(await render('$dbkey $out.dbkey', SEVERAL, { x: [hdaRef(1), hdaRef(2)] }, fixture)).toBe('mm9 mm9');
  });

  it('include a path for chromosome lengths even if the build has none', async () =>
    expect(await render('$chromInfo', '')).toMatch(/^\/.+\.len$/));

  it('include the lookup in a data table', async () => {
    const tables = withDataTables({ genomes: { columns: ['value', 'path'], rows: [['mm9', '/g']] } });
    expect(await render("$__get_data_table_entry__('genomes', 'value', 'mm9', 'path')", '', {}, tables)).toBe('/g');
  });
});

describe('sample names, unlike in Galaxy,', () => {
  it('keep their letters and stay distinct', () => {
    for (const name of ['Müller', 'Mo\u0308ller', '样本一', 'проба_2']) expect(sanitizeDatasetName(name)).toBe(name);
    const escaped = Array.from('X&;$%|~`\\\'"#[\n\u00a0\u202e🙂', (char) => sanitizeDatasetName(`a${char}b`));
    expect(new Set(escaped).size).toBe(escaped.length);
    expect(escaped.join('')).toMatch(/^\w+$/);
  });

  it('stay distinct from a name that looks escaped', async () => {
    const fixture = { data: [{ name: 'a[b' }, { name: 'a__ob__b' }] };
    const command = '#echo " ".join([str($one.element_identifier) for $one in $x])';
    expect(await render(command, SEVERAL, { x: [hdaRef(1), hdaRef(2)] }, fixture)).toBe('a__ob__b_ a__ob__b');
  });
});

describe('outputs', () => {
  const filtered = (filter: string) => `<data name="out" format="txt"><filter>${filter}</filter></data>`;

  it.each([
    [param('text'), 'x is None'],
    [param('integer', 'optional="true"'), "x == ''"],
    [SEVERAL, 'x is None'],
  ])('are filtered by the empty value of %s', async (inputs, filter) => {
    expect(await plan(filtered(filter), inputs)).toHaveLength(1);
    expect(await plan(filtered(`not (${filter})`), inputs)).toHaveLength(0);
  });

  it('are filtered by None for a text that is sent as null, but not for an empty one', async () => {
    expect(await plan(filtered('x is None'), param('text'), { x: null })).toHaveLength(1);
    expect(await plan(filtered('x is None'), param('text'), { x: '' })).toHaveLength(0);
  });

  it('are always created if a name in their filter has a $', async () => {
    expect(await plan(filtered('$x'), param('boolean'))).toHaveLength(1);
    expect(await plan(filtered('x == "$"'), param('boolean'))).toHaveLength(0);
  });

  it('of a workflow see an empty number as None, and stay as planned when the job starts', async () => {
    const count = async (context: NonNullable<ToolFixture['context']>) =>
      (await plan(filtered('x is None'), param('float', 'optional="true"'), {}, { context })).length;
    const contexts = [{}, { isWorkflowStep: true }, { recordedOutputs: new Set(['out']) }];
    expect(await Promise.all(contexts.map(count))).toEqual([0, 1, 1]);
    expect(await count({ isWorkflowStep: true, recordedOutputs: new Set() })).toBe(0);
  });

  it('that a filter excludes leave their name to a parameter', async () => {
    const tool = { outputs: filtered('False'), command: '$out' };
    const inputs = '<section name="s"><param name="out" type="boolean" falsevalue="no"/></section>';
    expect(await renderTestCommand({ ...tool, inputs })).toBe('no');
  });

  it('that a filter excludes print as None, where Galaxy prints XXXX', async () =>
    expect(await renderTestCommand({ outputs: filtered('False'), command: '$out' })).toBe('None'));

  it('in a collection leave their identifier to a parameter, unless they are declared', async () => {
    const tool = { outputs: '<collection name="pair" type="paired"/>', command: '$forward' };
    expect(await renderTestCommand({ ...tool, inputs: '<param name="forward" type="text" value="a"/>' })).toBe('a');
    const outputs = '<collection name="pair" type="paired"><data name="forward"/><data name="reverse"/></collection>';
    const declared = { outputs, inputs: '<param name="forward" type="text" value="a"/>' };
    expect(await renderTestCommand({ ...declared, command: '#echo str($forward) == str($pair.forward)' })).toBe('True');
    expect(await renderTestCommand({ ...tool, command: '#echo str($forward) == str($pair.forward)' })).toBe('True');
  });

  it('take the first format that fits', async () => {
    const rules =
      '<when input_dataset="d" attribute="columns" value="3" format="bed"/><when input="x" value="a" format="gff"/>';
    const outputs = `<data name="out" format="txt"><change_format>${rules}</change_format></data>`;
    const inputs = `${select('', 'a')}<param name="d" type="data"/>`;
    const formats = [3, 4].map((columns) =>
      plan(outputs, inputs, { d: hdaRef(1) }, { data: [{ metadata: { columns } }] }),
    );
    expect((await Promise.all(formats)).flat().map(({ extension }) => extension)).toEqual(['bed', 'gff']);
  });
});

it('a configuration file keeps the white space after its CDATA section', async () => {
  const before = '<configfiles><configfile name="list"><![CDATA[a]]>\n</configfile></configfiles>';
  expect(await runForOutput({ before, command: "cat '$list' > '$out'" })).toBe('a\n');
});
