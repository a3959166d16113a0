/** The ways of naming a PostgreSQL server that libpq's manual describes, against a real one that wants a password. */
import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { eventually } from '../../../bin/demo/waits.js';
import { openGalaxyDatabase } from '../../../node/import/source/open-database.js';
import { freePort } from '../../bench/transfer/programs.js';
import { type RunningPostgres, skipsPostgres, startPostgres } from '../../support/galaxy-server/postgres.js';

describe.skipIf(skipsPostgres)('the address of a PostgreSQL server', () => {
  let server: RunningPostgres;
  let port: number;
  const PGPASSWORD = 'hush:\\';
  const write = (name: string, ...lines: string[]) => {
    writeFileSync(join(server.host, name), lines.join('\n'), { mode: 0o600 });
    return join(server.host, name);
  };
  /** Returns the database and the address that were reached, or the error's message. */
  const connect = async (rest: string, variables: Record<string, string> = { PGPASSWORD }) => {
    // The default host is a folder without a socket, so an ignored parameter reaches no other server.
    const environment = { HOME: server.host, PGSYSCONFDIR: server.host, PGHOST: server.dataFolder, ...variables };
    try {
      const database = await openGalaxyDatabase(`postgresql://galaxy@${rest}`, { scratch: '', environment });
      const sql = "SELECT current_database() || ' at ' || COALESCE(host(inet_server_addr()), 'the socket') AS place";
      return String((await database.query(sql).finally(() => database.close()))[0]?.place);
    } catch (error) {
      return (error as Error).message;
    }
  };

  beforeAll(async () => {
    port = await freePort();
    server = await startPostgres(port);
    const client = new pg.Client({ host: server.host, port, user: 'galaxy', database: 'postgres', ssl: false });
    await client.connect();
    write('data/pg_hba.conf', 'local all all trust', 'host all all 127.0.0.1/32 md5');
    await client.query(`ALTER USER galaxy PASSWORD '${PGPASSWORD}'; SELECT pg_reload_conf()`);
    await client.end();
    await eventually('a password is needed', 60_000, async () =>
      (await connect(`127.0.0.1:${port}/postgres`, {})).includes('needs a password'),
    );
  });
  afterAll(() => server.stop());

  it('may be a service, which ranks between the URL and the environment', async () => {
    write('pg_service.conf', '[site]', `host=${server.host}`, `port=${port}`, 'dbname=postgres', '[own]', 'port=0');
    write('.pg_service.conf', '[own]', '# TCP', 'host=127.0.0.1', `port=${port}`, 'dbname=postgres', '[bad]', 'hush');
    expect(await connect('/?service=own')).toBe('postgres at 127.0.0.1');
    expect(await connect('/template1', { PGSERVICE: 'site' })).toBe('template1 at the socket');
    expect(await connect('/?service=none')).toContain('the service "none" is in none of');
    expect(await connect('/?service=bad')).toMatch(/^(?!.*hush).*line 7 of/);
  });

  it('may be an IP address in hostaddr, which replaces the host', async () => {
    expect(await connect(`/postgres?hostaddr=127.0.0.1&port=${port}`)).toBe('postgres at 127.0.0.1');
    expect(await connect(`/postgres?hostaddr=localhost&port=${port}`)).toContain('must be an IP address');
  });

  it('may be a list, of which the first suitable server is taken', async () => {
    const list = `/postgres?host=${server.dataFolder},127.0.0.1,${server.host}&port=${port}`;
    expect(await connect(list)).toBe('postgres at 127.0.0.1');
    expect(await connect(`${encodeURIComponent(server.host)}:1,127.0.0.1:${port}/postgres`)).toBe(
      'postgres at 127.0.0.1',
    );
    for (const kind of ['read-write', 'primary', 'prefer-standby'])
      expect(await connect(`${list}&target_session_attrs=${kind}`)).toBe('postgres at 127.0.0.1');
    expect(await connect(`${list}&target_session_attrs=standby`)).toContain('does not match target_session_attrs');
    expect(await connect(list, { PGPASSWORD: 'wrong' })).toContain('password authentication failed');
    expect(await connect(`${list},${port}`)).toContain('differ in length');
  });

  it('gets its password from the first matching line of a private file, without a warning', async () => {
    const warn = vi.spyOn(process, 'emitWarning');
    onTestFinished(() => warn.mockRestore());
    const lines = ['*:*:other:*:wrong', `127.0.0.1:${port}:*:galaxy:hush\\:\\\\`, '*:*:*:*:wrong'];
    const [url, file] = [`127.0.0.1:${port}/postgres`, write('passwords', ...lines)];
    expect(await connect(`${url}?passfile=${file}`, {})).toBe('postgres at 127.0.0.1');
    write('.pgpass', ...lines);
    expect(await connect(url, {})).toBe('postgres at 127.0.0.1');
    chmodSync(file, 0o640);
    expect(await connect(url, { PGPASSFILE: file })).toContain('until its mode is 0600');
    expect(warn).not.toHaveBeenCalled();
  });
});
