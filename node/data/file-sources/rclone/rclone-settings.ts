/** Translates a remote file source into the settings of an rclone remote. */
import { createCipheriv, randomBytes } from 'node:crypto';
import type { RemoteConnection, RemoteFileSource } from '../file-sources.js';

export const REMOTE_NAME = 'source';
/** rclone accepts passwords only when they are encrypted with this published key. It hides nothing. */
const OBSCURING_KEY = Buffer.from('9c935b48730a554d6bfd7c63c886a92bd390198eb8128afbf4de162b8b95f638', 'hex');
/** rclone's default would also replace tabs. It still replaces a final space, which many FTP servers would trim. */
const FTP_ENCODING = 'Slash,Del,CrLf,RightSpace,Dot';
const SESSION_FILE_BYTES_MAX = 8 * 2 ** 20;
/** Without these, rclone runs `echo`, `md5sum` and `df` on an SFTP server. */
export const NO_SHELL_VARIABLES = { RCLONE_SFTP_SHELL_TYPE: 'none', RCLONE_SFTP_DISABLE_HASHCHECK: 'true' };

export type RemoteSettings = Readonly<Record<string, string | undefined>>;

/** Returns rclone's name for a path. Because of the fixed prefix, no path is taken for a flag or a connection string. */
export function formatRemotePath({ root }: RemoteFileSource, path: string): string {
  const separator = root === '' || path === '' || root.endsWith('/') ? '' : '/';
  return `${REMOTE_NAME}:${root}${separator}${path}`;
}

/** Whether each connection begins with a login. Web servers instead get the credentials with each request. */
export function hasLogins({ connection }: RemoteFileSource): boolean {
  return ['sftp', 'ftp', 'smb'].includes(
    connection.type === 'rclone' ? (connection.options.type ?? '') : connection.type,
  );
}

/**
 * Whether a session transfers a file of this size. It can tell a web server the size of an upload only by holding it in
 * memory, so a large file gets a process of its own there.
 */
export function fitsSession(source: RemoteFileSource, size: number | undefined): boolean {
  return hasLogins(source) || (size !== undefined && size <= SESSION_FILE_BYTES_MAX);
}

/** On a user's own server, a link leads only to what the user's credentials open anyway. */
export function hidesLinks({ connection, hasUserHost, root }: RemoteFileSource): boolean {
  return connection.type === 'sftp' && !hasUserHost && root !== '/';
}

export function buildRemoteSettings(connection: RemoteConnection): RemoteSettings {
  switch (connection.type) {
    case 'webdav': {
      const { url, vendor = 'other', user, password, bearerToken } = connection;
      // nextcloud-upload.ts sends the chunks.
      const chunking = { nextcloud_chunk_size: '0' };
      return { type: 'webdav', url, vendor, user, pass: obscure(password), bearer_token: bearerToken, ...chunking };
    }
    case 'sftp': {
      const { user, password, privateKey } = connection;
      const isPassphrase = privateKey !== undefined && isEncryptedKey(privateKey);
      return {
        ...{ type: 'sftp', ...getAddressSettings(connection), user, set_modtime: 'false' },
        [isPassphrase ? 'key_file_pass' : 'pass']: obscure(password),
        key_pem: privateKey && `${privateKey.trim().replace(/\r?\n/g, '\\n')}\\n`,
      };
    }
    case 'ftp': {
      const { user, password, tls = false } = connection;
      const login = { user: user || 'anonymous', pass: obscure(password || (user ? '' : 'anonymous@'), true) };
      return {
        type: 'ftp',
        ...getAddressSettings(connection),
        ...login,
        explicit_tls: String(tls),
        encoding: FTP_ENCODING,
      };
    }
    case 'rclone':
      return connection.options;
  }
}

/** The environment is the only way to pass secrets that involves neither arguments nor a file. */
export function toRemoteVariables(settings: RemoteSettings): Record<string, string> {
  const toName = (key: string) => `RCLONE_CONFIG_${REMOTE_NAME}_${key.replaceAll('-', '_')}`.toUpperCase();
  return Object.fromEntries(Object.entries(settings).flatMap(([key, value]) => (value ? [[toName(key), value]] : [])));
}

/** Returns every form in which rclone or a server could quote one of the secrets. */
export function listSecretTexts(connection: RemoteConnection, settings: RemoteSettings): string[] {
  const configured = Object.entries(settings).flatMap(([key, value = '']) =>
    /pass|secret|token|key$|key_pem|credentials|sas_url|proxy|headers/.test(key)
      ? [value, ...(value.match(/[\w+/.~-]{20,}/g) ?? [])]
      : [],
  );
  const { user = '', password = '' } = connection.type === 'rclone' ? {} : connection;
  const forms = [password, encodeURIComponent(Buffer.from(password).toString()), JSON.stringify(password).slice(1, -1)];
  const basic = password && Buffer.from(`${user}:${password}`).toString('base64');
  return [...configured, ...forms, basic].filter(Boolean).sort((a, b) => b.length - a.length);
}

/** rclone joins the host and the port with a colon. */
function getAddressSettings({ host, port }: { host: string; port: number }): RemoteSettings {
  return { host: host.includes(':') && !host.startsWith('[') ? `[${host}]` : host, port: String(port) };
}

function obscure(password = '', isRequired = false): string | undefined {
  if (password === '' && !isRequired) return undefined;
  const start = randomBytes(16);
  const cipher = createCipheriv('aes-256-ctr', OBSCURING_KEY, start);
  return Buffer.concat([start, cipher.update(password), cipher.final()]).toString('base64url');
}

/** OpenSSH's format names its key derivation near the start. */
function isEncryptedKey(pem: string): boolean {
  const start = Buffer.from(pem.replace(/-----[^-]*-----|\\n|\s/g, '').slice(0, 100), 'base64');
  return pem.includes('ENCRYPTED') || start.includes('bcrypt');
}
