/** Finds and authenticates people in the directory of one authenticator. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LoginNames } from '../vouching/password-rules.js';
import type { VouchedIdentity } from '../vouching/vouched-users.js';
import { LdapConnection, type LdapEntry } from './connection.js';
import type { LdapSettings } from './directory-settings.js';
import { ldapErrors } from './errors.js';
import { fillFilter, fillName, fillTemplate, listNameFields, type TemplateValues, widenFilter } from './templates.js';

export interface LdapPerson {
  identity: VouchedIdentity;
  /** `disabled` is stated by the directory. `outside` may also mean that it has stopped showing the user's groups. */
  standing: 'admitted' | 'disabled' | 'outside';
}

/** Looks a person up by a handle of an earlier sign-in, or by names. */
export type LdapFinder = (who: string | LoginNames) => Promise<LdapPerson | undefined>;

/** Attributes that a directory never gives to another person, most specific first. */
const STABLE_IDS = ['objectGUID', 'ipaUniqueID', 'entryUUID', 'nsUniqueId', 'GUID'];
const STATE_ATTRIBUTES = [
  'memberOf',
  'userAccountControl',
  'accountExpires',
  'nsAccountLock',
  'loginDisabled',
  'pwdAccountLockedTime',
];
const ACCOUNT_DISABLED = 2;
/** OpenLDAP's lock by an administrator. Other values follow wrong passwords, which anybody can send. */
const LOCKED_FOR_EVER = '000001010000Z';
/** Active Directory counts from 1601, in units of 100 ns. */
const EPOCH_OFFSET_MS = 11_644_473_600_000;
const HANDLE_CHARS_MAX = 2048;
const EVERYTHING = '(objectClass=*)';

export class LdapDirectory {
  constructor(
    private readonly deps: { clock: Clock },
    readonly settings: LdapSettings,
  ) {}

  /**
   * Checks a password. `rejected` means that the name is, or may be, in the directory.
   * @throws `ldap/away`, `ldap/ambiguous`, `ldap/closed`
   */
  async authenticate(names: LoginNames, password: string): Promise<LdapPerson | 'unknown' | 'rejected'> {
    const { settings } = this;
    if (settings.isClosed) throw ldapErrors('closed');
    return LdapConnection.use(this.deps, settings, async (connection) => {
      // If the password is checked for one name, the other name must not find another person's entry.
      const [bound] = listNameFields(settings.bind.user);
      const sought = bound === undefined ? names : { email: '', username: '', [bound]: names[bound] };
      let entry = settings.search && (await this.findByNames(connection, sought, true));
      if (settings.search && entry === undefined) return 'unknown';
      const handle = entry && (await this.findHandle(connection, entry));
      const values = toValues(names, entry);
      const [name, secret] = [
        fillName(settings.bind.user, values),
        fillTemplate(settings.bind.password, { ...values, password }),
      ];
      if (name === undefined) return entry ? 'rejected' : 'unknown';
      if (!(await connection.bind(name, secret ?? ''))) return 'rejected';
      const boundAs = await connection.whoAmI();
      if (boundAs === '') return 'rejected';
      entry ??= await this.readOwnEntry(connection, boundAs ?? name);
      return this.describe(entry, names, handle);
    });
  }

  /** Whether an entry has these names. Without a search, any name that could be bound may be there. */
  async isListed(names: LoginNames): Promise<boolean | 'perhaps'> {
    const { search, bind } = this.settings;
    if (search === undefined) return fillName(bind.user, toValues(names)) !== undefined && 'perhaps';
    return (
      (await LdapConnection.use(this.deps, this.settings, (one) => this.findByNames(one, names, true))) !== undefined
    );
  }

  /**
   * Runs `work`, which looks up many people over one connection. It starts again if a second server takes over.
   * @throws `ldap/away`
   */
  lookUp<T>(signal: AbortSignal, work: (find: LdapFinder) => Promise<T>): Promise<T> {
    return LdapConnection.use({ ...this.deps, signal }, this.settings, async (connection) => {
      await this.bindForSearch(connection, {});
      return work(async (who) => {
        if (typeof who === 'string') {
          const entry = await this.findByHandle(connection, who);
          return entry && this.describe(entry, { email: '', username: '' }, who);
        }
        const entry = await this.findByNames(connection, who, false);
        return entry && this.describe(entry, who, await this.findHandle(connection, entry));
      });
    });
  }

  private async bindForSearch(connection: LdapConnection, values: TemplateValues): Promise<void> {
    const { user, password = '' } = this.settings.search ?? {};
    if (user === undefined || (await connection.bind(fillName(user, values) ?? '', fillTemplate(password, {}) ?? '')))
      return;
    throw ldapErrors('away', { reason: "it refuses this node's service account (search-user and search-password)" });
  }

