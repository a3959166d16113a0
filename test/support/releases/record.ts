/**
 * `node dist/test/support/releases/record.js`: records the interface of this built checkout as a release in
 * test/data/releases.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { packageRoot } from '../../../protocol/runtime/package.js';
import {
  formatReleaseRecord,
  PUBLIC_INTERFACE_READERS,
  type PublicInterfaceListing,
  RELEASE_RECORDS_FOLDER,
} from './interface.js';

const checkout = packageRoot();
const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as { version: string };

mkdirSync(join(RELEASE_RECORDS_FOLDER, version), { recursive: true });
for (const [aspect, describe] of Object.entries(PUBLIC_INTERFACE_READERS)) {
  const listing = await describe(checkout);
  const record = formatReleaseRecord(aspect === 'modules' ? supportedPart(listing) : listing);
  // A release's record is its compatibility contract, so an existing file is never replaced.
  writeFileSync(join(RELEASE_RECORDS_FOLDER, version, `${aspect}.tsv`), record, { flag: 'wx' });
}

/**
 * Restricts a listing to the supported interface: the modules in docs/reference/embedding.md, without private members.
 */
function supportedPart(modules: PublicInterfaceListing): PublicInterfaceListing {
  const manual = readFileSync(join(checkout, 'docs/reference/embedding.md'), 'utf8');
  const supported = Object.entries(modules).filter(([path]) => manual.includes(`\`dist/${path}\``));
  return Object.fromEntries(
    supported.map(([path, names]) => {
      const members = publicMembers(join(checkout, path.replace(/\.js$/, '.ts')));
      return [path, names.filter((name) => !/[.#]/.test(name) || members.includes(name))];
    }),
  );
}

function publicMembers(file: string): string[] {
  if (!existsSync(file)) return [];
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest, true);
  return source.statements.filter(ts.isClassDeclaration).flatMap(({ name, members }) =>
    members.flatMap((member) => {
      const flags = ts.getCombinedModifierFlags(member);
      if (member.name === undefined || flags & ts.ModifierFlags.Private) return [];
      return `${name?.text}${flags & ts.ModifierFlags.Static ? '.' : '#'}${member.name.getText()}`;
    }),
  );
}
