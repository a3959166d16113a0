/** The types of file_sources_conf.yml that a node serves: their keys, and their translation into a `FileSource`. Pure. */
import type { FileSource, RemoteFileSource } from '../file-sources.js';
import { buildFileSource, type UserSourceType } from '../own/source-settings.js';
import { ConfEntryError } from './conf-text.js';

/** An entry's values after rendering. Nested keys are joined with dots, and empty values are left out. */
export type ConfValues = Readonly<Record<string, string>>;
type Identity = Pick<FileSource, 'id' | 'label' | 'doc'>;

export interface ConfSourceType {
  /** The keys that have an effect. One that ends in a dot stands for all keys below it. */
  keys: readonly string[];
  /** Other spellings of those keys. */
  aliases?: ConfValues;
  /** Keys that have no effect, unless they ask for what a node does anyway. */
  fixedFlags?: Readonly<Record<string, boolean>>;
  /** The type as which users can add such a source themselves. */
  userType?: UserSourceType;
  /** The root URI and the defaults of Galaxy's stock sources. */
  stock?: { uriRoot: string; defaults: ConfValues };
  /** @throws `ConfEntryError`, `user-sources/invalid` */
  build(values: ConfValues, identity: Identity): FileSource;
}

export const isConfTrue = (text: string | undefined) => /^(?:true|yes|on|1)$/i.test(text ?? '');

function buildAs(type: UserSourceType, texts: ConfValues, identity: Identity): FileSource {
  const flags = new Set(['anon', 'tls'].filter((key) => isConfTrue(texts[key])));
  return buildFileSource(type, { texts, flags }, identity);
}

function requireKey(values: ConfValues, key: string, advice = ''): string {
  const value = values[key];
  if (value !== undefined) return value;
  throw advice ? new ConfEntryError(advice, 'note') : new ConfEntryError(`"${key}" is missing.`);
}

/** Galaxy starts a remote path at the server's root, where rclone would start at the home folder. */
const fromServerRoot = (...paths: (string | undefined)[]) => `/${paths.join('/')}`.replace(/\/+/g, '/');

const posix: ConfSourceType = {
  keys: ['root', 'prefer_links'],
  fixedFlags: { enforce_symlink_security: true, allow_subdir_creation: true, delete_on_realize: false },
  userType: 'posix',
  build: (values, identity) => ({
    ...identity,
    folder: requireKey(values, 'root', 'It has no "root". Add the folder that it should offer.'),
    linked: isConfTrue(values.prefer_links),
  }),
};

const stock = (uriRoot: string, defaults: ConfValues): ConfSourceType => ({ ...posix, stock: { uriRoot, defaults } });

const s3fs: ConfSourceType = {
  keys: ['bucket', 'endpoint_url', 'key', 'secret', 'anon', 'region_name'],
  aliases: {
    'client_kwargs.endpoint_url': 'endpoint_url',
    'client_kwargs.region_name': 'region_name',
    region: 'region_name',
  },
  userType: 's3fs',
  build(values, identity) {
    requireKey(values, 'bucket', 'It has no "bucket". Add one source for each bucket of the server.');
    const { region_name: region, endpoint_url: endpoint } = values;
    if (region !== undefined && !/^[\w-]{1,50}$/.test(region)) throw new ConfEntryError('The region is not valid.');
    const amazon: ConfValues =
      region === undefined || endpoint ? {} : { endpoint_url: `https://s3.${region}.amazonaws.com` };
    return { ...buildAs('s3fs', { ...values, ...amazon }, identity), ...(region && { region }) };
  },
};

const webdav: ConfSourceType = {
  keys: ['url', 'root', 'login', 'password', 'token'],
  aliases: { base_url: 'url', username: 'login', user: 'login' },
  userType: 'webdav',
  build(values, identity) {
    requireKey(values, 'url');
    return buildAs('webdav', values, identity);
  },
};

const nextcloud: ConfSourceType = {
  ...webdav,
  build(values, identity) {
    const { url = '', root = '', login = '' } = values;
    if (`${url}/${root}`.includes('.php/')) return webdav.build(values, identity);
    const files = login === '' ? 'webdav' : `dav/files/${encodeURIComponent(login)}`;
    return webdav.build({ ...values, root: `/remote.php/${files}/${root}` }, identity);
  },
};

