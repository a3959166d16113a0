import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { buildCommandTree, type CliCommandInfo } from '../../../bin/cli/help/command-tree.js';
import { createCoordinatorProgram } from '../../../bin/coordinator-commands/program.js';
import { createNodeProgram } from '../../../bin/node-commands/program.js';
import { listProjectFiles, ROOT, readProjectFile } from '../../fixtures/docs/markdown.js';
import { listDeclaredErrors } from './catalogue.js';

const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...listProjectFiles('docs', '.md'),
  ...listProjectFiles('test/data', '.md'),
];

/** Returns a document's text without code blocks and spans, in which brackets are not links. */
function prose(file: string): string {
  return readProjectFile(file)
    .replace(/^( *)(```|~~~)[\s\S]*?^\1\2/gm, '')
    .replace(/`[^`\n]*`/g, 'x');
}

/** Returns the anchors that GitHub and similar sites generate for a document's headings. */
function anchors(file: string): Set<string> {
  const text = readProjectFile(file).replace(/^( *)(```|~~~)[\s\S]*?^\1\2/gm, '');
  return new Set(
    [...text.matchAll(/^#{1,6} +(.+)$/gm)].map((match) =>
      (match[1] as string)
        .toLowerCase()
        .replace(/[^\p{L}\p{N}\s_-]/gu, '')
        .trim()
        .replace(/\s/g, '-'),
    ),
  );
}

interface Link {
  file: string;
  target: string;
}

const links: Link[] = documents.flatMap((file) =>
  [
    ...prose(file).matchAll(/\]\(([^)\s]+)(?: "[^"]*")?\)/g),
    ...readProjectFile(file).matchAll(/<img[^>]+src="([^"]+)"/g),
  ].map((match) => ({
    file,
    target: match[1] as string,
  })),
);

describe('references in the documentation', () => {
  it('there are documents and links to check', () => {
    expect(documents.length).toBeGreaterThan(15);
    expect(links.length).toBeGreaterThan(50);
  });

  it('every relative link points to an existing file and heading', () => {
    const broken = links
      .filter(({ target }) => !/^[a-z]+:/.test(target))
      .filter(({ file, target }) => {
        const [path, anchor] = target.split('#') as [string, string?];
        const wanted = path === '' ? file : join(dirname(file), path);
        if (!existsSync(join(ROOT, wanted))) return true;
        return anchor !== undefined && wanted.endsWith('.md') && !anchors(wanted).has(anchor);
      })
      .map(({ file, target }) => `${file} → ${target}`);
    expect(broken).toEqual([]);
  });

  it('every page is listed in an index', () => {
    const indexed = links
      .filter(({ file }) => /^docs\/.*README\.md$/.test(file))
      .map(({ file, target }) => join(dirname(file), target.replace(/#.*/, '')));
    expect(listProjectFiles('docs', '.md').filter((page) => !indexed.includes(page))).toEqual(['docs/README.md']);
  });

  it('every page and heading that a message or comment names exists', () => {
    const sources = ['bin', 'coordinator', 'node', 'protocol'].flatMap((folder) => listProjectFiles(folder, '.ts'));
    const broken = [...sources, ...listProjectFiles('docs', '.yml'), ...listProjectFiles('docs', '.conf')].flatMap(
      (file) =>
        [...readProjectFile(file).matchAll(/\b(docs\/[\w./-]+\.md)(?:#([\w-]+))?/g)]
          .filter(([, page = '', anchor]) => !documents.includes(page) || (anchor && !anchors(page).has(anchor)))
          .map(([target]) => `${file} → ${target}`),
    );
    expect(broken).toEqual([]);
  });

  it('every source file named in backticks exists', () => {
    const named = documents.flatMap((file) =>
      [
        ...readProjectFile(file).matchAll(
          /`((?:protocol|node|coordinator|bin|test|docs)\/[\w./-]+\.(?:ts|proto|md|mjs|json|js|css|html))`/g,
        ),
      ].map((match) => ({ file, path: match[1] as string })),
    );
    expect(named.length).toBeGreaterThan(20);
    expect(
      named.filter(({ path }) => !existsSync(join(ROOT, path))).map(({ file, path }) => `${file} → ${path}`),
    ).toEqual([]);
  });
});

describe('commands mentioned in the documentation', () => {
  const programs = [createNodeProgram(), createCoordinatorProgram()].map((program) => buildCommandTree(program, {}));

  /** Returns the words after each use of the program's name as a command, at the start of a line or in backticks. */
  function named(text: string, program: string): string[][] {
    const found = text.matchAll(
      new RegExp(`(?:\`|^\\s*(?:\\$ |ExecStart=\\S*/|ExecStop=\\S*/)?)${program} ([a-z][\\w -]*)`, 'gm'),
    );
    return [...found].map((match) => (match[1] as string).trim().split(/ +/));
  }

  it.each(programs.map(({ path, commands }) => [path.join(' '), commands] as const))(
    'every command of %s is one that its help lists',
    (program, top) => {
      expect(top.length).toBeGreaterThan(3);
      // The word after a command with arguments of its own, such as `backup TARGET`, need not be a subcommand.
      const isGroup = (command: CliCommandInfo) => command.commands.length > 0 && command.arguments.length === 0;
      const below = new Map(
        top.map((command) => [
          command.path[1],
          isGroup(command)
            ? new Set([...command.commands.map(({ path }) => path[2]), ...command.flags.flatMap(({ names }) => names)])
            : undefined,
        ]),
      );
      const texts = [
        ...documents.map((file) => [file, readProjectFile(file)] as const),
        ...listDeclaredErrors().map(({ code, say, mend }) => [code, `${say} ${mend}`] as const),
      ];
      const unknown = texts.flatMap(([where, text]) =>
        named(text, program)
          .filter(([first, second]) => {
            if (!below.has(first as string)) return true;
            const subcommands = below.get(first as string);
            return subcommands !== undefined && second !== undefined && !subcommands.has(second);
          })
          .map((words) => `${where}: ${program} ${words.slice(0, 2).join(' ')}`),
      );
      expect([...new Set(unknown)]).toEqual([]);
    },
  );

  it('every npm script that is named is in package.json', () => {
    const { scripts } = JSON.parse(readProjectFile('package.json')) as { scripts: Record<string, string> };
    const wanted = documents.flatMap((file) =>
      [...readProjectFile(file).matchAll(/npm (?:run ([\w:-]+)|(start|test)\b)/g)].map(
        (match) => match[1] ?? (match[2] as string),
      ),
    );
    expect(wanted).toContain('start');
    expect(wanted.filter((name) => scripts[name] === undefined)).toEqual([]);
  });
});

describe('forbidden content in the documentation', () => {
  // `/root/login` is exempt because it is a Galaxy URL path, not a file path.
  it('there are no machine-specific paths, registry hosts or internal host names', () => {
    const wrong = documents.flatMap((file) =>
      [
        ...readProjectFile(file).matchAll(
          /(?<![\w/.])\/(?:home|root(?!\/login`)|work|Users|tmp)\/\S*|\bregistry\.[\w-]+\.\w+|\b[\w.-]+\.(?:internal|local|lan)\b/g,
        ),
      ].map((match) => `${file}: ${match[0]}`),
    );
    expect(wrong).toEqual([]);
  });

  it('the guides leave caveats about earlier releases to the upgrade notes', () => {
    // The changelog's first section is the current version.
    const [, ...earlier] = [...readProjectFile('CHANGELOG.md').matchAll(/^## (\d+\.\d+\.\d+)/gm)].map(
      (match) => match[1],
    );
    expect(earlier).toContain('0.1.0');
    // The table of integrations names the release with which each was checked.
    const exempt = ['docs/operate/integrations.md'];
    const wrong = documents
      .filter((file) => /^docs\/(start|users|operate|tools)\//.test(file) && !exempt.includes(file))
      .flatMap((file) =>
        // The pages of upgrade notes are named after their releases.
        [
          ...prose(file)
            .replace(/\]\([./]+upgrade\/[\d.]+md/g, '')
            .matchAll(/\d+(?:\.\d+)+/g),
        ]
          .filter(([version]) => earlier.includes(version))
          .map(([version]) => `${file}: ${version}`),
      );
    expect(wrong).toEqual([]);
  });

  it('examples use only loopback and documentation IP addresses', () => {
    const wrong = documents.flatMap((file) =>
      [...readProjectFile(file).matchAll(/\b(\d{1,3}(?:\.\d{1,3}){3})\b/g)]
        .map((match) => match[1] as string)
        .filter((address) => !/^(127\.|0\.0\.0\.0$|192\.0\.2\.|198\.51\.100\.|203\.0\.113\.)/.test(address))
        .map((address) => `${file}: ${address}`),
    );
    expect(wrong).toEqual([]);
  });
});
