/** What the templates of users' own sources accept, and what a user's values can reach through them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { openAsPeer, sealForPeer } from '../../../../../node/accounts/institution/peer-seal.js';
import { buildFileSource } from '../../../../../node/data/file-sources/own/source-settings.js';
import { mergeVariables, type TemplateVariables } from '../../../../../node/data/file-sources/own/template-fields.js';
import { readTemplateFile } from '../../../../../node/data/file-sources/own/template-file.js';
import { compileTemplateText, renderTemplateText } from '../../../../../node/data/file-sources/own/template-text.js';
import { systemRandom } from '../../../../../protocol/runtime/random.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { scratchFolder } from '../../../../support/processes.js';
import { WEBDAV_TEMPLATE, writeTemplates } from '../../../../support/source-templates.js';

const scratch = scratchFolder();
afterAll(() => scratch.remove());

const USER = { id: '00000000000000a1', username: 'ada', email: 'ada@example.org' };
const read = (...templates: object[]) =>
  readTemplateFile(writeTemplates(scratch.path, ...templates), { KEY: 'of the administrator' });
/** A template with the text variable `x`, the secret `s` and the administrator's value `key`. */
const withSettings = (configuration: object) => ({
  id: 'one',
  variables: { x: { type: 'string' } },
  secrets: { s: {} },
  environment: { key: { type: 'variable', variable: 'KEY' } },
  configuration,
});

async function load(written: object) {
  const { templates, problems } = await read(written);
  if (templates[0] === undefined) throw new Error(problems[0]?.message);
  return templates[0];
}

async function build(written: object, given: TemplateVariables, secrets: Record<string, string> = {}) {
  const template = await load(written);
  const variables = mergeVariables(template.definition.variables, given);
  return buildFileSource(template.type, template.render({ variables, secrets, user: USER }), {
    id: 'a',
    label: 'A',
    doc: '',
  });
}

it.each([
  ['{{ "https" if variables.on else "http" }}://{{ variables.host }}:{{ variables.port }}/', 'https://Lab:443/'],
  ["{{ variables['host'] | lower ~ '.org' }}", 'lab.org'],
  ["{{ variables.unset | default('a') }}{{ variables.empty | default('b') }}{{ variables.empty or 'c' }}", 'ac'],
  ["{{ not variables.on }} {{ 'yes' | asbool }}", 'False True'],
  ['{{ variables.host }}\n', 'Lab'],
  ['{{ variables.braces }}', '{{ variables.host }}'],
])('renders %s as Jinja does', (text, expected) => {
  const values = { on: true, host: 'Lab', port: 443, empty: '', braces: '{{ variables.host }}' };
  const scope = new Map(Object.entries(values).map(([name, value]) => [`variables.${name}`, value]));
  expect(renderTemplateText(compileTemplateText(text), (name) => scope.get(name))).toBe(expected);
});

describe('a template file', () => {
  it('follows includes, and names each template and key that has no effect', async () => {
    writeFileSync(join(scratch.path, 'inner.yml'), JSON.stringify([WEBDAV_TEMPLATE, { include: 'inner.yml' }]));
    const { templates, problems } = await read(
      { include: 'inner.yml' },
      { include: 'absent.yml' },
      { ...WEBDAV_TEMPLATE, version: 1, colour: 'red', configuration: { ...WEBDAV_TEMPLATE.configuration, ssh: 'sh' } },
      WEBDAV_TEMPLATE,
      { id: 'box', configuration: { type: 'dropbox' } },
      { ...WEBDAV_TEMPLATE, id: 'vault', environment: { key: { type: 'secret', vault_key: 'a/b' } } },
    );
    expect(templates.map(({ definition }) => definition.version)).toEqual([0, 1]);
    expect(problems.map(({ entity, message }) => `${entity}: ${message}`)).toEqual([
      expect.stringMatching(/^include "inner.yml": .*already included/),
      expect.stringMatching(/^include "absent.yml": .*cannot be read/),
      'template "webdav", version 1: Not supported and ignored: colour, configuration.ssh.',
      expect.stringMatching(/^template "webdav", version 0: .*same id and version/),
      expect.stringMatching(/^template "box", version 0: .*type "dropbox"/),
      expect.stringMatching(/^template "vault", version 0: .*no vault/),
    ]);
  });

  it.each([
    [{ type: 'ftp', host: '{{ variables.x }}', passwd: '{{ environment.key }}' }, /host that users choose/],
    [{ type: 'ftp', host: 'lab', port: '{{ variables.x }}', passwd: 'fixed' }, /host that users choose/],
    [{ type: 'webdav', url: 'https://lab{{ variables.x }}', login: '{{ environment.key }}' }, /host that users choose/],
    [{ type: 'ssh', host: '{{ user.username }}.lab', pkey: "{{ secrets.s or 'fixed' }}" }, /host that users choose/],
    [{ type: 'webdav', url: 'https://lab/{{ secrets.s }}' }, /not kept secret/],
    [{ type: 'posix', root: '{{ variables.x }}' }, /fixed folder/],
    [{ type: 'posix', root: '/data{{ user.username }}' }, /fixed folder/],
    [{ type: 'ftp', host: '{{ x }}' }, /does not define/],
    [{ type: 'ftp', host: '{{ variables.x.upper() }}' }, /more of Jinja/],
    [{ type: 'rclone' }, /only of posix/],
  ])('does not offer %j', (configuration, reason) => expect(load(withSettings(configuration))).rejects.toThrow(reason));

  it.each([
    [{ type: 'webdav', url: 'https://lab/{{ variables.x }}', password: '{{ secrets.s }}' }, false, true],
    [{ type: 'webdav', url: 'https://lab{{ variables.x }}' }, true, true],
    [
      { type: 'webdav', url: 'https://lab', root: '{{ variables.x }}', password: '{{ environment.key }}' },
      false,
      false,
    ],
    [{ type: 's3fs', bucket: '{{ variables.x }}', key: 'a', secret: 'fixed' }, false, false],
    [{ type: 'posix', root: '/data/{{ variables.x }}' }, false, false],
  ])(
    "knows of %j whether the host is the user's, and whether it may leave the node",
    async (settings, isHers, mayLeave) => {
      const { hasUserHost, portable } = await load(withSettings(settings));
      expect([hasUserHost, portable !== undefined]).toEqual([isHers, mayLeave]);
    },
  );
});

