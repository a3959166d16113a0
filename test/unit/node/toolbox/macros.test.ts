import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { getMacroImportRootFolder, ToolXmlFileReadCache } from '../../../../node/toolbox/wrapper/sources.js';
import { expandWrapper } from '../../../../node/toolbox/wrapper/wrapper-file.js';
import {
  childElement,
  childElements,
  elementText,
  isElement,
  type XmlElement,
} from '../../../../node/toolbox/wrapper/wrapper-xml.js';
import { temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeEach(async () => {
  folder = await temporaryFolder();
});
afterEach(() => folder.remove());

async function put(files: Record<string, string>): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(folder.path, name)), { recursive: true });
    await writeFile(join(folder.path, name), text);
  }
}

async function expandFile(name: string, boundary = folder.path) {
  const library = new ToolXmlFileReadCache();
  return expandWrapper(await library.read(join(folder.path, name)), boundary, library);
}

/** Writes a wrapper with the given macros and body, and expands it. */
async function expanded(macros: string, rest: string, files: Record<string, string> = {}) {
  await put({ ...files, 'tool.xml': `<tool id="t">\n<macros>${macros}</macros>\n${rest}\n</tool>` });
  return expandFile('tool.xml');
}

/** Serialises an element as XML with its text nodes trimmed. */
function serialise(given: XmlElement): string {
  const attributes = Object.entries(given.attributes).map(([key, value]) => ` ${key}="${value}"`);
  const inside = given.children.map((child) => (isElement(child) ? serialise(child) : child.text.trim())).join('');
  return `<${given.name}${attributes.join('')}>${inside}</${given.name}>`;
}
const inner = (given: XmlElement) => given.children.map((child) => (isElement(child) ? serialise(child) : '')).join('');
const code = (wanted: string, data: object = {}) =>
  expect.objectContaining({ code: wanted, data: expect.objectContaining(data) });

describe('expand and yield', () => {
  it('<expand> is replaced by the content of an <xml> or <macro> definition', async () => {
    const { root } = await expanded(
      '<xml name="a"><x/></xml><macro name="b"><y/></macro><macro name="c" type="xml"><z/></macro>',
      '<expand macro="a"/><expand macro="b"/><expand macro="c"/>',
    );
    expect(inner(root)).toBe('<x></x><y></y><z></z>');
  });

  it('every unnamed yield receives the children of the expand', async () => {
    const { root } = await expanded(
      '<xml name="a"><x><yield/></x><yield/></xml>',
      '<expand macro="a"><p/><q/></expand><expand macro="a"/>',
    );
    expect(inner(root)).toBe('<x><p></p><q></q></x><p></p><q></q><x></x>');
  });

  it('a named yield receives its token, and an unnamed one the rest', async () => {
    const { root } = await expanded(
      '<xml name="a"><x><yield/></x><yield name="one"/><y><yield/><yield name="two"/></y></xml>',
      '<expand macro="a"><token name="one"><p/></token><q/><token name="two"><r/><s/></token></expand>',
    );
    expect(inner(root)).toBe('<x><q></q></x><p></p><y><q></q><r></r><s></s></y>');
  });

  it("a token may contain a later token's yield, which may contain the unnamed yield", async () => {
    const { root } = await expanded(
      '<xml name="a"><x><yield name="one"/></x></xml>',
      '<expand macro="a"><token name="one"><y><yield name="two"/></y></token><token name="two"><z><yield/></z></token><p/></expand>',
    );
    expect(inner(root)).toBe('<x><y><z><p></p></z></y></x>');
  });

  it('macros can expand other macros and pass on yielded content', async () => {
    const { root } = await expanded(
      '<xml name="outer"><c><expand macro="inner"><yield/></expand></c></xml><xml name="inner"><w><yield/></w><w><yield/></w></xml>',
      '<expand macro="outer"><p/></expand>',
    );
    expect(inner(root)).toBe('<c><w><p></p></w><w><p></p></w></c>');
  });

  it('yielded content may expand macros', async () => {
    const { root } = await expanded(
      '<xml name="a"><x><yield/></x></xml><xml name="b"><expand macro="c"/><y/></xml><xml name="c"><z/></xml>',
      '<expand macro="a"><p/><expand macro="b"/></expand>',
    );
    expect(inner(root)).toBe('<x><p></p><z></z><y></y></x>');
  });

  it('a parameter may name the macro to expand', async () => {
    const { root } = await expanded(
      '<xml name="a" token_which="one"><expand macro="@WHICH@"/></xml><xml name="one"><x/></xml><xml name="two"><y/></xml>',
      '<expand macro="a"/><expand macro="a" which="two"/>',
    );
    expect(inner(root)).toBe('<x></x><y></y>');
  });

  it('an unknown macro is rejected with a suggestion', async () => {
    await expect(expanded('<xml name="inputs"><x/></xml>', '<expand macro="input"/>')).rejects.toThrow(
      /line 3.*there is no macro "input" \(did you mean "inputs"\?\)/,
    );
  });

  it('a recursive macro is rejected with the expansion chain', async () => {
    await expect(
      expanded(
        '<xml name="a"><expand macro="b"/></xml><xml name="b"><x><expand macro="a"/></x></xml>',
        '<expand macro="a"/>',
      ),
    ).rejects.toThrow(code('toolbox/recursion', { chain: 'a → b → a', line: 2 }));
  });

  it('errors in an unused macro are ignored', async () => {
    expect(inner((await expanded('<xml name="a"><expand macro="none"/></xml>', '<x/>')).root)).toBe('<x></x>');
  });
});

