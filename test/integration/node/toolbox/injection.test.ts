/**
 * Shell injection tests. Hostile strings are passed through the real shell for every text parameter and dataset name:
 * single-quoted, double-quoted and unquoted, as in real wrappers. A successful injection creates a file named `canary`.
 */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { collectJobOutputs } from '../../../../node/jobs/outputs/collect.js';
import { discoverDatasets } from '../../../../node/jobs/outputs/discover.js';
import { readToolProvidedMetadata } from '../../../../node/jobs/outputs/provided-metadata.js';
import { getJobRunFolderPaths } from '../../../../node/jobs/run-spec.js';
import type { DatasetDiscoveryRule } from '../../../../node/toolbox/tool.js';
import { parseXml } from '../../../../node/toolbox/wrapper/wrapper-xml.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import {
  createFixtureContext,
  getLoadProblems,
  getRequestErrors,
  hdaRef,
  hdcaRef,
  renderTestCommand,
  runForOutput,
  runWrapper,
  type ToolFixture,
  withDataTables,
} from '../../../fixtures/node/toolbox/constructs/construct.js';
import { fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

const HOSTILE = [
  "'; touch canary; '",
  '"; touch canary; "',
  '$(touch canary)',
  '${IFS}$(touch${IFS}canary)',
  '`touch canary`',
  'a; touch canary',
  'a\ntouch canary\n',
  'a\r\ntouch canary\r\n',
  'a & touch canary &',
  '| touch canary',
  '> canary',
  '>> ../canary',
  '<(touch canary)',
  "a' && touch canary && echo 'b",
  '\\"; touch canary; \\"',
  "\\'; touch canary; \\'",
  '$HOME/../canary',
  '~/canary',
  '{a,canary}',
  '#$(touch canary)',
  '$touch ${canary} #set $x = 1',
  "$__import__('os').system('touch canary')",
  '\u2028touch canary\u2029',
  '!! touch canary',
  '\u0001\u0007\u001b[2Jcanary',
];
/** Matches text that contains only the characters that the sanitizer allows. */
const HARMLESS = /^[\w \-=.()/+*^,:?!@]*$/;

/** Prints each template expression in single and double quotes, asserts that it is harmless, and returns the values. */
async function echoQuoted(inputs: string, values: string[], given: Record<string, unknown>, fixture: ToolFixture = {}) {
  const quoted = values.map((value) => `'${value}' "${value}"`).join(' ');
  const command = `printf '%s\\n' ${quoted} > '$out'`;
  const result = await runWrapper({ inputs, command }, given as JsonObject, fixture);
  const lines = (result.outputs.out ?? '').split('\n').slice(0, -1);
  expect({ left: result.left, exitCode: result.exitCode, count: lines.length }).toEqual({
    left: [],
    exitCode: 0,
    count: 2 * values.length,
  });
  for (const one of lines) expect(one).toMatch(HARMLESS);
  const single = lines.filter((_, index) => index % 2 === 0);
  expect(lines.filter((_, index) => index % 2 === 1)).toEqual(single);
  return single;
}

/** Runs a command. Returns undefined if the job is rejected because a parameter's raw text could run as code. */
async function runUnlessUnsafe(...args: Parameters<typeof runWrapper>) {
  try {
    return await runWrapper(...args);
  } catch (error) {
    if (isDomainError(error, 'toolbox/unsafe-text')) return undefined;
    throw error;
  }
}

/** Asserts that an expression which Galaxy does not sanitise is either rejected, or printed unchanged in both quotes. */
async function expectRawOrRejected(inputs: string, value: string, given: JsonObject, fixture?: ToolFixture) {
  for (const word of [`'${value}'`, `"${value}"`]) {
    const result = await runUnlessUnsafe({ inputs, command: `printf '%s\\n' ${word} > '$out'` }, given, fixture);
    if (result === undefined) continue;
    expect({ left: result.left, exitCode: result.exitCode }).toEqual({ left: [], exitCode: 0 });
    // The lines of a command are joined, so a line break arrives as a space.
    expect(result.outputs.out?.replace(/\s/g, '')).toBe(String(given.v).replace(/\s/g, ''));
  }
}

it('the canary detects an injection when a wrapper disables the sanitizer', async () => {
  const inputs = '<param name="v" type="text"><sanitizer sanitize="false"/></param>';
  const result = await runWrapper({ inputs, command: "echo '$v' > '$out'" }, { v: "'; touch canary; '" });
  expect(result.left).toEqual(['canary']);
});

describe('user-supplied text', () => {
  it.each(HOSTILE)('%j as a text parameter stays one argument', async (text) => {
    const lines = await echoQuoted('<param name="v" type="text"/>', ['$v'], { v: text });
    // Ordinary words are preserved; only shell metacharacters are replaced.
    for (const word of text.match(/[a-z]{4,}/g) ?? []) expect(lines[0]).toContain(word);
  });

  it.each(HOSTILE)('%j stays one argument after template methods and functions', async (text) => {
    const what = [
      "${'%s' % $v}",
      "${'{}'.format($v)}",
      '${str($v)[0:]}',
      "${'' + $v}",
      '${list([$v])[0]}',
      "${str($v).replace('X', '')}",
    ];
    const inputs = '<param name="v" type="text"/>';
    await echoQuoted(inputs, what, { v: text });
    for (const value of [
      "${$v.replace('zz', 'z')}",
      '${$v.strip()}',
      "${' '.join($v.split())}",
      "${$v.partition('q')[0]}${$v.partition('q')[2]}",
    ])
      await expectRawOrRejected(inputs, value, { v: text });
  });

  it.each(HOSTILE)('%j as `.value` runs no command, whatever quotes it has', async (text) => {
    const inputs = '<param name="v" type="text"/>';
    await expectRawOrRejected(inputs, '$v.value', { v: text });
    for (const command of [
      'echo $v.value',
      "sh -c 'echo $v.value'",
      "echo 'echo $v.value' | bash",
      'eval "echo $v.value"',
    ])
      expect(
        (await runUnlessUnsafe({ inputs, command: `set -f; ${command} > '$out'` }, { v: text }))?.left ?? [],
      ).toEqual([]);
  });

  it.each(HOSTILE)('%j unquoted may split into arguments, but runs no command', async (text) => {
    const command = "set -f; printf '%s\\n' x $v > '$out'";
    const result = await runWrapper({ inputs: '<param name="v" type="text"/>', command }, { v: text });
    expect(result.left).toEqual([]);
    // Parentheses are allowed in text, as in Galaxy. Unquoted, they cause a shell syntax error and nothing runs.
    if (result.exitCode !== 0) expect(result.stderr).toContain('syntax error');
  });

  it.each(HOSTILE)('%j as a hidden parameter stays one argument', async (text) => {
    await echoQuoted('<param name="v" type="hidden" value="x"/>', ['$v'], { v: text });
  });

  it('NUL is rejected everywhere', async () => {
    for (const type of ['text', 'hidden']) {
      expect(
        Object.values(
          await getRequestErrors({ inputs: `<param name="v" type="${type}"/>`, command: 'x' }, { v: 'a\0b' }),
        )[0],
      ).toContain('NUL');
    }
    const list = { inputs: '<param name="v" type="select"><option value="a">A</option></param>', command: 'x' };
    expect(await getRequestErrors(list, { v: 'a\0' })).toHaveProperty('v');
  });

  it('text that looks like an option is unchanged: the wrapper must put -- before it', async () => {
    expect(await echoQuoted('<param name="v" type="text"/>', ['$v'], { v: '--output=canary' })).toEqual([
      '--output=canary',
    ]);
  });

  it('number, boolean, colour, column and genome parameters reject arbitrary text', async () => {
    const inputs: [string, string][] = [
      ['integer', '<param name="v" type="integer" value="1"/>'],
      ['float', '<param name="v" type="float" value="1"/>'],
      ['boolean', '<param name="v" type="boolean"/>'],
      ['color', '<param name="v" type="color"/>'],
      ['data_column', '<param name="v" type="data_column" data_ref="in"/>'],
      ['genomebuild', '<param name="v" type="genomebuild"/>'],
    ];
    for (const [type, xml] of inputs) {
      for (const text of [...HOSTILE, `1 ${HOSTILE[2]}`, `#aabbcc${HOSTILE[0]}`, 'hg38;ls', 'hg 38']) {
        expect([type, text, Object.keys(await getErrors(xml, text))]).toEqual([type, text, ['v']]);
      }
    }
  });

  it('select, drill_down and group_tag parameters reject values that are not among their options', async () => {
    const tree = '<options><option name="A" value="a"/></options>';
    const inputs: [string, ToolFixture][] = [
      ['<param name="v" type="select"><option value="a">A</option></param>', {}],
      ['<param name="v" type="select" multiple="true"><option value="a">A</option></param>', {}],
      [`<param name="v" type="drill_down" hierarchy="exact">${tree}</param>`, {}],
      ['<param name="in" type="data" format="txt"/><param name="v" type="group_tag" data_ref="in"/>', { data: [''] }],
      [
        '<param name="v" type="select"><options from_data_table="g"/></param>',
        withDataTables({ g: { columns: ['value'], rows: [['a']] } }),
      ],
      [
        '<param name="in" type="data" format="txt"/><param name="v" type="select"><options from_dataset="in"><column name="value" index="0"/></options></param>',
        { data: [''], context: { lines: () => ['a\tb'] } },
      ],
    ];
    for (const [xml, fixture] of inputs) {
      for (const text of HOSTILE) {
        const errors = await getRequestErrors(
          { inputs: xml, command: 'x' },
          { in: hdaRef(1), v: text } as never,
          fixture,
        );
        expect([xml, text, Object.keys(errors)]).toEqual([xml, text, ['v']]);
      }
    }
  });

  async function getErrors(xml: string, text: string) {
    return getRequestErrors(
      { inputs: `<param name="in" type="data" format="txt"/>${xml}`, command: 'x' },
      { in: hdaRef(1), v: text },
      { data: [''] },
    );
  }
});

describe('text that comes from data', () => {
  const DATA = '<param name="in" type="data" format="data"/>';

  it.each(HOSTILE)('a dataset named %j', async (name) => {
    const what = ['$in.name', '$in.element_identifier', '$in.display_name', '$in.info', '$in.name_and_ext'];
    await echoQuoted(DATA, what, { in: hdaRef(1) }, { data: [{ name }] });
  });

  it.each(HOSTILE)('a collection and its element, both named %j', async (name) => {
    const inputs = '<param name="in" type="data_collection" collection_type="list" format="data"/>';
    const collections = {
      l: { name, hid: 2, type: 'list', elements: [[name, fakeDatasetId(1)]] as [string, string][] },
    };
    const what = ['$in.name', '$in.element_identifier', '${list($in)[0].element_identifier}', '${list($in.keys())[0]}'];
    await echoQuoted(inputs, what, { in: hdcaRef('l') }, { data: ['x'], collections });
    // When mapped over the collection, the job sees its element's identifier. The keys from `keys()` still find
    // elements.
    await echoQuoted(
      DATA,
      ['$in.element_identifier'],
      { in: { batch: true, values: [hdcaRef('l')] } },
      { data: ['x'], collections },
    );
    const found = await runForOutput(
      { inputs, command: "#for $key in $in.keys()\ncat '${in[$key]}' > '$out'\n#end for" },
      { in: hdcaRef('l') },
      { data: ['held'], collections },
    );
    expect(found).toBe('held');
  });

  it.each(HOSTILE)('metadata, a genome build and a datatype set to %j', async (text) => {
    const metadata = { dbkey: text, column_names: [text, 'b'], other: text };
    const what = [
      '$in.metadata.dbkey',
      '$in.dbkey',
      '$in.metadata.column_names',
      '$in.metadata.other',
      '$in.ext',
      '$dbkey',
      '$chromInfo',
    ];
    await echoQuoted(DATA, what, { in: hdaRef(1) }, { data: [{ extension: text, metadata }] });
  });

  it.each(HOSTILE)('a group tag named %j', async (text) => {
    const inputs = '<param name="in" type="data" format="txt"/><param name="g" type="group_tag" data_ref="in"/>';
    const context = createFixtureContext({ data: [''] });
    const record = context.dataset(fakeDatasetId(1))?.record;
    if (record) record.tags = [`group:${text}`];
    const fixture: ToolFixture = { data: [''], context: { dataset: context.dataset } };
    await echoQuoted(
      inputs,
      ['$g', '${list($in.groups)[0]}', '${list($in.tags)[0]}', '$g.value_label'],
      { in: hdaRef(1), g: text },
      fixture,
    );
  });

  it.each(HOSTILE)('a select option %j read from a dataset', async (text) => {
    if (text.startsWith('#')) return;
    const inputs = `${DATA}<param name="v" type="select"><options from_dataset="in"><column name="value" index="0"/><column name="name" index="1"/></options></param>`;
    const fixture: ToolFixture = { data: [''], context: { lines: () => [`${text}\t${text}`] } };
    await echoQuoted(inputs, ['$v', '$v.value_label', '$v.fields.name'], { in: hdaRef(1), v: text }, fixture);
    await expectRawOrRejected(inputs, '$v.value', { in: hdaRef(1), v: text }, fixture);
  });

  it.each(HOSTILE)('an output label built from %j', async (name) => {
    const outputs = '<data name="out" format="txt" label="$in.name on $on_string"/>';
    const result = await runWrapper(
      { inputs: DATA, outputs, command: "printf '%s' '$out.name' \"$out.label\" > '$out'" },
      { in: hdaRef(1) },
      { data: [{ name }] },
    );
    expect({ left: result.left, exitCode: result.exitCode }).toEqual({ left: [], exitCode: 0 });
    expect(result.outputs.out).toMatch(HARMLESS);
  });

  it.each(HOSTILE)('a user named %j', async (text) => {
    const context = { user: { id: text, email: text, name: text } };
    await echoQuoted('', ['$__user_email__', '$__user_name__', '$__user_id__', '$__user__.email'], {}, { context });
  });
});

describe('outside the command line', () => {
  it.each(HOSTILE)('%j in an environment variable or config file runs no command', async (text) => {
    const before = `<environment_variables><environment_variable name="MINE">$v</environment_variable></environment_variables>
      <configfiles><configfile name="conf">$v</configfile><configfile name="script">echo '$v' "$v"
</configfile><inputs name="json"/></configfiles>`;
    const command = `printf '%s' "\\$MINE" > '$out' && cat '$conf' '$json' > /dev/null && sh '$script' > /dev/null`;
    const result = await runWrapper({ before, inputs: '<param name="v" type="text"/>', command }, { v: text });
    expect({ left: result.left, exitCode: result.exitCode }).toEqual({ left: [], exitCode: 0 });
    expect(result.outputs.out).toMatch(HARMLESS);
    expect(result.prepared.configFiles[0]?.text).toBe(result.outputs.out);
    expect(JSON.parse(result.prepared.configFiles[2]?.text ?? '')).toEqual({ v: result.outputs.out });
  });

  it('templates cannot access files, system modules or JavaScript objects', async () => {
    for (const command of [
      '#import os\n${os.system("touch canary")}',
      '${open("/etc/hostname").read()}',
      '#import subprocess\n${subprocess.call("touch canary")}',
      "${eval('1')}",
      "${exec('1')}",
      "${__import__('os')}",
      '#include "/etc/hostname"',
      '${$out.constructor}',
      '${$out.__proto__}',
      '${$out.toString()}',
      "${getattr($out, 'constructor')}",
      '${().__class__.__bases__}',
      "${'{0.__class__}'.format(1)}",
      '#extends x',
    ]) {
      await expect(renderTestCommand({ command }), command).rejects.toThrow();
    }
    // Wrappers read environment variables with a default value, and always get that default.
    expect(
      await renderTestCommand({
        command: '#import os\n${os.environ.get("PATH", "none")} ${os.getenv("HOME", "none")}',
      }),
    ).toBe('none none');
  });

  it('paths of outputs, config files and discovery folders cannot escape the working folder', async () => {
    const cases = [
      { command: 'x', before: '<configfiles><configfile filename="../canary">x</configfile></configfiles>' },
      { command: 'x', before: '<configfiles><configfile name="a/b">x</configfile></configfiles>' },
      { command: 'x', outputs: '<data name="out" format="txt" from_work_dir="a/../../canary"/>' },
      { command: 'x', outputs: '<data name="out" format="txt" from_work_dir="/etc/hostname"/>' },
      { command: 'x', outputs: '<data name="../out" format="txt"/>' },
      {
        command: 'x',
        outputs: '<data name="out" format="txt"><discover_datasets pattern="__name__" directory="../.."/></data>',
      },
      {
        command: 'x',
        outputs:
          '<collection name="out" type="list"><discover_datasets pattern="__name__" directory="/etc"/></collection>',
      },
    ];
    for (const one of cases) expect([one, (await getLoadProblems(one)).length]).toEqual([one, 1]);
  });
});

describe('files left by a run', () => {
  const rule = (more: Partial<DatasetDiscoveryRule> = {}): DatasetDiscoveryRule => ({
    ...{
      pattern: '(?P<name>.*)',
      directory: '',
      recurse: true,
      matchRelativePath: false,
      format: 'txt',
    },
    ...{ visible: true, assignPrimary: false, sortBy: 'filename', sortReverse: false, sortNumeric: false },
    ...{ fromProvidedMetadata: false, ...more },
  });

  async function inRun<T>(
    prepare: (folder: string, secret: string) => Promise<void>,
    work: (folder: string) => Promise<T>,
  ) {
    const outer = await temporaryFolder();
    try {
      const folder = join(outer.path, 'run');
      const secret = join(outer.path, 'secret');
      for (const one of [getJobRunFolderPaths(folder).working, getJobRunFolderPaths(folder).outputs])
        await mkdir(one, { recursive: true });
      await writeFile(secret, 'not for you\n');
      await prepare(folder, secret);
      return await work(folder);
    } finally {
      await outer.remove();
    }
  }
  const deps = { datatypes: createDatatypes() };
  const output = (folder: string, more: object) => ({
    name: 'out',
    file: join(getJobRunFolderPaths(folder).outputs, 'dataset_0.dat'),
    extension: 'txt',
    ...more,
  });
  const none = new Map();

  it('discovery does not follow file or folder links out of the job folder', async () => {
    const prepare = async (folder: string, secret: string) => {
      await symlink(secret, join(folder, 'working', 'link'));
      await symlink(join(secret, '..'), join(folder, 'working', 'folder'));
      await symlink('/etc', join(folder, 'working', 'etc'));
      await writeFile(join(folder, 'working', 'own'), 'own\n');
    };
    await inRun(prepare, async (folder) => {
      const found = await discoverDatasets(
        deps,
        folder,
        { outputs: [output(folder, { discover: [rule()] })], collections: [] },
        none,
      );
      expect(found.files.map(({ name }) => name)).toEqual(['own']);
      expect(found.notes.join(' ')).toContain("links to a location outside the job's folder");
    });
  });

  it('a discovery folder that the tool replaced with a link is not entered', async () => {
    const prepare = (folder: string, secret: string) => symlink(join(secret, '..'), join(folder, 'working', 'd'));
    await inRun(prepare, async (folder) => {
      const outputs = [output(folder, { discover: [rule({ directory: 'd' })] })];
      await expect(discoverDatasets(deps, folder, { outputs, collections: [] }, none)).rejects.toThrow(
        "outside the job's folder",
      );
    });
  });

  it('galaxy.json cannot refer to outside files, and is not read from outside the job folder', async () => {
    const metadataJson = (files: string[]) =>
      JSON.stringify({ out: { elements: files.map((filename) => ({ filename, name: 'x', ext: 'txt' })) } });
    const discover = (name: (folder: string, secret: string) => string) =>
      inRun(
        async (folder, secret) => {
          await symlink(secret, join(folder, 'working', 'link'));
          await writeFile(join(folder, 'working', 'galaxy.json'), metadataJson([name(folder, secret)]));
        },
        async (folder) => {
          const provided = await readToolProvidedMetadata(folder, 'galaxy.json', () => undefined);
          const outputs = [output(folder, { discover: [rule({ fromProvidedMetadata: true })] })];
          return discoverDatasets(deps, folder, { outputs, collections: [] }, provided);
        },
      );
    for (const name of [
      () => '../../secret',
      (_: string, secret: string) => secret,
      () => '/etc/hostname',
      () => 'a/../../../secret',
      (folder: string) => `${folder}/working/../../secret`,
    ])
      await expect(discover(name)).rejects.toThrow('outside the working folder');
    expect(await discover(() => 'link')).toMatchObject({ files: [], notes: [expect.any(String)] });
    await inRun(
      async (folder, secret) => symlink(secret, join(folder, 'working', 'galaxy.json')),
      async (folder) => {
        expect((await readToolProvidedMetadata(folder, 'galaxy.json', () => undefined)).size).toBe(0);
        expect((await readToolProvidedMetadata(folder, '../../secret', () => undefined)).size).toBe(0);
      },
    );
  });

  it('extra files and from_work_dir do not follow links out of the job folder', async () => {
    const prepare = async (folder: string, secret: string) => {
      await writeFile(join(folder, 'outputs', 'dataset_0.dat'), 'page\n');
      await mkdir(join(folder, 'outputs', 'dataset_0.dat_files'));
      await symlink(secret, join(folder, 'outputs', 'dataset_0.dat_files', 'stolen'));
    };
    await inRun(prepare, async (folder) => {
      const [result] = await collectJobOutputs(deps, folder, [output(folder, {})]);
      expect(result?.extra ?? []).toEqual([]);
      expect(result?.info).toContain("outside the job's folder");
    });
    await inRun(
      async (folder, secret) => symlink(join(secret, '..'), join(folder, 'working', 'd')),
      async (folder) => {
        const [result] = await collectJobOutputs(deps, folder, [output(folder, { fromWorkDir: 'd/sec*' })]);
        expect(result).toMatchObject({ state: 'error', info: expect.stringContaining("outside the job's folder") });
      },
    );
  });

  it('discovered identifiers are limited in length and never used as paths', async () => {
    const long = 'n'.repeat(200);
    const prepare = async (folder: string) => {
      await writeFile(join(folder, 'working', `..canary$(touch canary)${long}`), '');
    };
    await inRun(prepare, async (folder) => {
      const found = await discoverDatasets(
        deps,
        folder,
        { outputs: [], collections: [{ name: 'c', collectionType: 'list', discover: [rule()] }] },
        none,
      );
      expect(found.files).toHaveLength(1);
      expect(found.files[0]?.file.startsWith(join(getJobRunFolderPaths(folder).outputs, 'found'))).toBe(true);
      expect(found.files[0]?.name.length).toBeLessThanOrEqual(255);
    });
  });
});

describe('templates and wrappers that exhaust resources', () => {
  it.each([
    ['#while True\nx\n#end while'],
    ['#set $a = "x"\n#while True\n#set $a = $a + $a\n#end while'],
    ['#set $l = []\n#while True\n#silent $l.append(1)\n#end while'],
    ['${"x" * 10**10}'],
    ['${[0] * 10**10}'],
    ['${2 ** (10**9)}'],
    ['#for $i in range(10**12)\n$i\n#end for'],
    ['#def f($n)\n#return $f($n)\n#end def\n$f(1)'],
    ['${"%1000000000d" % 1}'],
    ['${"x".zfill(10**10)}'],
    ['#import re\n${re.match("(a+)+$", "a" * 40 + "b")}'],
    ['#import itertools\n${list(itertools.count())}'],
    ['${list(range(10**9))}'],
  ])('%j is stopped with a template error', async (command) => {
    await expect(renderTestCommand({ command })).rejects.toMatchObject({
      code: 'toolbox/template',
      data: { reason: expect.any(String) },
    });
  });

  it('XML with entities, an external reference or megabytes of nesting is rejected with a wrapper error', async () => {
    const bomb = '<!DOCTYPE t [<!ENTITY a "aaaa"><!ENTITY b "&a;&a;">]><tool>&b;</tool>';
    const outside = '<!DOCTYPE t [<!ENTITY x SYSTEM "file:///etc/passwd">]><tool>&x;</tool>';
    const dtd = '<!DOCTYPE tool SYSTEM "http://127.0.0.1:9/x.dtd" [<!ELEMENT tool ANY>]><tool/>';
    for (const text of [
      bomb,
      outside,
      dtd,
      '<tool>&unknown;</tool>',
      '<a>'.repeat(3_400_000),
      `<tool>${'<a>'.repeat(500_000)}${'</a>'.repeat(500_000)}</tool>`,
    ]) {
      expect(() => parseXml(text, 't.xml')).toThrow(expect.objectContaining({ code: 'toolbox/wrapper' }));
    }
  });
});
