/**
 * The fixed list of settings that a template can give a source, and their translation into a `FileSource`. Nothing
 * else reaches a driver: no option of rclone, and no path of a key file.
 */
import { isAbsolute, resolve } from 'node:path';
import type { UserSourceRecord } from '../../../../protocol/account/kinds/file-source.js';
import { hasControlCharacters } from '../../../../protocol/runtime/text/text.js';
import type { FileSource, RemoteConnection } from '../file-sources.js';
import { invalidSettingsError } from './errors.js';

export type UserSourceType = UserSourceRecord['type'];
/**
 * `server` settings choose the server, `path` settings a place on it, and `name` settings an account. Only `name` and
 * `secret` settings reach rclone without being shown anywhere.
 */
export type SettingRole = 'server' | 'path' | 'name' | 'secret' | 'flag';

export const SETTING_ROLES: Record<UserSourceType, Readonly<Record<string, SettingRole>>> = {
  posix: { root: 'path', writable: 'flag' },
  s3fs: { endpoint_url: 'server', bucket: 'path', key: 'name', secret: 'secret', anon: 'flag', writable: 'flag' },
  webdav: {
    url: 'server',
    base_url: 'server',
    root: 'path',
    login: 'name',
    password: 'secret',
    token: 'secret',
    writable: 'flag',
  },
  ftp: { host: 'server', port: 'server', root: 'path', user: 'name', passwd: 'secret', tls: 'flag', writable: 'flag' },
  ssh: {
    host: 'server',
    port: 'server',
    path: 'path',
    user: 'name',
    passwd: 'secret',
    pkey: 'secret',
    writable: 'flag',
  },
};

/** A template's settings after rendering. Flags are in `flags` if they are true. */
export interface RenderedSettings {
  texts: Readonly<Record<string, string>>;
  flags: ReadonlySet<string>;
}

type SourceIdentity = Pick<FileSource, 'id' | 'label' | 'doc' | 'uriRoot' | 'hasUserHost' | 'isHidden' | 'owner'>;