describe('macro parameters', () => {
  it('work with and without a default, and with a custom token_quote', async () => {
    const { root } = await expanded(
      '<xml name="a" tokens="one, two" token_three="3"><x v="@ONE@-@TWO@-@THREE@">@ONE@</x></xml>' +
        '<xml name="b" tokens="bar" token_quote="$$"><y v="is $$BAR$$"/></xml>',
      '<expand macro="a" one="1" two="2"/><expand macro="a" one="a" two="b" three="c"/><expand macro="b" bar="me"/>',
    );
    expect(inner(root)).toBe('<x v="1-2-3">1</x><x v="a-b-c">a</x><y v="is me"></y>');
  });

  it('without a default are required', async () => {
    await expect(expanded('<xml name="a" tokens="one"><x/></xml>', '<expand macro="a"/>')).rejects.toThrow(
      /<expand macro="a"> needs one="…"/,
    );
  });

  it('are replaced in yielded content and nested expansions', async () => {
    const { root } = await expanded(
      '<xml name="a" token_foo="default"><expand macro="b" foo="@FOO@"><cow>@FOO@</cow></expand></xml>' +
        '<xml name="b" token_foo="none"><x v="@FOO@"><yield/></x></xml>',
      '<expand macro="a" foo="hello"/><expand macro="a"/>',
    );
    expect(inner(root)).toBe('<x v="hello"><cow>hello</cow></x><x v="default"><cow>default</cow></x>');
  });

  it.each(['constructor', 'toString', 'hasOwnProperty'])(
    'a parameter called %s is not read from Object.prototype',
    async (name) => {
      await expect(expanded(`<xml name="a" tokens="${name}"><x/></xml>`, '<expand macro="a"/>')).rejects.toThrow(
        /needs/,
      );
    },
  );
});

