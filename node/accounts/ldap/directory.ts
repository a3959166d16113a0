/** Finds and authenticates people in the directory of one authenticator. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LoginNames } from '../vouching/password-rules.js';
import type { VouchedIdentity } from '../vouching/vouched-users.js';
import { LdapConnection, type LdapEntry } from './connection.js';
import type { LdapSettings } from './directory-settings.js';
import { ldapErrors } from './errors.js';
import {
  escapeFilterValue,
  fillFilter,
  fillName,
  fillTemplate,
  listNameComparisons,
  listNameFields,
  matchTemplate,
  type TemplateValues,
  widenFilter,
} from './templates.js';

export interface LdapPerson {
  dn: string;
  identity: VouchedIdentity;
  /** `disabled` is stated by the directory. `outside` may also mean that it has stopped showing the user's groups. */
  standing: 'admitted' | 'disabled' | 'outside';
}

type IdentityTest = (identity: VouchedIdentity) => boolean;

/** Looks a person up by a handle of an earlier sign-in, or by names. `isUser` recognises one who has no handle. */
export type LdapFinder = (who: string | LoginNames, isUser?: IdentityTest) => Promise<LdapPerson | undefined>;

/** Attributes that a directory never gives to another person, most specific first. */
const STABLE_IDS = ['objectGUID', 'ipaUniqueID', 'entryUUID', 'nsUniqueId', 'GUID'];
/** When an entry expires in OpenLDAP, FreeIPA and eDirectory. */
const END_TIMES = ['pwdEndTime', 'krbPrincipalExpiration', 'loginExpirationTime'];
const STATE_ATTRIBUTES = [
  ...END_TIMES,
  'shadowExpire',
  'memberOf',
  'userAccountControl',
  'accountExpires',
  'nsAccountLock',
  'loginDisabled',
  'pwdAccountLockedTime',
];
/** The name by which Active Directory reports a bound user, without its `u:`. */
const PRINCIPAL_NAME = 'msDS-PrincipalName';
const DAY_MS = 86_400_000;
const ACCOUNT_DISABLED = 2;
/** OpenLDAP's lock by an administrator. Other values follow wrong passwords, which anybody can send. */
const LOCKED_FOR_EVER = '000001010000Z';
/** Active Directory counts from 1601, in units of 100 ns. */
const EPOCH_OFFSET_MS = 11_644_473_600_000;
const HANDLE_CHARS_MAX = 2048;
const EVERYTHING = '(objectClass=*)';
const NO_NAMES: LoginNames = { email: '', username: '' };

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
      return this.describe(entry, names, handle, boundAs ?? name);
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
      return work(async (who, isUser) => {
        if (typeof who === 'string') {
          // The filter of a closed directory may be a guess, which must revoke nobody.
          const entry = await this.findByHandle(connection, who, this.settings.isClosed ? EVERYTHING : undefined);
          return entry && this.describe(entry, NO_NAMES, who);
        }
        if (isUser) return this.findByAnyName(connection, who, isUser);
        const entry = await this.findByNames(connection, who, false);
        return entry && this.describe(entry, who, await this.findHandle(connection, entry));
      });
    });
  }

  /**
   * Finds the entry with a handle, even if the search filter no longer admits it.
   * @throws `ldap/away`
   */
  async findEntry(handle: string): Promise<LdapPerson | undefined> {
    return LdapConnection.use(this.deps, this.settings, async (connection) => {
      await this.bindForSearch(connection, {});
      const entry = await this.findByHandle(connection, handle, EVERYTHING);
      return entry && this.describe(entry, NO_NAMES, handle);
    });
  }

  /**
   * Finds the people who sign in with this address or name, or whose new account would get it.
   * @throws `ldap/away`
   */
  findNameOwners(field: keyof LoginNames, name: string): Promise<LdapPerson[]> {
    return LdapConnection.use(this.deps, this.settings, async (connection) => {
      await this.bindForSearch(connection, {});
      return (await this.searchName(connection, field, name)).map((entry) => this.describe(entry, NO_NAMES, undefined));
    });
  }

  /** Also finds entries that the search filter does not admit. */
  private async searchName(connection: LdapConnection, field: keyof LoginNames, name: string): Promise<LdapEntry[]> {
    const { base = '', filter = '' } = this.settings.search ?? {};
    const { email, username, ...attributes } = matchTemplate(this.settings.registration[field], name) ?? {};
    const comparisons = Object.entries(attributes).map(([key, value]) => `(${key}=${escapeFilterValue(value)})`);
    const filters = listNameComparisons(filter, { email, username, [field]: name });
    if (comparisons.length > 0) filters.push(`(&${comparisons.join('')})`);
    if (filters.length === 0) return [];
    const query = {
      base: fillName(base, {}) ?? '',
      filter: `(|${filters.join('')})`,
      attributes: this.listAttributes(),
    };
    return connection.search({ ...query, scope: 'sub' });
  }

  /**
   * Tries each of an account's names, because its user may have changed one. Returns a namesake if none is the user.
   * @throws `ldap/ambiguous` if a search that the directory refused might have found the user
   */
  private async findByAnyName(
    connection: LdapConnection,
    names: LoginNames,
    isUser: IdentityTest,
  ): Promise<LdapPerson | undefined> {
    const { email, username } = names;
    const attempts = [
      ['username', username],
      ['username', email.replace(/@.*/, '')],
      ['email', email],
    ] as const;
    let isRefused = false;
    let namesake: LdapPerson | undefined;
    for (const [field, name] of attempts) {
      const entries = await this.searchName(connection, field, name).catch(ignoreMissingIndex);
      isRefused ||= entries === undefined;
      for (const entry of entries ?? []) {
        const filter = widenFilter(this.settings.search?.filter ?? '');
        const [admitted] = await connection.search({
          base: entry.dn,
          scope: 'base',
          filter,
          attributes: ['objectClass'],
        });
        const person: LdapPerson = admitted
          ? this.describe(entry, names, await this.findHandle(connection, entry))
          : { ...this.describe(entry, names, findStableId(entry)), standing: 'outside' };
        if (isUser(person.identity)) return person;
        namesake ??= person;
      }
    }
    if (isRefused) throw ldapErrors('ambiguous');
    return namesake;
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
  private async findByHandle(
    connection: LdapConnection,
    handle: string,
    filter = widenFilter(this.settings.search?.filter ?? ''),
  ): Promise<LdapEntry | undefined> {
    const { base = '' } = this.settings.search ?? {};
    const [, attribute = '', value = ''] = /^([^=]*)=(.*)$/s.exec(handle) ?? [];
    const query = { base: fillName(base, {}) ?? '', filter, id: { attribute, value } };
    return (await connection.search({ ...query, scope: 'sub', attributes: this.listAttributes() }))[0];
  }

  /** Returns a handle only if it finds the entry now. Otherwise the next check would take the user for removed. */
  private async findHandle(connection: LdapConnection, entry: LdapEntry): Promise<string | undefined> {
    if (!this.settings.isCheckable) return undefined;
    const byName = ['entryDN', 'distinguishedName'].map((attribute) => `${attribute}=${entry.dn}`);
    for (const handle of [findStableId(entry) ?? [], byName].flat()) {
      if (handle.length > HANDLE_CHARS_MAX) continue;
      if ((await this.findByHandle(connection, handle).catch(ignoreMissingIndex))?.dn === entry.dn) return handle;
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
    return [
      ...new Set([
        ...attributes,
        ...(groups ? [groups.attribute] : []),
        ...STABLE_IDS,
        ...STATE_ATTRIBUTES,
        PRINCIPAL_NAME,
      ]),
    ];
  }

  private describe(entry: LdapEntry, names: LoginNames, handle: string | undefined, boundAs?: string): LdapPerson {
    const { source, registration, groups, requiredGroup } = this.settings;
    const values = toValues(names, entry);
    const email = fillTemplate(registration.email, values) ?? '';
    const { dn } = entry;
    const principals = entry.values.get(PRINCIPAL_NAME.toLowerCase())?.map((name) => `u:${name}`) ?? [];
    const identity: VouchedIdentity = {
      source,
      handle,
      email,
      mayCreate: registration.isAutomatic,
      boundNames: [dn, boundAs?.replace(/^dn:/, '') ?? dn, ...principals].map((name) => name.toLowerCase()),
      subject: findStableId(entry) ?? entry.dn.toLowerCase(),
      username: fillTemplate(registration.username, values) ?? email.replace(/@.*/, ''),
      groups: groups && { names: entry.values.get(groups.attribute.toLowerCase()) ?? [], become: groups.become },
    };
    if (isDisabled(entry, this.deps.clock.now())) return { dn, identity, standing: 'disabled' };
    const wanted = requiredGroup && fillTemplate(requiredGroup, values);
    const isMember = wanted !== undefined && entry.values.get('memberof')?.some((group) => group.includes(wanted));
    return { dn, identity, standing: requiredGroup === undefined || isMember ? 'admitted' : 'outside' };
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
  const expiryDay = Number(first('shadowexpire') ?? 0);
  return (
    END_TIMES.some((name) => parseGeneralizedTime(first(name.toLowerCase())) <= now) ||
    (expiryDay > 0 && expiryDay * DAY_MS <= now) ||
    (Number(first('useraccountcontrol') ?? 0) & ACCOUNT_DISABLED) !== 0 ||
    (expiry > 0 && expiry / 10_000 - EPOCH_OFFSET_MS < now) ||
    [first('nsaccountlock'), first('logindisabled')].some((flag) => flag?.toLowerCase() === 'true') ||
    first('pwdaccountlockedtime') === LOCKED_FOR_EVER
  );
}

/** Parses a time such as 20200101000000Z (RFC 4517, 3.3.13). Returns NaN for anything else. */
function parseGeneralizedTime(text = ''): number {
  const match = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)?(\d\d)?(?:[.,]\d+)?(?:Z|([+-]\d\d)(\d\d)?)$/.exec(text);
  if (match === null) return Number.NaN;
  const [, year, month, day, hour, minute = '00', second = '00', zoneHours = '+00', zoneMinutes = '00'] = match;
  return Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}${zoneHours}:${zoneMinutes}`);
}

/** A large directory may refuse to search by an attribute that has no index. */
function ignoreMissingIndex(error: unknown): undefined {
  if (!(error instanceof Error && /AdminLimitExceeded|UnwillingToPerform/.test(error.message))) throw error;
}

/** A directory may hide users' own entries from them. Any other failure must not change how the user is identified. */
function ignoreHiddenEntry(error: unknown): LdapEntry[] {
  if (error instanceof Error && /NoSuchObject|InsufficientAccess/.test(error.message)) return [];
  throw error;
}