const SETTING_CHARS_MAX = 2000;
const AMAZON_HOST = 's3.amazonaws.com';
const HOST_PATTERN = /^(?:\w[\w.-]{0,252}|\[?[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*\]?)$/i;
const PEM_PATTERN = /^(-----BEGIN [A-Z ]*PRIVATE KEY-----)(.*)(-----END [A-Z ]*PRIVATE KEY-----)$/s;

/** @throws `user-sources/invalid` */
export function buildFileSource(
  type: UserSourceType,
  settings: RenderedSettings,
  identity: SourceIdentity,
): FileSource {
  const { texts, flags } = settings;
  for (const [name, text] of Object.entries(texts)) checkSetting(name, SETTING_ROLES[type][name], text);
  const common = { ...identity, pluginType: type, writable: flags.has('writable'), isPersonal: true };
  // In Galaxy a path starts at the server's root, but for rclone at the login folder.
  const remote = (connection: RemoteConnection, path = '') => ({
    ...common,
    connection,
    root: path.replace(/^(?=[^/])/, '/'),
  });
  const account = (user = '', password = '') => ({ ...(user && { user }), ...(password && { password }) });
  switch (type) {
    case 'posix':
      if (!isAbsolute(texts.root ?? '')) throw invalidSettingsError('the folder must be an absolute path');
      return { ...common, folder: resolve(texts.root ?? '') };
    case 's3fs':
      return { ...common, ...toBucket(settings) };
    case 'webdav':
      return remote({
        type: 'webdav',
        url: toServerUrl(texts.base_url || texts.url || '', texts.root),
        ...account(texts.login, texts.password),
        ...(texts.token && { bearerToken: texts.token }),
      });
    case 'ftp':
      return remote(
        { type: 'ftp', ...toAddress(texts, 21), ...account(texts.user, texts.passwd), tls: flags.has('tls') },
        texts.root,
      );
    case 'ssh': {
      // Without a name, rclone would sign in under that of the node's system user.
      if (!texts.user) throw invalidSettingsError('the user name is missing');
      if (!texts.passwd && !texts.pkey) throw invalidSettingsError('a password or a private key is needed');
      const secrets = { ...account('', texts.passwd), ...(texts.pkey && { privateKey: toPrivateKey(texts.pkey) }) };
      return remote({ type: 'sftp', ...toAddress(texts, 22), ...secrets, user: texts.user }, texts.path);
    }
  }
}

function checkSetting(name: string, role: SettingRole | undefined, text: string): void {
  if (name === 'pkey') return;
  if (hasControlCharacters(text)) throw invalidSettingsError(`"${name}" contains a line break or a control character`);
  if (role === 'name' || role === 'secret') return;
  if (text.length > SETTING_CHARS_MAX)
    throw invalidSettingsError(`"${name}" is longer than ${SETTING_CHARS_MAX} characters`);
  // Servers decode a path once or more, and some take a backslash for a slash or end a name at a semicolon.
  if (/(?:^|[/\\]|%(?:25)*(?:2f|5c))(?:\.|%(?:25)*2e){2}\s*(?:$|[/\\;%])/i.test(text))
    throw invalidSettingsError(`"${name}" must not lead to a parent folder with ".."`);
}

function toAddress({ host = '', port = '' }: RenderedSettings['texts'], standardPort: number) {
  if (!HOST_PATTERN.test(host.trim()))
    throw invalidSettingsError('the host must be a name such as files.example.org, without a protocol, port or path');
  const number = port === '' ? standardPort : Number(port);
  if (!Number.isInteger(number) || number < 1 || number > 65_535)
    throw invalidSettingsError('the port must be a number from 1 to 65535');
  return { host: host.trim().replace(/[[\]]/g, ''), port: number };
}

/** Joins a server's address and a path. An address without a protocol means HTTPS. */
function toServerUrl(address: string, path = ''): string {
  const text = address.includes('://') ? address.trim() : `https://${address.trim()}`;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol))
    throw invalidSettingsError("the server's address must be a URL such as https://cloud.example.org");
  if (url.username || url.password || /[?#]/.test(text))
    throw invalidSettingsError('the server\'s address must not contain a user name, a password, "?" or "#"');
  url.pathname = `${url.pathname}/${path}`.replace(/\/+/g, '/');
  return url.href.replace(/\/$/, '');
}

function toBucket({ texts, flags }: RenderedSettings) {
  const path = (texts.bucket ?? '').trim().replace(/^s3:\/\//, '');
  const [name = '', ...folders] = path.split('/').filter((part) => part !== '');
  if (!/^\w[\w.:-]{0,254}$/.test(name)) throw invalidSettingsError("the bucket's name is missing or not valid");
  const { key: id = '', secret = '' } = flags.has('anon') ? {} : texts;
  if ((id === '') !== (secret === '')) throw invalidSettingsError('an access key and its secret are both needed');
  // Amazon finds the region of a bucket only if its name is in the host, which its certificate allows without dots.
  const isInHost = !texts.endpoint_url && /^[a-z0-9-]+$/.test(name);
  const bucket = isInHost ? `https://${name}.${AMAZON_HOST}` : toServerUrl(texts.endpoint_url || AMAZON_HOST, name);
  return {
    bucket,
    ...(isInHost && { hasUserHost: true }),
    prefix: folders.map((folder) => `${folder}/`).join(''),
    region: /^https:\/\/s3[.-]([a-z0-9-]+)\.amazonaws\.com\//.exec(bucket)?.[1] ?? 'us-east-1',
    keyFile: null,
    accessKey: id === '' ? undefined : { id, secret },
  };
}

/** Restores the line breaks of a key, which the single line of Galaxy's form has removed. */
function toPrivateKey(text: string): string {
  const [whole, head, body = '', tail] = PEM_PATTERN.exec(text.trim()) ?? [];
  const digits = body.replace(/\s/g, '');
  if (whole === undefined || !/^[A-Za-z0-9+/=]+$/.test(digits))
    throw invalidSettingsError(
      'the private key must be the text of a key file without a passphrase, from "-----BEGIN"',
    );
  return [head, ...(digits.match(/.{1,64}/g) ?? []), tail, ''].join('\n');
}
