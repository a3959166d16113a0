/**
 * Log entries and records that an import of a Galaxy server adds to the ordinary ones. Versions before 0.4.0 ignore
 * them all. See docs/design/decisions/110-importing-galaxy.md.
 */
import { z } from 'zod';
import { deriveEntityId } from '../../wire/ids.js';
import type { DraftLogEntry } from '../entry.js';
import { deriveImportedId, type ImportedIdKind } from '../imported-ids.js';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
} from '../kind.js';
import { SHAREABLE_ITEM_KINDS, type ShareableItemKind } from './shareable.js';

/** The `listedFor` index key of all imported servers. */
export const IMPORTED_SERVERS_INDEX_KEY = 'imported';
/** The parts of that index which name the institutions' logs that any node may need. */
export const IMPORT_INDEX_SECTIONS = [
  [IMPORTED_SERVERS_INDEX_KEY, 'importedServer'],
  [IMPORTED_SERVERS_INDEX_KEY, 'siteDatatypes'],
] as const;
export const HOSTS_PER_IMPORTED_SERVER_MAX = 100;

const serverImported = z.object({
  id: entityId,
  /** The host names under which users reached the server, in lower case. */
  hosts: z.array(z.string().max(255)).max(HOSTS_PER_IMPORTED_SERVER_MAX),
  /** The paths below which it was served, such as `/galaxy`. Absent up to 0.4.0. */
  prefixes: z.array(z.string().max(255)).max(HOSTS_PER_IMPORTED_SERVER_MAX).optional(),
});
type ServerImported = Omit<z.output<typeof serverImported>, 'id'>;

/**
 * An imported server, in its institution's log. Its id is also a role, which every signed-in user of that institution
 * has. Older versions know no such role, so they admit nobody.
 */
export interface ImportedServerRecord extends AccountLogRecordBase, ServerImported {}

export const importedServerKind = defineRecordKind<ImportedServerRecord, ServerImported>()({
  defaults: {},
  isShareable: true,
  listedFor: () => [IMPORTED_SERVERS_INDEX_KEY],
  entries: {
    'server.imported': defineLogEntryType({
      said: "records an imported Galaxy server and its host names in an institution's log",
      schema: serverImported,
      patches: (payload) => [createUpsertPatch('importedServer', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'account.imported': defineLogEntryType({
      said: 'records that an account came from an imported server, and whether it is still read-only',
      schema: z.object({ id: entityId, server: entityId, isReadOnly: z.boolean() }),
      patches: ({ id, server, isReadOnly }) => [
        { kind: 'account', id, keys: { importedFrom: { [server]: isReadOnly ? 'read-only' : 'writable' } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
    'share.limited': defineLogEntryType({
      said: 'publishes an item or shares it by link, but only with the holders of a role; null removes that limit',
      schema: z.object({
        kind: z.enum(SHAREABLE_ITEM_KINDS),
        id: entityId,
        audience: entityId.nullable(),
        published: z.boolean().optional(),
        importable: z.boolean().optional(),
      }),
      patches: (payload) => [createUpsertPatch(payload.kind, payload, { omit: ['kind'] })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

const aliasCreated = z.object({ id: entityId, target: entityId });
type AliasCreated = Omit<z.output<typeof aliasCreated>, 'id'>;

/** Leads from the id that `deriveImportedId` gives for an old id or name to the record that has another id. */
export interface ImportedAliasRecord extends AccountLogRecordBase, AliasCreated {}

export const importedAliasKind = defineRecordKind<ImportedAliasRecord, AliasCreated>()({
  defaults: {},
  isShareable: true,
  entries: {
    'alias.created': defineLogEntryType({
      said: 'makes an id or public name of an imported server, or a link with a former name, lead to a record',
      schema: aliasCreated,
      patches: (payload) => [createUpsertPatch('importedAlias', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

const ALIASES_PER_TABLE_MAX = 1000;
const aliasTableCreated = z.object({ id: entityId, targets: z.record(entityId, entityId) });
type AliasTableCreated = Omit<z.output<typeof aliasTableCreated>, 'id'>;

/** The aliases of the parts of a collection. No index has them, so they cost little, but only their log finds them. */
export interface ImportedAliasTableRecord extends AccountLogRecordBase, AliasTableCreated {}

export const importedAliasTableKind = defineRecordKind<ImportedAliasTableRecord, AliasTableCreated>()({
  defaults: {},
  entries: {
    'alias_table.created': defineLogEntryType({
      said: "makes the ids that an imported server gave a collection's elements and inner collections lead to them",
      schema: aliasTableCreated,
      patches: (payload) => [createUpsertPatch('importedAliasTable', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

/** Builds the aliases for the parts of a collection. Each pair is an id from `deriveImportedId` and its target. */
export function buildImportedAliasTableDrafts(
  collection: string,
  aliases: readonly (readonly [string, string])[],
): DraftLogEntry[] {
  return Array.from({ length: Math.ceil(aliases.length / ALIASES_PER_TABLE_MAX) }, (_, part) => {
    const targets = Object.fromEntries(aliases.slice(part * ALIASES_PER_TABLE_MAX, (part + 1) * ALIASES_PER_TABLE_MAX));
    return { type: 'alias_table.created', payload: { id: deriveEntityId(collection, 'aliases', part), targets } };
  });
}

/** Builds the entry for the institution's log. Write it before the first account, since it keeps older nodes out. */
export function buildImportedServerDraft(
  server: string,
  hosts: readonly string[],
  prefixes: readonly string[] = [],
): DraftLogEntry {
  return {
    type: 'server.imported',
    payload: { id: server, hosts: [...hosts], ...(prefixes.length > 0 && { prefixes: [...prefixes] }) },
  };
}

export function buildImportedAccountDraft(
  account: string,
  server: string,
  { isReadOnly }: { isReadOnly: boolean },
): DraftLogEntry {
  return { type: 'account.imported', payload: { id: account, server, isReadOnly } };
}

/**
 * Builds the alias for an old id whose record has another id than the derived one. It belongs in the target's log.
 * `galaxyId` is the id as the server showed it, without a prefix such as `F`, or the old public name.
 */
export function buildImportedAliasDraft(
  server: string,
  kind: ImportedIdKind,
  galaxyId: string,
  target: string,
): DraftLogEntry {
  return { type: 'alias.created', payload: { id: deriveImportedId(server, kind, galaxyId), target } };
}

/** Builds the entry that sets or removes the limit on an item's audience, together with the flags that it limits. */
export function buildLimitedShareDraft(
  kind: ShareableItemKind,
  id: string,
  share: { audience: string; published?: boolean; importable?: boolean } | { audience: null },
): DraftLogEntry {
  return { type: 'share.limited', payload: { kind, id, ...share } };
}

/**
 * Returns the `access` of an imported library that has no access roles: everybody, or on a server that required a
 * sign-in, the institution's signed-in users.
 */
export function getOpenLibraryAccess(server: string, { requiresSignIn }: { requiresSignIn: boolean }): string[] {
  return requiresSignIn ? [server] : [];
}

/** Returns the names of the account that owns an imported server's libraries. Nobody signs in to it. */
export function getLibraryAccountNames(account: string): { username: string; email: string } {
  const username = `libraries-${account}`;
  return { username, email: `${username}@import.invalid` };
}
