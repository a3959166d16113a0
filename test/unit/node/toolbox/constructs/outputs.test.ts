/**
 * Tests output planning before a run and output discovery after it. Titles give the number of real tools that use each
 * feature.
 */
import { describe, expect, it } from 'vitest';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import {
  createFixtureContext,
  getLoadProblems,
  hdaRef,
  hdcaRef,
  runWrapper,
  type ToolFixture,
  withDataTables,
  withTool,
} from '../../../../fixtures/node/toolbox/constructs/construct.js';
import { fakeDatasetId } from '../../../../fixtures/node/toolbox/fake-context.js';

const DATA = '<param name="in" type="data" format="data"/>';
const KIND = '<param name="kind" type="select"><option value="bam">B</option><option value="sam">S</option></param>';
const FLAG = '<param name="flag" type="boolean" truevalue="--f" falsevalue=""/>';

const plan = (outputs: string, inputs: string, given: JsonObject = {}, fixture: ToolFixture = {}) =>
  withTool({ inputs, outputs, command: 'x' }, async ({ toolbox, tool, expand }) => {
    const { jobs, errors } = expand(given, fixture);
    expect(errors).toEqual({});
    const context = createFixtureContext(fixture);
    return toolbox.outputPlan(tool, jobs[0]!, context);
  });
const names = async (...given: Parameters<typeof plan>) => (await plan(...given)).outputs.map(({ name }) => name);
const formats = async (...given: Parameters<typeof plan>) =>
  (await plan(...given)).outputs.map(({ extension }) => extension);
const labels = async (...given: Parameters<typeof plan>) => (await plan(...given)).outputs.map(({ label }) => label);