describe("a user's values", () => {
  it('become the settings of a connection, and stay text', async () => {
    const values = { url: 'cloud.example.org/', root: '/dav/a b?', login: '{{ secrets.password }}', writable: true };
    expect(await build(WEBDAV_TEMPLATE, values, { password: 'a,b="c"' })).toMatchObject({
      writable: true,
      connection: { url: 'https://cloud.example.org/dav/a%20b%3F', user: values.login, password: 'a,b="c"' },
    });
    const door = withSettings({ type: 'webdav', base_url: '{{ variables.x }}', token: '{{ secrets.s }}' });
    expect(await build(door, { x: 'lab' }, { s: 'macaroon' })).toMatchObject({
      connection: { bearerToken: 'macaroon' },
    });
    const bucket = withSettings({ type: 's3fs', bucket: '{{ variables.x }}', key: 'id', secret: '{{ secrets.s }}' });
    expect(await build(bucket, { x: 's3://runs/2024' }, { s: 'secret' })).toMatchObject({
      bucket: expect.stringMatching(/^https:.*runs/),
      prefix: '2024/',
      keyFile: null,
      accessKey: { id: 'id', secret: 'secret' },
    });
  });

  it.each([
    [{ url: 'file:///etc' }, /must be a URL/],
    [{ url: 'https://ada:secret@lab' }, /must not contain a user name/],
    [{ url: 'https://lab', root: 'a/../../b' }, /parent folder/],
    [{ url: 'https://lab', root: 'a%2F%2e%2E%2fb' }, /parent folder/],
    [{ url: 'https://lab', login: 'ada\nssh = sh' }, /line break/],
    [{ url: 'https://lab', writable: 'yes' }, /true or false/],
    [{ url: 'https://lab', bearer_token_command: 'sh' }, /no variable "bearer_token_command"/],
    [{ url: 'a'.repeat(5000) }, /larger than/],
  ])('are rejected: %#', (values, reason) => expect(build(WEBDAV_TEMPLATE, values)).rejects.toThrow(reason));

  it('can give a private key that has lost its line breaks, but not the path of one', async () => {
    const ssh = withSettings({ type: 'ssh', host: '{{ variables.x }}', user: 'ada', pkey: '{{ secrets.s }}' });
    const lines = ['-----BEGIN OPENSSH PRIVATE KEY-----', 'A'.repeat(64), 'B=', '-----END OPENSSH PRIVATE KEY-----'];
    expect(await build(ssh, { x: 'lab' }, { s: lines.join(' ') })).toMatchObject({
      connection: { port: 22, privateKey: `${lines.join('\n')}\n` },
    });
    await expect(build(ssh, { x: 'lab' }, { s: '/home/galaxy/.ssh/id_rsa' })).rejects.toThrow(/text of a key file/);
    await expect(build(ssh, { x: '-oProxyCommand=sh' }, { s: lines.join('') })).rejects.toThrow(/the host must be/);
  });

  it("pass the template's validators", async () => {
    const validators = [
      { type: 'regex', expression: '[a-z]+$', message: 'Use letters.' },
      { type: 'length', max: 3 },
    ];
    const root = '/data/@= user.username | ensure_path_component =@/@= variables.x =@';
    const configuration = { type: 'posix', root, template_start: '@=', template_end: '=@' };
    const written = { id: 'one', variables: [{ name: 'x', type: 'path_component', validators }], configuration };
    expect(await build(written, { x: 'abc' })).toMatchObject({ folder: '/data/ada/abc' });
    const template = await load(written);
    expect([template.folder, template.fixedFolder(USER)]).toEqual(['/data', '/data/ada']);
    await expect(build(written, { x: 'a1' })).rejects.toThrow('Use letters');
    await expect(build(written, { x: 'abcd' })).rejects.toThrow('length');
    await expect(build(written, { x: 'a/b' })).rejects.toThrow('single name');
    await expect(build(written, {})).rejects.toThrow('required');
  });
});

it('a key that is sealed for a PeerId opens only with the key of that node', async () => {
  const deps = { random: systemRandom };
  for (let seed = 1; seed <= 8; seed++) {
    const [own, other] = [await NodeKey.fromSeed(Buffer.alloc(32, seed)), await NodeKey.fromSeed(Buffer.alloc(32))];
    const sealed = sealForPeer(deps, own.peerId, 'the key');
    expect([openAsPeer(deps, own, sealed), openAsPeer(deps, other, sealed)]).toEqual(['the key', undefined]);
    expect(openAsPeer(deps, own, sealed.slice(1))).toBeUndefined();
  }
});