  private async findByNames(
    connection: LdapConnection,
    names: LoginNames,
    mustBind: boolean,
  ): Promise<LdapEntry | undefined> {
    const { search } = this.settings;
    const values = toValues(names);
    const base = search && fillName(search.base, values);
    if (search === undefined || base === undefined) return undefined;
    if (mustBind) await this.bindForSearch(connection, values);
    const filter = fillFilter(search.filter, values);
    const found = await connection.search({ base, scope: 'sub', filter, attributes: this.listAttributes() });
    if (found.length > 1) throw ldapErrors('ambiguous');
    return found[0];
  }

  /** Finds the entry if it still passes the search filter, under whatever name. */
  private async findByHandle(connection: LdapConnection, handle: string): Promise<LdapEntry | undefined> {
    const { base = '', filter = '' } = this.settings.search ?? {};
    const [, attribute = '', value = ''] = /^([^=]*)=(.*)$/s.exec(handle) ?? [];
    const query = { base: fillName(base, {}) ?? '', filter: widenFilter(filter), id: { attribute, value } };
    return (await connection.search({ ...query, scope: 'sub', attributes: this.listAttributes() }))[0];
  }

  /** Returns a handle only if it finds the entry now. Otherwise the next check would take the user for removed. */
  private async findHandle(connection: LdapConnection, entry: LdapEntry): Promise<string | undefined> {
    if (!this.settings.isCheckable) return undefined;
    const byName = ['entryDN', 'distinguishedName'].map((attribute) => `${attribute}=${entry.dn}`);
    for (const handle of [findStableId(entry) ?? [], byName].flat()) {
      if (handle.length <= HANDLE_CHARS_MAX && (await this.findByHandle(connection, handle))?.dn === entry.dn)
        return handle;
    }
    return undefined;
  }

  /** Reads the entry of the bound user. Active Directory names the user as `u:DOMAIN\name`, which has no entry. */
  private async readOwnEntry(connection: LdapConnection, boundAs: string): Promise<LdapEntry> {
    const dn = boundAs.replace(/^dn:/, '');
    const query = { base: dn, scope: 'base', filter: EVERYTHING, attributes: this.listAttributes() } as const;
    const found = boundAs.startsWith('dn:') ? await connection.search(query).catch(ignoreHiddenEntry) : [];
    return found[0] ?? { dn, values: new Map() };
  }

  private listAttributes(): string[] {
    const { attributes, groups } = this.settings;
    return [...new Set([...attributes, ...(groups ? [groups.attribute] : []), ...STABLE_IDS, ...STATE_ATTRIBUTES])];
  }

  private describe(entry: LdapEntry, names: LoginNames, handle: string | undefined): LdapPerson {
    const { source, registration, groups, requiredGroup } = this.settings;
    const values = toValues(names, entry);
    const email = fillTemplate(registration.email, values) ?? '';
    const identity: VouchedIdentity = {
      ...{ source, handle, email, mayCreate: registration.isAutomatic },
      subject: findStableId(entry) ?? entry.dn.toLowerCase(),
      username: fillTemplate(registration.username, values) ?? email.replace(/@.*/, ''),
      groups: groups && { names: entry.values.get(groups.attribute.toLowerCase()) ?? [], become: groups.become },
    };
    if (isDisabled(entry, this.deps.clock.now())) return { identity, standing: 'disabled' };
    const wanted = requiredGroup && fillTemplate(requiredGroup, values);
    const isMember = wanted !== undefined && entry.values.get('memberof')?.some((group) => group.includes(wanted));
    return { identity, standing: requiredGroup === undefined || isMember ? 'admitted' : 'outside' };
  }
}

function toValues({ email, username }: LoginNames, entry?: LdapEntry): TemplateValues {
  const attributes = Array.from(entry?.values ?? [], ([name, [first]]) => [name, first]);
  return { email, username, ...Object.fromEntries(attributes), dn: entry?.dn };
}

function findStableId({ values }: LdapEntry): string | undefined {
  const attribute = STABLE_IDS.find((name) => values.has(name.toLowerCase()));
  return attribute && `${attribute}=${values.get(attribute.toLowerCase())?.[0]}`;
}

function isDisabled({ values }: LdapEntry, now: number): boolean {
  const first = (name: string) => values.get(name)?.[0];
  const expiry = Number(first('accountexpires') ?? 0);
  return (
    (Number(first('useraccountcontrol') ?? 0) & ACCOUNT_DISABLED) !== 0 ||
    (expiry > 0 && expiry / 10_000 - EPOCH_OFFSET_MS < now) ||
    [first('nsaccountlock'), first('logindisabled')].some((flag) => flag?.toLowerCase() === 'true') ||
    first('pwdaccountlockedtime') === LOCKED_FOR_EVER
  );
}

/** A directory may hide users' own entries from them. Any other failure must not change how the user is identified. */
function ignoreHiddenEntry(error: unknown): LdapEntry[] {
  if (error instanceof Error && /NoSuchObject|InsufficientAccess/.test(error.message)) return [];
  throw error;
}