describe('outputs', () => {
  it('output <data> (2936 tools)', async () => {
    const outputs = `<data name="out" format="txt" label="\${tool.name} on \${on_string}: $kind"/><data name="hidden" format="bed" hidden="true"/><data name="plain" format="tabular"/>`;
    const fixture = { data: [{ name: "it's" }] };
    const planned = await plan(outputs, DATA + KIND, { in: hdaRef(1) }, fixture);
    expect(planned.outputs.map(({ name, label, extension, hidden }) => [name, label, extension, hidden])).toEqual([
      ['out', 'Tool on data 1: bam', 'txt', false],
      ['hidden', 'Tool on data 1', 'bed', true],
      ['plain', 'Tool on data 1', 'tabular', false],
    ]);
    // Labels are only displayed, so dataset names in them are not sanitized.
    expect(
      await labels(
        '<data name="out" format="txt" label="$in.name $in.element_identifier"/>',
        DATA,
        { in: hdaRef(1) },
        fixture,
      ),
    ).toEqual(["it's it's"]);
    const result = await runWrapper({
      command: "printf 'a\\tb\\n1\\t2\\n' > '$out'",
      outputs: '<data name="out" format="tabular"/>',
    });
    expect(result.results).toMatchObject([
      { name: 'out', state: 'ok', extension: 'tabular', metadata: { columns: 2 } },
    ]);
  });

  it('output <filter> (915 tools)', async () => {
    const outputs = `<data name="a" format="txt"><filter>flag</filter></data><data name="b" format="txt"><filter>kind == 'bam' and not flag</filter></data>
      <data name="c" format="txt"><filter>kind in ['sam', 'cram']</filter><filter>flag is True</filter></data>
      <data name="d" format="txt"><filter>c['k'] == 'y' and c['n'] > 1</filter></data><data name="e" format="txt"><filter>len(many) == 2 or 'p' in many</filter></data><data name="f" format="txt"><filter>no['such']</filter></data>`;
    const inputs = `${KIND}${FLAG}<conditional name="c"><param name="k" type="select"><option value="x">X</option><option value="y">Y</option></param><when value="x"/><when value="y"><param name="n" type="integer" value="2"/></when></conditional>
      <param name="many" type="select" multiple="true"><option value="p">P</option><option value="q">Q</option></param>`;
    expect(await names(outputs, inputs, { many: ['q'] })).toEqual(['b', 'f']);
    expect(await names(outputs, inputs, { flag: true, kind: 'sam', c: { k: 'y' }, many: ['p'] })).toEqual([
      'a',
      'c',
      'd',
      'e',
      'f',
    ]);
  });

  it('output from_work_dir (914 tools)', async () => {
    const outputs =
      '<data name="a" format="txt" from_work_dir="sub/result.txt"/><data name="b" format="txt" from_work_dir="*.log"/><data name="gone" format="txt" from_work_dir="not.there"/>';
    const result = await runWrapper({
      command: 'mkdir sub && echo one > sub/result.txt && echo two > run.log',
      outputs,
    });
    expect(result.outputs).toEqual({ a: 'one\n', b: 'two\n', gone: '' });
    expect(result.results.find(({ name }) => name === 'gone')?.info).toContain('did not write not.there');
    const [problem] = await getLoadProblems({
      command: 'x',
      outputs: '<data name="a" format="txt" from_work_dir="../up"/>',
    });
    expect(problem?.message).toContain('is outside the working folder');
  });

  it('output <discover_datasets> (316 tools): named patterns', async () => {
    const found = async (pattern: string, files: string, more = '') => {
      const outputs = `<data name="out" format="txt" label="Made"><discover_datasets pattern="${pattern}" directory="d" ${more}/></data>`;
      const result = await runWrapper({
        command: `mkdir d && cd d && for f in ${files}; do echo "\\$f" > "\\$f"; done`,
        outputs,
      });
      return result.found.files.map(({ key, name, extension, visible, genomeBuild }) => [
        key,
        name,
        extension,
        visible,
        genomeBuild,
      ]);
    };
    expect(await found('__name__', 'x.bed')).toEqual([['out/x.bed', 'x.bed', 'txt', false, undefined]]);
    expect(await found('__name_and_ext__', 'a.b.bed z.fasta', 'visible="true"')).toEqual([
      ['out/a.b', 'a.b', 'bed', true, undefined],
      ['out/z', 'z', 'fasta', true, undefined],
    ]);
    expect(await found('__designation__', 'one')).toEqual([['out/one', 'Made (one)', 'txt', false, undefined]]);
    expect(await found('__designation_and_ext__', 'one.bed two.odd-ext', 'format="tabular"')).toMatchObject([
      ['out/one', 'Made (one)', 'bed', false, undefined],
      // A file with an unknown extension gets its datatype by sniffing.
      ['out/two', 'Made (two)', 'txt', false, undefined],
    ]);
    expect(
      await found(
        '__default__',
        'primary_0_part_visible_bed_hg38 primary_0_more_hidden_txt primary_1_x_visible_txt other',
      ),
    ).toEqual([
      ['out/more', 'Made (more)', 'txt', false, undefined],
      ['out/part', 'Made (part)', 'bed', true, 'hg38'],
    ]);
    expect(
      await found('(?P&lt;designation&gt;.+)\\.(?P&lt;ext&gt;bed|txt)\\.(?P&lt;dbkey&gt;\\w+)', 'q.bed.mm10 q.fa.mm10'),
    ).toEqual([['out/q', 'Made (q)', 'bed', false, 'mm10']]);
    expect(
      await getLoadProblems({
        command: 'x',
        outputs: '<data name="o" format="txt"><discover_datasets pattern="__odd__"/></data>',
      }),
    ).toHaveLength(1);
  });

  it('output <discover_datasets> (316 tools): recursion, sorting, assign_primary_output and inherited dbkey', async () => {
    const outputs = `<data name="out" format="txt" label="First"><discover_datasets pattern="(?P&lt;name&gt;.+)\\.txt" directory="d" recurse="true" sort_by="reverse_numeric_name" assign_primary_output="true" visible="true"/></data>
      <data name="deep" format="txt"><discover_datasets pattern="(?P&lt;designation&gt;.+/.+)\\.txt" directory="d" recurse="true" match_relative_path="true" dbkey="mm10"/></data>`;
    const command = 'mkdir -p d/e && for n in 2 10 9; do echo $n > d/$n.txt; done && echo 1 > d/e/1.txt'.replaceAll(
      '$',
      '\\$',
    );
    const result = await runWrapper(
      { inputs: DATA, command, outputs },
      { in: hdaRef(1) },
      { data: [{ metadata: { dbkey: 'hg38' } }] },
    );
    expect(result.outputs.out).toBe('10\n');
    expect(result.found.primaries.get('out')).toMatchObject({ name: '10' });
    expect(result.found.files.map(({ key, name, genomeBuild }) => [key, name, genomeBuild])).toEqual([
      ['out/9', '9', 'hg38'],
      ['out/2', '2', 'hg38'],
      ['out/1', '1', 'hg38'],
      // The same file may be discovered for several outputs.
      ['deep/e/1', 'Tool on data 1 (e/1)', 'mm10'],
    ]);
  });

  it('output <discover_datasets> (316 tools) with files listed in galaxy.json', async () => {
    const outputs =
      '<data name="out" format="txt"><discover_datasets from_provided_metadata="true" visible="true"/></data>';
    const json = {
      out: { name: 'Mine', ext: 'tabular', elements: [{ filename: 'p.bed', name: 'part', ext: 'bed', dbkey: 'hg38' }] },
    };
    const before = `<configfiles><configfile name="j">${JSON.stringify(json)}</configfile></configfiles>`;
    const result = await runWrapper({
      before,
      command: "echo part > p.bed && cp '$j' galaxy.json && echo own > '$out'",
      outputs,
    });
    expect(result.found.files).toMatchObject([{ name: 'part', extension: 'bed', genomeBuild: 'hg38', visible: true }]);
    expect(Object.values(result.foundTexts)).toEqual(['part\n']);
  });

  it('output <discover_datasets> by pattern, with attributes from galaxy.json', async () => {
    const provided = {
      out: {
        datasets: [
          {
            filename: 'a.txt',
            name: 'First',
            ext: 'tabular',
            dbkey: 'mm10',
            info: 'as asked',
            metadata: { mine: 7 },
            extra_files: 'a_files',
            created_from_basename: 'a.csv',
          },
          { filename: 'b.txt' },
        ],
      },
    };
    const result = await runWrapper({
      command:
        "mkdir -p a_files/in && echo x > a_files/in/x.png && printf '1\\t2\\n' > a.txt && echo b > b.txt && cp '$j' galaxy.json && echo own > '$out'",
      before: `<configfiles><configfile name="j">${JSON.stringify(provided)}</configfile></configfiles>`,
      outputs:
        '<data name="out" format="txt"><discover_datasets pattern="(?P&lt;name&gt;[ab])\\.txt" visible="true"/></data>',
    });
    expect(result.stderr).toBe('');
    const [first, second] = result.found.files;
    expect(first).toMatchObject({
      name: 'First',
      extension: 'tabular',
      genomeBuild: 'mm10',
      info: 'as asked',
      metadata: { columns: 2, mine: 7 },
      createdFrom: 'a.csv',
      extra: [{ path: 'in/x.png', file: expect.stringContaining('/outputs/found/0_files/in/x.png') }],
    });
    expect(second).toMatchObject({ name: 'b', extension: 'txt' });
    expect(second?.extra).toBeUndefined();
    expect(result.found.notes).toEqual([]);
  });

  it('output <discover_datasets> fails for extra files outside the working folder', async () => {
    const provided = { out: { datasets: [{ filename: 'b.txt', extra_files: '../outside' }] } };
    const running = runWrapper({
      command: "mkdir ../outside && echo y > ../outside/y && echo b > b.txt && cp '$j' galaxy.json",
      before: `<configfiles><configfile name="j">${JSON.stringify(provided)}</configfile></configfiles>`,
      outputs: '<data name="out" format="txt"><discover_datasets pattern="(?P&lt;name&gt;b)\\.txt"/></data>',
    });
    await expect(running).rejects.toThrow('../outside as an output, but it is outside the working folder');
  });

  it('output <collection> (310 tools): static, paired, discovered, nested and structured_like', async () => {
    const pair =
      '<collection name="pair" type="paired" format="fastq" label="P"><data name="forward" from_work_dir="f"/><data name="reverse" format="txt"/></collection>';
    const result = await runWrapper({
      command: "echo f > f && echo r > '$pair.reverse' && echo '${pair.reverse.ext}'",
      outputs: pair,
    });
    expect(result.planned.map(({ name, extension, element }) => [name, extension, element])).toEqual([
      ['pair|__part__|forward', 'fastq', { collection: 'pair', identifiers: ['forward'] }],
      ['pair|__part__|reverse', 'txt', { collection: 'pair', identifiers: ['reverse'] }],
    ]);
    expect(Object.values(result.outputs)).toEqual(['f\n', 'r\n']);
    expect(result.stdout).toBe('txt\n');
    expect(result.collections).toMatchObject([{ name: 'pair', collectionType: 'paired', label: 'P' }]);

    const list =
      '<collection name="list" type="list"><discover_datasets pattern="__name_and_ext__" directory="parts"/></collection>';
    const found = await runWrapper({
      command: 'mkdir parts && touch parts/b.bed && echo a > parts/a.txt',
      outputs: list,
    });
    expect(found.found.elements).toEqual({
      list: [
        { identifiers: ['a'], key: 'list/a' },
        { identifiers: ['b'], key: 'list/b' },
      ],
    });
    expect(found.found.files.map(({ extension, state }) => [extension, state])).toEqual([
      ['txt', 'ok'],
      ['bed', 'empty'],
    ]);

    const nested =
      '<collection name="n" type="list:paired"><discover_datasets pattern="(?P&lt;identifier_0&gt;[^_]+)_(?P&lt;identifier_1&gt;forward|reverse)\\.(?P&lt;ext&gt;.+)"/></collection>';
    const deep = await runWrapper({
      command:
        'for s in x y; do for d in forward reverse; do echo 1 > "\\${s}_\\$d.txt"; done; done; echo 1 > other.txt',
      outputs: nested,
    });
    expect(deep.found.elements.n?.map(({ identifiers }) => identifiers)).toEqual([
      ['x', 'forward'],
      ['x', 'reverse'],
      ['y', 'forward'],
      ['y', 'reverse'],
    ]);

    const inputs = '<param name="c" type="data_collection" collection_type="list" format="data"/>';
    const collections = {
      l: {
        name: 'L',
        hid: 3,
        type: 'list',
        elements: [
          ['s1', fakeDatasetId(1)],
          ['s2', fakeDatasetId(2)],
        ] as [string, string][],
      },
    };
    const fixture = { data: [{ extension: 'bed' }, { extension: 'fasta' }], collections };
    const like = await plan(
      '<collection name="o" type="list" structured_like="c" inherit_format="true"/>',
      inputs,
      { c: hdcaRef('l') },
      fixture,
    );
    expect(like.outputs.map(({ name, extension }) => [name, extension])).toEqual([
      ['o|__part__|s1', 'bed'],
      ['o|__part__|s2', 'fasta'],
    ]);
    const typed = await plan(
      '<collection name="o" type_source="c"><discover_datasets pattern="__name__"/></collection>',
      inputs,
      { c: hdcaRef('l') },
      fixture,
    );
    expect(typed.collections).toMatchObject([{ collectionType: 'list' }]);
  });

  describe('a structured_like collection whose identifiers need escaping', () => {
    // The last three escape to the same text, or already are that text.
    const identifiers = [
      "O'Brien 5' end",
      'say "hi"',
      'a;b & c (1)',
      's|1',
      'keys',
      "x''",
      "x'__sq__",
      'x__sq____sq__',
    ];
    const data = identifiers.map((text) => ({ extension: 'txt', text }));
    const run = async (type: string, command: string) => {
      const { dataset } = createFixtureContext({ data });
      const leaf = (identifier: string, index: number) => ({ identifier, dataset: dataset(fakeDatasetId(index + 1))! });
      const [, innerType] = type.split(':');
      const elements = identifiers.map((identifier, index) => {
        if (innerType === undefined) return leaf(identifier, index);
        const inner = innerType === 'paired' ? ['forward', 'reverse'] : ['p|1', "p'2"];
        return {
          identifier,
          id: `i${index}`,
          collectionType: innerType,
          elements: inner.map((one) => leaf(one, index)),
        };
      });
      const leaves = elements.flatMap((one) => ('dataset' in one ? [one] : one.elements));
      const collection = () => ({
        id: 'l',
        name: 'L',
        hid: 20,
        collectionType: type,
        elements: leaves,
        tree: elements,
      });
      const ran = await runWrapper(
        {
          command: `${command}\ntrue`,
          inputs: `<param name="c" type="data_collection" collection_type="${type}" format="txt"/>`,
          outputs: `<collection name="o" type="${type}" structured_like="c" inherit_format="true"/>`,
        },
        { c: hdcaRef('l') },
        { data, context: { collection } },
      );
      expect(ran.planned).toHaveLength(leaves.length);
      for (const { name, element } of ran.planned) expect(ran.outputs[name]).toBe(element?.identifiers[0]);
    };

    it.each([
      ['$k in $o.keys()', "'$c[$k]' >> '$o[$k]'"],
      ['$k in $c.keys()', "'$c[$k]' >> '$o[$k]'"],
      ['$k in $c.keys()', "'$c[$k]' >> '$o.get($k)'"],
      ['$k in [x for x in $c.keys() if x in $o and $o.get(x + "?") is None]', "'$c[$k]' >> '$o[$k]'"],
      ['$k, $e in $o.items()', "'$c[$k]' >> '$e'"],
      ['$e in $c', "'$e' >> '$o[$e.element_identifier]'"],
      ['$e in $o', "'$c[$e.name]' >> '$e'"],
    ])('gives each element its own file with `#for %s` and %s', (loop, files) =>
      run('list', `#for ${loop}\ncat ${files};\n#end for`),
    );

    it('does so in a record', () => run('record', "#for $k in $o.keys()\ncat '$c[$k]' >> '$o[$k]';\n#end for"));

    it.each(['list:list', 'list:paired', 'list:record'])('does so at both levels of a %s', (type) =>
      run(
        type,
        "#for $k in $c.keys()\n#for $j in $o[$k].keys()\ncat '$c[$k][$j]' >> '$o[$k][$j]';\n#end for\n#end for",
      ),
    );
  });

  it('a large structured_like collection evaluates shared templates only once', async () => {
    const count = 3000;
    const elements = Array.from({ length: count }, (_, index): [string, string] => [
      `s${index}`,
      fakeDatasetId(1 + (index % 2)),
    ]);
    const fixture = {
      data: [
        { extension: 'bed', metadata: { dbkey: 'hg38' } },
        { extension: 'fasta', metadata: { dbkey: 'mm10' } },
      ],
      collections: { l: { name: 'L', hid: 3, type: 'list', elements } },
    };
    const inputs = '<param name="c" type="data_collection" collection_type="list" format="data"/>';
    const busy = 'len([1 for x in range(100)])';
    const like = (more: string) =>
      plan(
        `<collection name="o" type="list" structured_like="c" inherit_format="true" label="\${${busy}}">${more}</collection>`,
        inputs,
        { c: hdcaRef('l') },
        fixture,
      );
    const planned = await like(`<change_format><when input="${busy}" value="7" format="txt"/></change_format>`);
    expect(planned.collections.map(({ label }) => label)).toEqual(['100']);
    expect(planned.outputs.length).toBe(count);
    expect(
      planned.outputs.slice(-2).map(({ label, extension, genomeBuild }) => [label, extension, genomeBuild]),
    ).toEqual([
      ['s2998', 'bed', 'hg38'],
      ['s2999', 'fasta', 'mm10'],
    ]);
    // An action overrides the attribute that it sets; other attributes are still inherited.
    const acted = await like(`<actions><action type="format" default="t\${${busy}}"/></actions>`);
    expect(new Set(acted.outputs.map(({ extension }) => extension))).toEqual(new Set(['t100']));
    expect(acted.outputs.slice(-2).map(({ genomeBuild }) => genomeBuild)).toEqual(['hg38', 'mm10']);
    const changed = await like(`<change_format><when input="${busy}" value="100" format="txt"/></change_format>`);
    expect(new Set(changed.outputs.map(({ extension }) => extension))).toEqual(new Set(['txt']));
  });

  it('output <change_format> (244 tools)', async () => {
    const outputs =
      '<data name="out" format="bam"><change_format><when input="kind" value="sam" format="sam"/><when input="s.deep" value="yes" format="txt"/></change_format></data>';
    const inputs = `${KIND}<section name="s" title="S"><param name="deep" type="select"><option value="no">N</option><option value="yes">Y</option></param></section>`;
    expect(await formats(outputs, inputs)).toEqual(['bam']);
    expect(await formats(outputs, inputs, { kind: 'sam' })).toEqual(['sam']);
    expect(await formats(outputs, inputs, { s: { deep: 'yes' } })).toEqual(['txt']);
    const byData =
      '<data name="out" format="txt"><change_format><when input_dataset="in" attribute="ext" value="bed" format="interval"/></change_format></data>';
    expect(await formats(byData, DATA, { in: hdaRef(1) }, { data: [{ extension: 'bed' }] })).toEqual(['interval']);
  });

  it('output format_source (208 tools), metadata_source and format="input"', async () => {
    const inputs = `${DATA}<conditional name="c"><param name="k" type="select"><option value="x">X</option></param><when value="x"><param name="deep" type="data" format="data"/></when></conditional>`;
    const fixture = { data: [{ extension: 'fastqsanger.gz' }, { extension: 'bed', metadata: { dbkey: 'mm10' } }] };
    const outputs = `<data name="a" format_source="in"/><data name="b" format_source="c|deep" format="txt"/><data name="c2" format="input"/><data name="d" format="txt" metadata_source="deep"/><data name="e" format_source="nowhere" format="bam"/><data name="f" auto_format="true"/>`;
    const planned = await plan(outputs, inputs, { in: hdaRef(1), c: { k: 'x', deep: hdaRef(2) } }, fixture);
    expect(planned.outputs.map(({ extension }) => extension)).toEqual([
      'fastqsanger.gz',
      'bed',
      'fastqsanger.gz',
      'txt',
      'bam',
      '_sniff_',
    ]);
    expect(planned.outputs[3]?.genomeBuild).toBe('mm10');
  });

  it('output <actions> (91 tools)', async () => {
    const outputs = `<data name="out" format="tabular"><actions>
      <action name="column_names" type="metadata" default="Chrom,Start,$kind"/>
      <conditional name="kind"><when value="sam"><action type="format" default="sam"/></when><when value="bam"><action type="format"><option type="from_param" name="in" param_attribute="ext"/></action></when></conditional>
      <action type="metadata" name="dbkey"><option type="from_data_table" name="genomes" column="1"><filter type="param_value" column="0" ref="ref" compare="eq"/></option></action>
      <conditional name="flag"><when value="true"><action name="columns" type="metadata" default="3"/></when></conditional>
      </actions></data>`;
    const inputs = `${DATA}${KIND}${FLAG}<param name="ref" type="select"><options from_data_table="genomes"/></param>`;
    const fixture = {
      data: [{ extension: 'bed' }],
      ...withDataTables({
        genomes: {
          columns: ['value', 'dbkey'],
          rows: [
            ['hg', 'hg38'],
            ['mm', 'mm10'],
          ],
        },
      }),
    };
    const planned = async (given: JsonObject) =>
      (await plan(outputs, inputs, { in: hdaRef(1), ref: 'mm', ...given }, fixture)).outputs[0];
    expect(await planned({})).toMatchObject({
      extension: 'bed',
      genomeBuild: 'mm10',
      metadata: { column_names: ['Chrom', 'Start', 'bam'] },
    });
    expect(await planned({ kind: 'sam', flag: true })).toMatchObject({ extension: 'sam', metadata: { columns: 3 } });
  });

  it('output <actions> find a parameter in an instance of a repeat', async () => {
    const outputs = `<data name="out" format="tabular"><actions>
      <conditional name="r_1|kind"><when value="sam"><action type="format"><option type="from_param" name="r_1|in" param_attribute="ext"/></action></when></conditional>
      <conditional name="r_0|in"><when datatype_isinstance="bed"><action type="metadata" name="columns" default="4"/></when></conditional>
      </actions></data>`;
    const fixture = { data: [{ extension: 'bed' }, { extension: 'fasta' }] };
    const given = {
      r: [
        { in: hdaRef(1), kind: 'bam' },
        { in: hdaRef(2), kind: 'sam' },
      ],
    };
    const planned = await plan(outputs, `<repeat name="r" title="R">${DATA}${KIND}</repeat>`, given, fixture);
    expect(planned.outputs[0]).toMatchObject({ extension: 'fasta', metadata: { columns: 4 } });
  });

  it('output <actions> read the elements of each pair when mapped over a list of pairs', async () => {
    const outputs = `<data name="out" format="txt"><actions>
      <action type="format"><option type="from_param" name="pair" param_attribute="reverse.ext"/></action>
      <conditional name="pair"><when datatype_isinstance="bed"><action type="metadata" name="columns" default="4"/></when></conditional>
      </actions></data>`;
    const inputs = '<param name="pair" type="data_collection" collection_type="paired" format="data"/>';
    const base = createFixtureContext({
      data: [{ extension: 'bed' }, { extension: 'fasta' }, { extension: 'bed' }, { extension: 'gff' }],
    });
    const pair = (name: string, first: number) => ({
      id: name,
      name,
      hid: 5,
      collectionType: 'paired',
      elements: [
        { identifier: 'forward', dataset: base.dataset(fakeDatasetId(first))! },
        { identifier: 'reverse', dataset: base.dataset(fakeDatasetId(first + 1))! },
      ],
    });
    const pairs = [pair('p1', 1), pair('p2', 3)];
    const tree = pairs.map((one) => ({ ...one, identifier: one.name }));
    const whole = { id: 'l', name: 'L', hid: 5, collectionType: 'list:paired', elements: [], tree };
    const fixture = {
      context: { ...base, collection: (wanted: string) => [whole, ...pairs].find((one) => one.id === wanted) },
    };
    await withTool({ inputs, outputs, command: 'x' }, async ({ toolbox, tool, expand }) => {
      const { jobs, errors } = expand({ pair: hdcaRef('l') }, fixture);
      expect(errors).toEqual({});
      const planned = jobs.map((job) => toolbox.outputPlan(tool, job, createFixtureContext(fixture)).outputs[0]);
      expect(planned.map((one) => [one?.extension, one?.metadata])).toEqual([
        ['fasta', { columns: 4 }],
        ['gff', { columns: 4 }],
      ]);
    });
  });

  it("output labels list the job's inputs", async () => {
    const inputs = '<param name="in" type="data" format="data" multiple="true"/>';
    const on = (count: number) =>
      labels(
        '<data name="out" format="txt" label="$on_string"/>',
        inputs,
        { in: Array.from({ length: count }, (_, i) => hdaRef(i + 1)) },
        { data: ['', '', '', ''] },
      );
    expect(await on(1)).toEqual(['data 1']);
    expect(await on(2)).toEqual(['data 1 and data 2']);
    expect(await on(3)).toEqual(['data 1, data 2, and data 3']);
    expect(await on(4)).toEqual(['data 1, data 2, and others']);
  });

  it('extra files of an HTML output are collected', async () => {
    const command =
      "mkdir -p '$out.files_path/img' && echo png > '$out.files_path/img/a.png' && echo '<html></html>' > '$out'";
    const result = await runWrapper({ command, outputs: '<data name="out" format="html"/>' });
    expect(result.results[0]?.extra?.map(({ path }) => path)).toEqual(['img/a.png']);
  });
});