const ftp: ConfSourceType = {
  keys: ['host', 'port', 'user', 'passwd', 'tls', 'root'],
  aliases: { password: 'passwd', path: 'root' },
  userType: 'ftp',
  build(values, identity) {
    const advice = 'It has no "host". Users can import ftp:// URLs without a file source.';
    // Several public servers write a folder after the host.
    const [host = '', ...folders] = requireKey(values, 'host', advice).split('/');
    return buildAs('ftp', { ...values, host, root: fromServerRoot(...folders, values.root) }, identity);
  },
};

const ssh: ConfSourceType = {
  keys: ['host', 'port', 'user', 'passwd', 'pkey', 'path', 'host_key'],
  aliases: { password: 'passwd', root: 'path' },
  userType: 'ssh',
  build(values, identity) {
    const { host_key: hostKey, ...texts } = values;
    const source = buildAs('ssh', { ...texts, path: fromServerRoot(values.path) }, identity) as RemoteFileSource;
    return { ...source, connection: { ...source.connection, ...(hostKey && { hostKey: hostKey.trim() }) } };
  },
};

function buildRcloneSource(options: ConfValues, root: string | undefined, identity: Identity): FileSource {
  return { ...identity, connection: { type: 'rclone', options }, root: root ?? '' };
}

/** A service that rclone reaches with an OAuth token. `required` maps its further keys to advice on them. */
function oauthService(backend: string, required: ConfValues = {}): ConfSourceType {
  return {
    keys: [
      'access_token',
      'refresh_token',
      'client_id',
      'client_secret',
      'token_url',
      'root',
      ...Object.keys(required),
    ],
    aliases: {
      ...{ accessToken: 'access_token', oauth2_access_token: 'access_token', token: 'access_token' },
      ...{ app_key: 'client_id', app_secret: 'client_secret', token_uri: 'token_url' },
    },
    build(values, identity) {
      for (const [key, advice] of Object.entries(required)) requireKey(values, key, advice);
      const { access_token: _, refresh_token: refresh, root, ...options } = values;
      // Without an expiry time a token is never renewed, so one that can be renewed starts as expired.
      const token =
        refresh === undefined
          ? { access_token: requireKey(values, 'access_token') }
          : { access_token: 'expired', refresh_token: refresh, expiry: '2000-01-01T00:00:00Z' };
      return buildRcloneSource({ ...options, type: backend, token: JSON.stringify(token) }, root, identity);
    },
  };
}

const rclone: ConfSourceType = {
  keys: ['options.', 'root', 'config_file', 'remote'],
  build(values, identity) {
    const options = Object.entries(values).filter(([key]) => key.startsWith('options.'));
    if (requireKey(values, 'options.type') === 'local')
      throw new ConfEntryError('A local folder needs the type "posix", which keeps paths inside it.');
    const named = Object.fromEntries(options.map(([key, value]) => [key.slice('options.'.length), value]));
    return buildRcloneSource(named, values.root, identity);
  },
};

export const CONF_SOURCE_TYPES = new Map<string, ConfSourceType>(
  Object.entries({
    ...{ posix, s3fs, webdav, nextcloud, ftp, ssh, rclone },
    dropbox: oauthService('dropbox'),
    googledrive: oauthService('drive'),
    onedrive: oauthService('onedrive', {
      drive_id: 'rclone needs the keys "drive_id" and "drive_type", which `rclone config` finds.',
      drive_type: 'rclone needs the key "drive_type": personal, business or documentLibrary.',
      root: 'Galaxy offers only the folder of its application. Name that folder in "root", such as Apps/Galaxy.',
    }),
    gxftp: stock('gxftp://', {
      ...{ id: '_ftp', label: 'Your upload folder', doc: 'Your own folder on this server' },
      ...{ root: '$user.ftp_dir', writable: 'true' },
    }),
    gximport: stock('gximport://', { id: '_import', label: 'Library import folder' }),
    gxuserimport: stock('gxuserimport://', { id: '_userimport', label: 'Your library import folder' }),
  }),
);
