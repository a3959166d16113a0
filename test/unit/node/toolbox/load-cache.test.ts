import { createHash } from 'node:crypto';
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { listToolLoaderSourceFiles, ToolWrapperLoadCache } from '../../../../node/toolbox/wrapper/load-cache.js';
import { ToolXmlFileReadCache } from '../../../../node/toolbox/wrapper/sources.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { runTool, temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeEach(async () => {
  folder = await temporaryFolder();
  await mkdir(join(folder.path, 'tools'));
});
afterEach(() => folder.remove());

const file = (name: string) => join(folder.path, 'tools', name);
const cache = () => join(folder.path, 'cache', 'tools');
const logged: string[] = [];
const log = { ...silentLogger, info: (_: object, message: string) => void logged.push(message) };
/** Loads the toolbox with its cache, as a node does at startup. */
function start() {
  logged.length = 0;
  const options = { folders: [join(folder.path, 'tools')], bundled: false, cache: cache() };
  return createToolbox({ datatypes: createDatatypes(), log: log as typeof silentLogger }, options);
}
const wrapper = (id: string, macros = '', text = 'hello') =>
  `<tool id="${id}" name="@NAME@" version="1">${macros || '<macros><token name="@NAME@">Own</token></macros>'}
   <command><![CDATA[echo '${text}' > '$out']]></command><outputs><data name="out" format="txt"/></outputs><help>*x*</help></tool>`;
const imported = '<macros><import>m.xml</import></macros>';
const macros = (name: string) => `<macros><token name="@NAME@">${name}</token></macros>`;

/** Edits the cache records and updates the checksum, so that the cache stays valid. */
async function rewrite(
  change: (records: { file: string; verdict: { head?: { name: string } } }[]) => void,
): Promise<void> {
  const [first = '', body = ''] = (await readFile(cache(), 'utf8')).split('\n');
  const records = JSON.parse(body);
  change(records);
  const text = JSON.stringify(records);
  const sha256 = createHash('sha256').update(text).digest('base64url');
  await writeFile(cache(), `${JSON.stringify({ ...JSON.parse(first), sha256 })}\n${text}`);
}

describe('load results are cached across restarts', () => {
  it('a tool is listed from the cache, and loaded from its wrapper on use', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await start();
    await rewrite(([record]) => {
      record!.verdict.head!.name = 'From the cache';
    });
    const toolbox = await start();
    expect(toolbox.tool('a')?.name).toBe('From the cache');
    expect((await runTool(toolbox, 'a', {})).outputs).toEqual({ out: 'hello\n' });
    expect(toolbox.tool('a')?.source).toBe(wrapper('a'));
  });

  it('a warning with a remedy does not invalidate the cache', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await start();
    const notes = [{ file: 'a.xml', line: 1, message: 'odd', mend: 'Change it.' }];
    await rewrite(([record]) => Object.assign(record!.verdict.head!, { name: 'From the cache', notes }));
    expect((await start()).tool('a')?.name).toBe('From the cache');
  });

  it('rejected wrappers and non-wrapper XML files are cached', async () => {
    await writeFile(file('bad.xml'), '<tool id="b" version="1">\n<code file="x.py"/></tool>');
    await writeFile(file('other.xml'), '<tables><table/></tables>');
    const first = (await start()).problems();
    expect(first).toMatchObject([{ line: 2 }]);
    const before = await readFile(cache(), 'utf8');
    expect((await start()).problems()).toEqual(first);
    expect(await readFile(cache(), 'utf8')).toBe(before);
  });

  it('a cached tool equals a freshly parsed one', async () => {
    await writeFile(file('a.xml'), wrapper('a', imported));
    await writeFile(file('m.xml'), macros('Imported'));
    const shown = (toolbox: Awaited<ReturnType<typeof start>>) =>
      toolbox.describe(toolbox.tool('a')!, { ioDetails: true, linkDetails: true });
    const first = shown(await start());
    expect(shown(await start())).toEqual(first);
  });
});

describe('the cache fingerprint', () => {
  it('covers all toolbox code that affects wrapper parsing', async () => {
    // The paths name the compiled modules or their sources, depending on which of them the test imports.
    const files = (await listToolLoaderSourceFiles()).map((path) => path.replace(/^.*\/node\/toolbox\/|\.[jt]s$/g, ''));
    for (const one of ['cheetah/parser', 'parameters/parameter-xml', 'outputs/output-xml', 'wrapper/macros']) {
      expect(files).toContain(one);
    }
    for (const one of ['requirements/requirement-xml', 'user-tool/schema', 'loaded']) expect(files).toContain(one);
  });
});

describe('the cache file', () => {
  it('is not rewritten if nothing changed, even when a wrapper has a missing import', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await writeFile(file('bad.xml'), wrapper('bad', imported));
    await start();
    const { ino } = await stat(cache());
    expect((await start()).problems()[0]?.message).toContain('there is no such file');
    expect((await stat(cache())).ino).toBe(ino);
  });

  it("drops a wrapper's record when its import goes missing", async () => {
    await writeFile(file('a.xml'), wrapper('a', imported));
    await writeFile(file('m.xml'), macros('One'));
    await start();
    await rm(file('m.xml'));
    await start();
    expect((await readFile(cache(), 'utf8')).split('\n')[1]).toBe('[]');
  });
});

