/** Parses the SQLAlchemy URLs in Galaxy's configuration. They are not WHATWG URLs: a password may contain `#` or `/`. */
import { unescape as unescapePercents } from 'node:querystring';
import { galaxySourceErrors } from './errors.js';

export type GalaxyDatabaseAddress =
  | { system: 'sqlite'; path: string }
  /** `parameters` are libpq's, such as `host`, `dbname` and `sslmode`. */
  | { system: 'postgres'; parameters: Record<string, string> };

const POSTGRES_ADDRESS =
  /^(?:(?<user>[^:/]*)(?::(?<password>[^@]*))?@)?(?:\[(?<ipv6>[^/\]]+)\]|(?<host>[^/:?@]*))(?::(?<port>\d*))?(?:\/(?<dbname>[^?]*))?(?:\?(?<query>.*))?$/;

/** @throws `galaxy-source/bad-database-url` */
export function parseGalaxyDatabaseUrl(url: string): GalaxyDatabaseAddress {
  const fail = (reason: string) => galaxySourceErrors('bad-database-url', { reason });
  const [, system, rest = ''] = /^(\w+)(?:\+\w+)?:\/\/(.*)$/.exec(url.trim()) ?? [];
  if (system === undefined) throw fail('it is not a URL');
  if (system === 'sqlite') {
    const path = /^\/(?:file:)?([^?]+)/.exec(rest)?.[1];
    if (path === undefined || path === ':memory:') throw fail('it names no file');
    return { system, path };
  }
  if (system !== 'postgresql' && system !== 'postgres')
    throw fail(`only PostgreSQL and SQLite are read, not ${system}`);
  const parts = POSTGRES_ADDRESS.exec(rest)?.groups;
  if (parts === undefined) throw fail('it is not a URL');
  const { query, ipv6, ...named } = parts;
  const parameters: Record<string, string> = {};
  for (const [name, value] of Object.entries(named)) if (value) parameters[name] = unescapePercents(value);
  if (ipv6) parameters.host = ipv6;
  for (const [name, value] of new URLSearchParams(query)) if (value) parameters[name] = value;
  return { system: 'postgres', parameters };
}