describe('tokens', () => {
  it('are replaced in text, attribute values and names, CDATA and other tokens', async () => {
    const { root } = await expanded(
      '<token name="@A@">x@B@</token><token name="@B@"><![CDATA[<b>]]></token><token name="__KEY">name</token><macro name="@C@" type="token">c</macro><token name="@E@"/>',
      '<help>1 @A@ 2</help><z __KEY="@A@@C@@E@"/>',
    );
    expect(elementText(childElement(root, 'help'))).toBe('1 x<b> 2');
    expect(childElement(root, 'z')?.attributes).toEqual({ name: 'x<b>c' });
  });

  it('that span lines keep their source locations', async () => {
    await put({ 'm.xml': '<macros>\n<token name="@T@"><![CDATA[\n  two\n  three\n]]></token>\n</macros>' });
    const { root } = await expanded('<import>m.xml</import>', '<command>a\n@T@b\nc</command>');
    const { getTextLineLocation } = await import('../../../../node/toolbox/wrapper/wrapper-xml.js');
    const command = childElement(root, 'command') as XmlElement;
    expect(elementText(command)).toBe('a\n\n  two\n  three\nb\nc');
    const locations = [0, 1, 2, 3, 4, 5]
      .map((line) => getTextLineLocation(command, line))
      .map((spot) => `${spot.file.split('/').at(-1)}:${spot.line}`);
    expect(locations).toEqual(['tool.xml:3', 'tool.xml:4', 'm.xml:3', 'm.xml:4', 'm.xml:5', 'tool.xml:5']);
  });

  it.each([
    ['<token name="@A@">a @A@</token>'],
    ['<token name="@A@">a @B@</token><token name="@B@">b @C@</token><token name="@C@">c @A@</token>'],
  ])('that contain themselves are rejected (%#)', async (macros) => {
    await expect(expanded(macros, '<help>@A@</help>')).rejects.toThrow(/the token "@[ABC]@" contains itself/);
  });

  it('defined in the wrapper override imported ones, and later ones override earlier ones', async () => {
    const { root } = await expanded(
      '<token name="@A@">own</token><import>m.xml</import><token name="@C@">1</token><token name="@C@">2</token>',
      '<x a="@A@" b="@B@" c="@C@"/>',
      { 'm.xml': '<macros><token name="@A@">imported</token><token name="@B@">imported</token></macros>' },
    );
    expect(childElement(root, 'x')?.attributes).toEqual({ a: 'own', b: 'imported', c: '2' });
  });

  it('template macros are kept for the templates, with their tokens replaced', async () => {
    const { templates } = await expanded(
      '<token name="@V@">3</token><template name="one">-a @V@</template><macro name="two" type="template">-b</macro>',
      '<x/>',
    );
    expect(Object.fromEntries(templates)).toEqual({ one: '-a 3', two: '-b' });
  });
});

describe('import', () => {
  it("supports nested files and subfolders, searching the wrapper's folder first", async () => {
    const { root, sources } = await expanded(
      '<import>a.xml</import><import>sub/b.xml</import>',
      '<expand macro="a"/><expand macro="b"/><expand macro="c"/><expand macro="d"/>',
      {
        'a.xml': '<macros><xml name="a"><a/></xml></macros>',
        'sub/b.xml': '<macros><import>c.xml</import><import>d.xml</import><xml name="b"><b/></xml></macros>',
        'c.xml': '<macros><xml name="c"><c from="wrapper"/></xml></macros>',
        'sub/c.xml': '<macros><xml name="c"><c from="sub"/></xml></macros>',
        'sub/d.xml': '<macros><xml name="d"><d/></xml></macros>',
      },
    );
    expect(inner(root)).toBe('<a></a><b></b><c from="wrapper"></c><d></d>');
    expect([...sources.imports.values()].map(({ path }) => path.slice(folder.path.length + 1))).toEqual([
      'a.xml',
      'sub/b.xml',
      'c.xml',
      'sub/d.xml',
    ]);
    expect(sources.absent).toEqual([join(folder.path, 'd.xml')]);
  });

  it('rejects a cycle of files', async () => {
    await expect(
      expanded('<import>a.xml</import>', '<x/>', {
        'a.xml': '<macros><import>b.xml</import></macros>',
        'b.xml': '<macros><import>a.xml</import></macros>',
      }),
    ).rejects.toThrow(code('toolbox/import', { reason: 'it imports itself' }));
  });

  it.each([
    ['none.xml', 'there is no such file'],
    ['../outside.xml', 'the path is outside the tool folder'],
    ['sub/../../outside.xml', 'the path is outside the tool folder'],
    ['/etc/passwd', 'the path must be relative to the wrapper'],
    ['', 'the file name is empty'],
    ['tool.xml', 'it imports itself'],
    ['.', 'EISDIR'],
  ])('of "%s" is rejected: %s', async (name, reason) => {
    await expect(expanded(`\n<import>${name}</import>`, '<x/>')).rejects.toThrow(
      code('toolbox/import', { reason, line: 3 }),
    );
  });

  it('follows a link inside the tool folder and rejects one that points outside', async () => {
    const other = await temporaryFolder();
    try {
      await writeFile(join(other.path, 'm.xml'), '<macros/>');
      await put({ 'real.xml': '<macros><xml name="a"><x/></xml></macros>' });
      await symlink(join(other.path, 'm.xml'), join(folder.path, 'out.xml'));
      await symlink(join(folder.path, 'real.xml'), join(folder.path, 'in.xml'));
      await expect(expanded('<import>out.xml</import>', '<x/>')).rejects.toThrow(
        /follows a link outside the tool folder/,
      );
      expect(inner((await expanded('<import>in.xml</import>', '<expand macro="a"/>')).root)).toBe('<x></x>');
    } finally {
      await other.remove();
    }
  });

  it('rejects more files than the limit', async () => {
    const files = Object.fromEntries(Array.from({ length: 51 }, (_, index) => [`m${index}.xml`, '<macros/>']));
    const macros = Object.keys(files)
      .map((name) => `<import>${name}</import>`)
      .join('');
    await expect(expanded(macros, '<x/>', files)).rejects.toThrow(/more than 50 imports/);
  });

  it('ignores elements that are not macro definitions', async () => {
    const { root } = await expanded('<import>m.xml</import>', '<x/>', {
      'm.xml': '<macros>text<note/><xml name="a"><y/></xml></macros>',
    });
    expect(inner(root)).toBe('<x></x>');
  });
});

