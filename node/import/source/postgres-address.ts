/** Finds the servers and the password for a connection as libpq does, which Galaxy and `psql` use. */
import { existsSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';
import { galaxySourceErrors } from './errors.js';

/** The folders in which Linux distributions and PostgreSQL's own builds put the socket, and the system's services. */
const SOCKET_FOLDERS = ['/var/run/postgresql', '/tmp'];
const SERVICE_FOLDERS = ['/etc/postgresql-common', '/etc/sysconfig/pgsql', '/etc', '/usr/local/pgsql/etc'];
const FILE_BYTES_MAX = 2 ** 20;
const ENVIRONMENT_NAMES = {
  host: 'PGHOST',
  hostaddr: 'PGHOSTADDR',
  port: 'PGPORT',
  user: 'PGUSER',
  password: 'PGPASSWORD',
  passfile: 'PGPASSFILE',
  dbname: 'PGDATABASE',
  options: 'PGOPTIONS',
  sslmode: 'PGSSLMODE',
  sslrootcert: 'PGSSLROOTCERT',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  target_session_attrs: 'PGTARGETSESSIONATTRS',
};
const IS_STANDBY = 'pg_is_in_recovery()';
const IS_READ_ONLY = "current_setting('transaction_read_only')::bool";
/** For each `target_session_attrs`, the conditions with which the list of hosts is tried in turn. */
const SESSION_CONDITIONS = new Map([
  ['any', [undefined]],
  ['read-write', [`NOT ${IS_READ_ONLY}`]],
  ['read-only', [IS_READ_ONLY]],
  ['primary', [`NOT ${IS_STANDBY}`]],
  ['standby', [IS_STANDBY]],
  ['prefer-standby', [IS_STANDBY, undefined]],
]);

export type PostgresParameters = Record<string, string | undefined>;

export interface PostgresHost {
  /** The name in the certificate and in the password file. */
  name: string;
  /** A host name, an IP address or the folder of a socket. */
  address: string;
  port: number;
  /** SQL that must be true at this server. */
  condition: string | undefined;
}

export interface PostgresAddress {
  parameters: PostgresParameters & Record<'user' | 'dbname' | 'passfile', string>;
  /** In the order in which to try them. */
  hosts: PostgresHost[];
}

const badAddress = (reason: string) => galaxySourceErrors('bad-database-url', { reason });

/**
 * The URL's parameters override those of its service, which override the environment.
 * @throws `galaxy-source/bad-database-url`
 */
export async function resolvePostgresAddress(
  written: PostgresParameters,
  environment: PostgresParameters,
): Promise<PostgresAddress> {
  const home = environment.HOME || homedir();
  const service = written.service ?? environment.PGSERVICE;
  const inherited = Object.entries(ENVIRONMENT_NAMES).map(([name, key]) => [name, environment[key] || undefined]);
  const stated: PostgresParameters = {
    ...Object.fromEntries(inherited),
    ...(service && (await readService(service, home, environment))),
    ...written,
  };
  const { user = userInfo().username, dbname = user, passfile = join(home, '.pgpass') } = stated;
  return { parameters: { ...stated, user, dbname, passfile }, hosts: listHosts(stated) };
}

async function readService(name: string, home: string, { PGSERVICEFILE, PGSYSCONFDIR }: PostgresParameters) {
  const system = (PGSYSCONFDIR ? [PGSYSCONFDIR] : SERVICE_FOLDERS).map((folder) => join(folder, 'pg_service.conf'));
  const files = [PGSERVICEFILE || join(home, '.pg_service.conf'), ...system];
  for (const file of files.filter((one) => one === PGSERVICEFILE || existsSync(one))) {
    const read = await readLines(file).catch((error: Error) => Promise.reject(badAddress(error.message)));
    const lines = read.map((line) => line.trim());
    const start = lines.findIndex((line) => line.startsWith(`[${name}]`));
    if (start < 0) continue;
    const parameters: PostgresParameters = {};
    for (const [at, line] of lines.entries()) {
      if (at <= start || line === '' || line.startsWith('#')) continue;
      if (line.startsWith('[')) break;
      const [, key, value] = /^(?!service=)([a-z_]+)=(.*)$/.exec(line) ?? [];
      if (key === undefined) throw badAddress(`line ${at + 1} of ${file} is not a parameter in the form NAME=VALUE`);
      parameters[key] ??= value || undefined;
    }
    return parameters;
  }
  throw badAddress(`the service "${name}" is in none of ${files.join(', ')}; name its file in PGSERVICEFILE`);
}

function listHosts({ host, hostaddr, port = '', target_session_attrs: kind = 'any' }: PostgresParameters) {
  const [names, addresses, ports] = [host?.split(','), hostaddr?.split(','), port.split(',')];
  const count = (addresses ?? names)?.length ?? 1;
  if ((names?.length ?? count) !== count || (ports.length > 1 && ports.length !== count))
    throw badAddress('its lists of host, hostaddr and port differ in length');
  if (addresses?.some((one) => one !== '' && !isIP(one))) throw badAddress('hostaddr must be an IP address');
  const conditions = SESSION_CONDITIONS.get(kind);
  if (conditions === undefined)
    throw badAddress(`target_session_attrs must be one of ${[...SESSION_CONDITIONS.keys()].join(', ')}`);
  const hosts = Array.from({ length: count }, (_, at) => {
    const port = Number((ports[at] ?? ports[0]) || 5432);
    if (!Number.isInteger(port) || port < 1 || port > 65_535) throw badAddress('a port must be from 1 to 65535');
    const findSocket = () => SOCKET_FOLDERS.find((folder) => existsSync(`${folder}/.s.PGSQL.${port}`));
    const address = addresses?.[at] || names?.[at] || findSocket() || 'localhost';
    return { name: names?.[at] || address, address, port };
  });
  return conditions.flatMap((condition) => hosts.map((one) => ({ ...one, condition })));
}

/** Call it when the server asks for a password. Throws the reason if there is none. */
export async function findPostgresPassword({ parameters }: PostgresAddress, host: PostgresHost): Promise<string> {
  const { password, passfile, dbname, user } = parameters;
  if (password !== undefined) return password;
  if (!existsSync(passfile)) throw new Error(`it needs a password, and ${passfile} was not found`);
  if ((await stat(passfile)).mode & 0o077)
    throw new Error(`it needs a password, and ${passfile} is ignored until its mode is 0600`);
  const names = SOCKET_FOLDERS.includes(host.name) ? [host.name, 'localhost'] : [host.name];
  const wanted = [names, [String(host.port)], [dbname], [user]];
  const decode = (field = '') => field.replace(/\\(.)/g, '$1');
  for (const line of await readLines(passfile)) {
    const fields = Array.from(`:${line}`.matchAll(/:((?:\\.|[^:])*)/g), ([, field]) => field);
    const isMatch = wanted.every((values, at) => fields[at] === '*' || values.includes(decode(fields[at])));
    if (isMatch && fields[4]) return decode(fields[4]);
  }
  throw new Error(`it needs a password, and ${passfile} has none for ${host.name}:${host.port}:${dbname}:${user}`);
}

async function readLines(file: string): Promise<string[]> {
  const stats = await stat(file);
  if (!stats.isFile() || stats.size > FILE_BYTES_MAX) throw new Error(`${file} is not a file of at most 1 MiB`);
  return (await readFile(file, 'utf8')).split(/\r?\n/);
}