describe('cached results are invalidated by', () => {
  it('a changed wrapper', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await start();
    await writeFile(file('a.xml'), wrapper('a').replace('Own', 'New'));
    expect((await start()).tool('a')?.name).toBe('New');
  });

  it('a changed macro file of the same length, for all wrappers that import it', async () => {
    await writeFile(file('m.xml'), macros('One'));
    for (const id of ['a', 'b']) await writeFile(file(`${id}.xml`), wrapper(id, imported));
    expect((await start()).tools().map(({ name }) => name)).toEqual(['One', 'One']);
    await writeFile(file('m.xml'), macros('Two'));
    expect((await start()).tools().map(({ name }) => name)).toEqual(['Two', 'Two']);
  });

  it('a macro file that is added or removed', async () => {
    await writeFile(file('a.xml'), wrapper('a', imported));
    expect((await start()).problems()[0]?.message).toContain('there is no such file');
    await writeFile(file('m.xml'), macros('Come'));
    expect((await start()).tool('a')?.name).toBe('Come');
    await rm(file('m.xml'));
    expect((await start()).tools()).toEqual([]);
  });

  it('a new macro file earlier in the search path', async () => {
    await mkdir(file('sub'));
    await writeFile(file('a.xml'), wrapper('a', '<macros><import>sub/n.xml</import></macros>'));
    await writeFile(file('sub/n.xml'), '<macros><import>m.xml</import></macros>');
    await writeFile(file('sub/m.xml'), macros('Beside the macros'));
    expect((await start()).tool('a')?.name).toBe('Beside the macros');
    await writeFile(file('m.xml'), macros('Beside the wrapper'));
    expect((await start()).tool('a')?.name).toBe('Beside the wrapper');
  });

  it('a removed wrapper', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await writeFile(file('b.xml'), wrapper('b'));
    await start();
    await rm(file('a.xml'));
    expect((await start()).tools().map(({ id }) => id)).toEqual(['b']);
    expect(await readFile(cache(), 'utf8')).not.toContain('a.xml');
  });
});

describe('an unusable cache is discarded and rebuilt', () => {
  it.each([
    ['cut off', (text: string) => text.slice(0, -10)],
    ['a changed byte', (text: string) => text.replace('"Own"', '"Owm"')],
    ['empty', () => ''],
    ['unrelated content', () => 'hello\nworld'],
    ['another format', (text: string) => text.replace('"format":1', '"format":99')],
    ['records of another shape', (text: string) => `${text.split('\n')[0]}\n[{"file":1}]`],
  ])('%s', async (_, corrupt) => {
    await writeFile(file('a.xml'), wrapper('a'));
    await start();
    const good = await readFile(cache(), 'utf8');
    await writeFile(cache(), corrupt(good));
    const toolbox = await start();
    expect(toolbox.problems()).toEqual([]);
    expect(toolbox.tool('a')?.name).toBe('Own');
    expect(logged).toContain('the tool cache is corrupt; rebuilding it');
    expect(await readFile(cache(), 'utf8')).toBe(good);
  });

  it('from another program version', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await start();
    const good = await readFile(cache(), 'utf8');
    await writeFile(cache(), good.replace(/"fingerprint":"[^"]*"/, '"fingerprint":"other"'));
    expect((await start()).tool('a')?.name).toBe('Own');
    expect(logged).toContain('the tool cache is from another version; rebuilding it');
  });

  it('a missing cache starts from its seed, unless the seed is from another version', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await start();
    const library = new ToolXmlFileReadCache();
    const find = async () => {
      const seeded = await ToolWrapperLoadCache.open(log, join(folder.path, 'own'), { writes: false, seed: cache() });
      return seeded.find(await library.read(file('a.xml')), join(folder.path, 'tools'), library);
    };
    expect((await find())?.verdict).toMatchObject({ head: { id: 'a' } });
    await writeFile(cache(), (await readFile(cache(), 'utf8')).replace(/"fingerprint":"[^"]*"/, '"fingerprint":"x"'));
    expect(await find()).toBeUndefined();
  });

  it('tools still load if the cache cannot be written', async () => {
    await writeFile(file('a.xml'), wrapper('a'));
    await writeFile(join(folder.path, 'cache'), 'a file where the folder should be');
    expect((await start()).tool('a')?.name).toBe('Own');
  });
});

describe('a reload', () => {
  it('picks up changes, and previously loaded tools keep working', async () => {
    await writeFile(file('a.xml'), wrapper('a', imported));
    await writeFile(file('m.xml'), macros('One'));
    const toolbox = await start();
    const before = toolbox.tool('a')!;
    await writeFile(file('m.xml'), macros('Two'));
    await toolbox.reload();
    expect(toolbox.tool('a')?.name).toBe('Two');
    expect(before.name).toBe('One');
    await rm(file('a.xml'));
    await rm(file('m.xml'));
    await toolbox.reload();
    expect(toolbox.tools()).toEqual([]);
    expect(before.outputs.map(({ name }) => name)).toEqual(['out']);
  });
});

describe('tool folders', () => {
  it('test-data and non-wrapper XML files are ignored', async () => {
    await mkdir(file('test-data'));
    await writeFile(file('test-data/broken.xml'), '<tool id="x"');
    await writeFile(file('tool_conf.xml'), '<?xml version="1.0"?>\n<!-- c -->\n<toolbox><section/></toolbox>');
    const toolbox = await start();
    expect([toolbox.tools(), toolbox.problems()]).toEqual([[], []]);
  });

  it('an unreadable wrapper is reported without affecting others', async () => {
    await writeFile(file('a.xml'), Buffer.from('<tool id="é" version="1"><command/></tool>', 'latin1'));
    await writeFile(file('b.xml'), wrapper('b'));
    const toolbox = await start();
    expect(toolbox.tools().map(({ id }) => id)).toEqual(['b']);
    expect(toolbox.problems()).toMatchObject([
      { file: file('a.xml'), message: expect.stringContaining('it is not valid utf-8') },
    ]);
  });
});