describe('the import root folder', () => {
  it('is the enclosing repository', async () => {
    await put({ '.git/HEAD': '', 'tools/a/t.xml': '', 'tools/macros.xml': '<macros/>' });
    expect(getMacroImportRootFolder(join(folder.path, 'tools/a'), 'folder')).toBe(folder.path);
    expect(getMacroImportRootFolder(join(folder.path, 'tools/a/t.xml'), 'file')).toBe(folder.path);
  });

  it('without a repository is the given folder, or two levels up for a single wrapper', async () => {
    await put({ 'a/b/c/t.xml': '' });
    expect(getMacroImportRootFolder(join(folder.path, 'a/b/c'), 'folder')).toBe(join(folder.path, 'a/b/c'));
    expect(getMacroImportRootFolder(join(folder.path, 'a/b/c/t.xml'), 'file')).toBe(join(folder.path, 'a'));
    expect(getMacroImportRootFolder('/x/t.xml', 'file')).toBe('/x');
  });
});

describe('macro expansion limits', () => {
  it('stop exponential element growth', async () => {
    const laughs = Array.from({ length: 10 }, (_, index) => {
      const next = index === 9 ? '<x/>' : `<expand macro="m${index + 1}"/>`;
      return `<xml name="m${index}">${next.repeat(10)}</xml>`;
    }).join('');
    await expect(expanded(laughs, '<expand macro="m0"/>')).rejects.toThrow(
      code('toolbox/growth', { what: 'more than 100000 elements' }),
    );
  });

  it('stop multiplying yields', async () => {
    const many = '<yield/>'.repeat(1000);
    await expect(
      expanded(
        `<xml name="a" token_x="1">${many}</xml><xml name="b"><expand macro="a">${'<x v="@X@"/>'.repeat(1000)}</expand></xml>`,
        '<expand macro="b"/>',
      ),
    ).rejects.toThrow(code('toolbox/growth'));
  });

  it('stop exponential token growth', async () => {
    const laughs = Array.from({ length: 12 }, (_, index) => {
      const text = index === 11 ? 'ha' : `@T${index + 1}@`.repeat(10);
      return `<token name="@T${index}@">${text}</token>`;
    }).join('');
    await expect(expanded(laughs, '<help>@T0@</help>')).rejects.toThrow(code('toolbox/growth'));
  });

  it('stop a long token that is used many times', async () => {
    await expect(
      expanded(`<token name="@T@">${'x'.repeat(500_000)}</token>`, '<help>@T@@T@@T@@T@</help>'.repeat(20)),
    ).rejects.toThrow(code('toolbox/growth', { what: expect.stringContaining('characters') }));
  });

  it('stop excessive nesting', async () => {
    const chain = Array.from(
      { length: 300 },
      (_, index) => `<xml name="m${index}"><x><expand macro="m${index + 1}"/></x></xml>`,
    );
    await expect(expanded(`${chain.join('')}<xml name="m300"/>`, '<expand macro="m0"/>')).rejects.toThrow(
      code('toolbox/growth'),
    );
  });

  it('allow a large but reasonable wrapper', async () => {
    const { root } = await expanded(
      '<xml name="a"><x><yield/></x></xml>',
      `<expand macro="a">${'<y/>'.repeat(50)}</expand>`.repeat(100),
    );
    expect(childElements(root)).toHaveLength(100);
  });
});
