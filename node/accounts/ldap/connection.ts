/** One connection to a directory, with a deadline on every request. The only importer of ldapts. */
import { isIP } from 'node:net';
import { AndFilter, Client, type Entry, EqualityFilter, FilterParser, ResultCodeError, SASL_MECHANISMS } from 'ldapts';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { getBareHostname } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { LdapSettings } from './directory-settings.js';
import { ldapErrors } from './errors.js';

export interface LdapEntry {
  dn: string;
  /** Values by attribute name in lower case. Binary ids are in hexadecimal. */
  values: ReadonlyMap<string, readonly string[]>;
}

export interface LdapQuery {
  base: string;
  scope: 'base' | 'sub';
  filter: string;
  attributes: string[];
  /** An id that the entry must have too. */
  id?: { attribute: string; value: string } | undefined;
}

/** The ids of Active Directory and eDirectory, which are not text. */
const BINARY_IDS = ['objectGUID', 'GUID'];
const INVALID_CREDENTIALS = 49;
/** The results with which servers reject a bind because of the user: no such object, bad DN, no password, locked. */
const USER_REJECTED = [INVALID_CREDENTIALS, 32, 34, 48, 19];
const WHO_AM_I = '1.3.6.1.4.1.4203.1.11.3';
const REASON_CHARS_MAX = 200;
const RANGED_ATTRIBUTE = /^(.+);range=\d+-(\d+|\*)$/;
const RANGES_MAX = 100;

export class LdapConnection {
  private readonly client: Client;
  private isEncrypting = false;

  private constructor(
    private readonly deps: { clock: Clock; signal?: AbortSignal | undefined },
    private readonly settings: LdapSettings,
    url: string,
  ) {
    const { timeoutMs: timeout } = settings;
    // With `tlsOptions`, the library speaks TLS from the first byte. Its own timeouts release an abandoned socket.
    const tlsOptions = url.startsWith('ldaps:') && { tlsOptions: buildTlsOptions(settings, url) };
    this.client = new Client({ url, timeout: 2 * timeout, connectTimeout: 2 * timeout, ...tlsOptions });
  }

  /**
   * Runs `work` at the first server that can be used.
   * @throws `ldap/away`
   */
  static async use<T>(
    deps: { clock: Clock; signal?: AbortSignal | undefined },
    settings: LdapSettings,
    work: (connection: LdapConnection) => Promise<T>,
  ): Promise<T> {
    let failure: unknown;
    for (const { url, usesStartTls } of settings.servers) {
      const connection = new LdapConnection(deps, settings, url);
      try {
        if (usesStartTls) await connection.startTls(url);
        return await work(connection);
      } catch (error) {
        if (!isDomainError(error, 'ldap/away')) throw error;
        failure = error;
      } finally {
        connection.client.unbind().catch(() => {});
      }
    }
    throw failure;
  }

  /** Returns whether the server accepts the password. */
  async bind(name: string, password: string): Promise<boolean> {
    // Servers treat an empty name or password as an anonymous bind, which succeeds, and some stop reading at a null.
    if (name === '' || password === '' || password.includes('\0')) return false;
    if ((SASL_MECHANISMS as readonly string[]).includes(name)) return false;
    return this.request('signing in', () =>
      this.client.bind(name, password).then(
        () => true,
        (error: unknown) => (isResult(error, USER_REJECTED) ? false : Promise.reject(error)),
      ),
    );
  }

  /** Returns the name under which the server knows the bound user: empty if anonymous, undefined if it cannot say. */
  whoAmI(): Promise<string | undefined> {
    return this.request('signing in', () =>
      this.client.exop(WHO_AM_I).then(
        ({ value }) => value ?? '',
        (error: unknown) => (error instanceof ResultCodeError ? undefined : Promise.reject(error)),
      ),
    );
  }

  /** Returns at most two entries, which is enough to tell that a search is ambiguous. Referrals are not followed. */
  async search(query: LdapQuery): Promise<LdapEntry[]> {
    const readRange = async (base: string, attribute: string) =>
      (await this.searchOnce({ base, scope: 'base', filter: '(objectClass=*)', attributes: [attribute] }))[0];
    return Promise.all((await this.searchOnce(query)).map((entry) => completeRanges(entry, readRange)));
  }

