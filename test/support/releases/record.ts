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
  readDocumentedExports,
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

/** Restricts a listing to the exports in the table of docs/reference/embedding.md, with their classes' public members. */
function supportedPart(modules: PublicInterfaceListing): PublicInterfaceListing {
  const rows = readDocumentedExports().flatMap(({ paths, names }) =>
    paths.map((path) => {
      const members = publicMembers(join(checkout, path.replace(/\.js$/, '.ts')));
      const ownMembers = members.filter((member) => names.includes(member.replace(/[.#].*/, '')));
      return [path, modules[path]?.filter((name) => names.includes(name) || ownMembers.includes(name)) ?? []];
    }),
  );
  return Object.fromEntries(rows);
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
