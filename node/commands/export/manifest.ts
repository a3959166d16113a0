/** The lines of an export's manifest, which docs/operate/export.md describes. They list their fields, so that a new field of a record is left out by default. */
import type { CopyControl } from '../../../protocol/account/copy-control.js';
import type { AccountRecord, AccountView, SharingFields } from '../../../protocol/account/records.js';
import type { MultiLogDataLibraryView } from '../../data/libraries/library-view.js';
import type { ExportedFile, ExportFolder } from './folder.js';
import type { UserExportDeps, UserExportRequest } from './request.js';

export interface ManifestLine extends Partial<ExportedFile> {
  type:
    | 'export'
    | 'role'
    | 'group'
    | 'quota'
    | 'user'
    | 'history'
    | 'workflow'
    | 'library'
    | 'folder'
    | 'restriction'
    | 'omitted'
    | 'problem'
    | 'summary';
  [field: string]: unknown;
}

/** Why an archive lacks an item's content. */
export type ExportGap = { type: 'omitted' | 'problem'; reason: string };

export const UNCONFIRMED_WARNING =
  'It was exported from a copy that may be outdated. Later changes are unknown, including new data, deletions, restrictions and an erasure of the account.';

/** Marks the name of a file from an unconfirmed copy, which thereby never replaces a confirmed one. */
export function markUnconfirmed({ isUnconfirmed }: Pick<ExportContext, 'isUnconfirmed'>, name: string): string {
  return isUnconfirmed ? `unconfirmed ${name}` : name;
}

export interface ExportContext {
  libraries: readonly MultiLogDataLibraryView[];
  deps: UserExportDeps;
  request: UserExportRequest;
  folder: ExportFolder;
  names: ManifestNames;
  /** Whether the account or library is exported from a copy that no node has confirmed as current. */
  isUnconfirmed: boolean;
  signal: AbortSignal;
}

/** Turns the ids of users and roles into the names by which another server knows them. */
export class ManifestNames {
  constructor(
    private readonly accounts: Pick<UserExportDeps['accounts'], 'roles' | 'quotas'>,
    private readonly ownUsers: ReadonlyMap<string, Pick<AccountRecord, 'email'>>,
  ) {}

  /** Returns the address of one of the institution's users, and only the id of anybody else. */
  readonly user = (id: string): string => this.ownUsers.get(id)?.email ?? id;

  roles(view: AccountView, ids: readonly string[] = [], owner = view.account): object[] {
    return ids.map((id) => {
      if (this.ownUsers.has(id)) return { id, users: [this.user(id)] };
      const sharing = view.get('role', id);
      if (sharing) return { id, users: sharing.users.map(this.user) };
      return { id, name: this.accounts.roles.get(id, owner)?.name ?? null };
    });
  }

  control(view: AccountView, control: CopyControl | undefined): object | undefined {
    if (control === undefined) return undefined;
    const { original, owner, access, library, manage } = control;
    return {
      original,
      owner: this.user(owner),
      access: access.flatMap(([id = '', ...users]) =>
        users.length > 0 ? { id, users: users.map(this.user) } : this.roles(view, [id], owner),
      ),
      libraryAccess: this.roles(view, library, owner),
      manage: this.roles(view, manage, owner),
    };
  }

  sharing(view: AccountView, { published, importable, slug, audience, sharedWith }: SharingFields): object {
    return {
      published: published ?? false,
      byLink: importable ?? false,
      slug: slug ?? null,
      audience: audience ? this.roles(view, [audience])[0] : null,
      users: Object.keys(sharedWith).map(this.user),
    };
  }

  *listRights(): Iterable<ManifestLine> {
    const { roles, quotas } = this.accounts;
    const active = { deleted: false };
    for (const { id, name, description, users } of roles.list(active))
      yield { type: 'role', id, name, description, users: users.map(this.user) };
    for (const { id, name, users, roles: given } of roles.listGroups(active))
      yield { type: 'group', id, name, users: users.map(this.user), roles: given };
    for (const { id, name, amount, operation, defaultFor, users, groups } of quotas.list(active))
      yield { type: 'quota', id, name, amount, operation, defaultFor, users: users.map(this.user), groups };
  }
}
