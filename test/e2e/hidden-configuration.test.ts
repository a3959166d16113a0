/** Puts a mark into every file of a full configuration, and searches for it from a job. */
import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { createGalaxyServerFixture } from '../support/galaxy-server/fixture.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const MARK = 'configuration-mark';
const scratch = scratchFolder();
const at = (name: string) => join(scratch.path, 'etc', name);

/** Jobs need these, so the search must find them. */
const READABLE = ['set-up.sh', 'tables.xml'];

function put(name: string, text = ''): string {
  writeFileSync(at(name), `${text}\n${name.endsWith('.xml') ? `<!-- ${MARK} -->` : `# ${MARK}`}\n`);
  return at(name);
}

/** Writes the configuration and returns its options. The files that only other files name begin with `edition`. */
function writeConfiguration(edition: string): Record<string, unknown> {
  const putNamed = (name: string, text?: string) => put(`${edition}-${name}`, text);
  const rules = 'destinations: {local: {runner: local}}';
  putNamed('macros.xml', '<macros><token name="@HERE@">here</token></macros>');
  const remote = `[lab]\ntype = sftp\nhost = files.example\nkey_file = ${putNamed('rclone.key')}`;
  const template = `- &first {id: cloud, name: Cloud, configuration: {type: webdav, url: "https://files.example/"}}\n- {<<: *first, version: 1}`;
  return {
    'jobs.conf': put(
      'job_conf.xml',
      `<job_conf>
        <macros><import>${edition}-macros.xml</import></macros>
        <plugins><plugin id="local" type="runner" load="galaxy.jobs.runners.local:LocalJobRunner"/></plugins>
        <destinations default="here">
          <destination id="@HERE@" runner="local"><env file="${put('set-up.sh')}"/></destination>
          <destination id="tpv" runner="dynamic_tpv">
            <param id="tpv_config_files">${putNamed('tpv.yml', rules)}</param>
          </destination>
        </destinations>
      </job_conf>`,
    ),
    'jobs.tpv': [put('tpv.yml', rules)],
    'uploads.fileSourceTemplates': put('templates.yml', `- include: ${putNamed('included.yml', template)}`),
    'uploads.fileSourcesConf': put(
      'sources.yml',
      [
        `- {type: rclone, id: lab, remote: lab, config_file: ${putNamed('rclone.conf', remote)}}`,
        `- {type: ssh, id: closed, host: files.example, user: lab, pkey: ${putNamed('ssh.key')}, own-users-only: true}`,
      ].join('\n'),
    ),
    'accounts.authConf': put(
      'auth_conf.xml',
      `<auth>
        <authenticator><type>localdb</type></authenticator>
        <authenticator><type>ldap</type><filter>'{email}'.endswith('@uni.example')</filter><options>
          <server>ldaps://127.0.0.1:1</server>
          <ldap-options>OPT_X_TLS_KEYFILE=${putNamed('ldap.key')}</ldap-options>
          <bind-user>{email}</bind-user><bind-password>{password}</bind-password>
        </options></authenticator>
      </auth>`,
    ),
    'tools.datatypesConf': [put('datatypes_conf.xml', '<datatypes><registration/></datatypes>')],
    'mail.passwordFile': put('mail-password'),
    'tools.dataTables': [put('tables.xml', '<tables/>')],
  };
}

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

itWithPrograms('bwrap')('no job finds a file of the configuration, also after a reload', async () => {
  const [folder, tools] = [join(scratch.path, 'data'), join(scratch.path, 'tools')];
  for (const path of [at(''), tools]) mkdirSync(path);
  writeFileSync(
    join(tools, 'search.xml'),
    `<tool id="search" name="Search" version="1" profile="23.0">
      <command>cd '${at('')}'; grep -ls ${MARK} * || true</command>
      <inputs/><outputs><data name="out" format="txt"/></outputs>
    </tool>`,
  );
  // The files must stay hidden even in a folder that jobs may read.
  const options = {
    ...writeConfiguration('first'),
    'jobs.isolation': 'required',
    'jobs.readable': [at('')],
    'tools.folders': [tools],
  };
  const more = Object.entries(options).flatMap(([name, value]) => [
    '--set',
    `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  ]);
  const node = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(1, 162), more });
  const { visitor, history } = await signUpTestUser(node.url, 'ada');
  const search = async () => {
    const { jobs } = await visitor.runTool(history, 'search', {});
    return eventually('the job ends', async () => {
      const { state, stdout } = await visitor.api<{ state: string; stdout: string }>(
        `/api/jobs/${jobs[0]?.id}?full=true`,
      );
      return ['ok', 'error'].includes(state) && stdout.trim().split('\n');
    });
  };
  expect(await search()).toEqual(READABLE);

  writeConfiguration('second');
  expect(await runProgramToExit('galaxy-node', ['config', 'reload', '--data', folder])).toMatchObject({ code: 0 });
  expect(await search()).toEqual(READABLE);
  // The second version of the template needs YAML's merge key.
  expect(await visitor.api('/api/file_source_templates')).toContainEqual(
    expect.objectContaining({ id: 'cloud', version: 1 }),
  );
});

itWithPrograms('bwrap')("a search of the whole file system finds no imported server and no user's file", async () => {
  const inSite = (name: string) => join(scratch.path, 'site', name);
  const secret = `secret-${randomUUID()}`;
  const galaxy = await createGalaxyServerFixture({ folder: inSite('galaxy'), settings: { id_secret: secret } });
  onTestFinished(() => galaxy.close());
  await galaxy.addDataset(await galaxy.addHistory((await galaxy.addUser('owner')).id), { content: `${secret}\n` });
  for (const name of ['home', 'tools']) mkdirSync(inSite(name));
  for (const name of ['home/notes', 'tools/public']) writeFileSync(inSite(name), secret);
  // The pattern does not match itself, and the system's own files need not be read.
  const search = `find / -path /proc -prune -o -path /sys -prune -o -path /usr -prune -o -type f -exec grep -D skip -ls '[s]${secret.slice(1)}' {} +`;
  writeFileSync(
    inSite('tools/search.xml'),
    `<tool id="search" name="Search" version="1" profile="23.0">
      <command>${search} || true</command><inputs/><outputs><data name="out" format="txt"/></outputs>
    </tool>`,
  );
  const folder = inSite('data');
  const node = await startStandaloneTestNode({
    folder,
    listen: getLoopbackAddress(1, 162),
    more: ['--set', `tools.folders=["${inSite('tools')}"]`],
    environment: { HOME: inSite('home'), PATH: '/usr/bin:/bin' },
  });
  const imported = await runProgramToExit('galaxy-node', [
    'import',
    'galaxy',
    galaxy.file,
    '--yes',
    '--finish',
    '--data',
    folder,
  ]);
  expect(imported).toMatchObject({ code: 0 });
  const { visitor, history } = await signUpTestUser(node.url, 'ada');
  const { jobs } = await visitor.runTool(history, 'search', {});
  const job = await eventually('the job ends', async () => {
    const found = await visitor.api<{ state: string }>(`/api/jobs/${jobs[0]?.id}?full=true`);
    return ['ok', 'error'].includes(found.state) && found;
  });
  expect(job).toMatchObject({ state: 'ok', stdout: `${inSite('tools/public')}\n` });
});