  private searchOnce({ base, scope, filter: text, attributes, id }: LdapQuery): Promise<LdapEntry[]> {
    return this.request('searching', async () => {
      const filters = [FilterParser.parseString(decodeEscapedText(text))];
      if (id !== undefined) {
        const value = BINARY_IDS.includes(id.attribute) ? Buffer.from(id.value, 'hex') : id.value;
        filters.push(new EqualityFilter({ attribute: id.attribute, value }));
      }
      const filter = new AndFilter({ filters });
      const options = { scope, filter, attributes, sizeLimit: 2, explicitBufferAttributes: BINARY_IDS };
      return (await this.client.search(base, options)).searchEntries.map(toEntry);
    });
  }

  private async startTls(url: string): Promise<void> {
    await this.request('starting TLS', () => this.client.startTLS(buildTlsOptions(this.settings, url)));
    this.isEncrypting = true;
  }

  private async request<T>(step: string, send: () => Promise<T>): Promise<T> {
    const { clock, signal } = this.deps;
    const { timeoutMs } = this.settings;
    const late = () => new Error(`it did not answer within ${timeoutMs / 1000} s`);
    try {
      // The library would connect again without TLS.
      if (this.isEncrypting && !this.client.isConnected) throw new Error('it closed the connection');
      return await runWithTimeout(clock, timeoutMs, signal, (limit) => raceWithAbortSignal(send(), limit, late));
    } catch (cause) {
      signal?.throwIfAborted();
      throw ldapErrors('away', { reason: `${step} failed, because ${describeFailure(cause)}` }, { cause });
    }
  }
}

/**
 * Fetches the rest of each attribute that has arrived in part. Active Directory sends more than 1,500 values under names
 * such as `memberOf;range=0-1499`, and ends the name of the last part with an asterisk.
 * @throws `ldap/away`, because an incomplete list would take groups from a user
 */
export async function completeRanges(
  { dn, values: received }: LdapEntry,
  readRange: (dn: string, attribute: string) => Promise<LdapEntry | undefined>,
): Promise<LdapEntry> {
  const values = new Map<string, readonly string[]>();
  const parts = [...received];
  for (const [key, texts] of parts) {
    const [, name = key, last = '*'] = RANGED_ATTRIBUTE.exec(key) ?? [];
    values.set(name, [...(values.get(name) ?? []), ...texts]);
    if (last === '*') continue;
    const rest = await readRange(dn, `${name};range=${Number(last) + 1}-*`);
    const next = [...(rest?.values ?? [])].find(([other]) => other.startsWith(`${name};range=`));
    if (next === undefined || parts.push(next) > received.size + RANGES_MAX)
      throw ldapErrors('away', { reason: 'searching failed, because it sent only a part of a long attribute' });
  }
  return { dn, values };
}

/** Whether a search filter is well-formed. */
export function isValidLdapFilter(filter: string): boolean {
  try {
    return Boolean(FilterParser.parseString(filter));
  } catch {
    return false;
  }
}

function buildTlsOptions({ tls }: LdapSettings, url: string) {
  const host = getBareHostname(new URL(url));
  return { ...tls, host, rejectUnauthorized: true, ...(isIP(host) ? {} : { servername: host }) };
}

/** The library reads each escaped byte as a character, which would break a name that is escaped as UTF-8. */
function decodeEscapedText(filter: string): string {
  return filter.replace(/(\\[89a-f][0-9a-f])+/gi, (run) => Buffer.from(run.replaceAll('\\', ''), 'hex').toString());
}

function isResult(error: unknown, codes: readonly number[]): boolean {
  return error instanceof ResultCodeError && codes.includes(error.code);
}

function toEntry({ dn, ...attributes }: Entry): LdapEntry {
  const values = new Map<string, string[]>();
  for (const [name, given] of Object.entries(attributes)) {
    const texts = [given].flat().map((one) => (typeof one === 'string' ? one : one.toString('hex')));
    // The library adds an empty list for each requested spelling that the server did not use.
    if (texts.length > 0) values.set(name.toLowerCase(), texts);
  }
  return { dn, values };
}

function describeFailure(error: unknown): string {
  const text = getErrorMessage(error)
    .replace(/[<>\s]+/g, ' ')
    .trim()
    .slice(0, REASON_CHARS_MAX)
    .replace(/\.$/, '');
  if (error instanceof ResultCodeError) return `it answered ${error.name.replace(/Error$/, '')} (${text})`;
  if (text.startsWith('it ')) return text;
  return /certificate/i.test(text) ? `its certificate is not trusted (${text})` : `the connection broke down (${text})`;
}
