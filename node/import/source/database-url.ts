/** Parses the SQLAlchemy URLs in Galaxy's configuration. They are not WHATWG URLs: a password may contain `#` or `/`. */
import { unescape as unescapePercents } from 'node:querystring';
import { galaxySourceErrors } from './errors.js';

export type GalaxyDatabaseAddress =
  | { system: 'sqlite'; path: string }
  /** `parameters` are libpq's, such as `host`, `dbname` and `sslmode`. */
  | { system: 'postgres'; parameters: Record<string, string> };

const POSTGRES_ADDRESS =
  /^(?:(?<user>[^:/]*)(?::(?<password>[^@]*))?@)?(?<hosts>[^/?@]*)(?:\/(?<dbname>[^?]*))?(?:\?(?<query>.*))?$/;
const HOST_AND_PORT = /^(?:\[([^\]]+)\]|([^:]*))(?::(\d*))?$/;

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
  const { query, hosts = '', ...named } = parts;
  const parameters: Record<string, string> = {};
  for (const [name, value] of Object.entries(named)) if (value) parameters[name] = unescapePercents(value);
  if (!hosts.split(',').every((one) => HOST_AND_PORT.test(one))) throw fail('it is not a URL');
  const search = new URLSearchParams(query);
  Object.assign(parameters, separatePorts(unescapePercents(hosts)));
  for (const [name, value] of search) if (value) parameters[name] = value;
  // SQLAlchemy also takes a list as `host=a:5432&host=b:5433`.
  return { system: 'postgres', parameters: { ...parameters, ...separatePorts(search.getAll('host').join()) } };
}

/** Turns `a:1,b:2` into libpq's two lists. */
function separatePorts(list: string): Record<string, string> {
  const pairs = list.split(',').map((one) => {
    const [, ipv6, name = one, port = ''] = HOST_AND_PORT.exec(one) ?? [];
    return { host: ipv6 ?? name, port };
  });
  const stated = (['host', 'port'] as const).filter((name) => pairs.some((pair) => pair[name] !== ''));
  return Object.fromEntries(stated.map((name) => [name, pairs.map((pair) => pair[name]).join()]));
}
