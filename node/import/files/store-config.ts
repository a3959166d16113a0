/** Reads Galaxy's object store configuration, in any of its forms, into a tree of stores. */
import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import { parse as parseYaml, YAMLParseError } from 'yaml';
import { z } from 'zod';
import { NO_QUOTA_SOURCE } from '../../../protocol/account/kinds/dataset.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import type { ReadableBucket } from '../../data/file-sources/source-store.js';
import {
  childElement,
  childElements,
  parseXml,
  parseXmlBoolean,
  type XmlElement,
} from '../../toolbox/wrapper/wrapper-xml.js';
import type { GalaxyServerSettings } from '../source/server.js';
import { importFileErrors } from './errors.js';

/** The column of a row that names its file. */
export type FileKeyColumn = 'id' | 'uuid';

export type ConcreteObjectStore = { name: string; storeBy: FileKeyColumn } & (
  | { kind: 'disk'; folder: string }
  | { kind: 'bucket'; bucket: ReadableBucket }
  | { kind: 'unsupported'; type: string }
);

export type ObjectStore =
  | ConcreteObjectStore
  | { kind: 'hierarchical'; backends: ObjectStore[] }
  | { kind: 'distributed'; backends: ObjectStore[]; ids: string[]; searchesAll: boolean };

export interface ObjectStoreConfig {
  root: ObjectStore;
  /** Whether Galaxy looks for a file directly in a store's folder first, as its earliest releases stored them. */
  checksFlatLayout: boolean;
  warnings: string[];
  quotaSources: StoreQuotaSources;
}

/** The `quotaSource` of the datasets in each store that has one, by `object_store_id`. The empty id stands for all. */
export type StoreQuotaSources = Readonly<Record<string, string>>;

const scalar = z.union([z.string(), z.number(), z.boolean()]).transform(String).nullish();
const keyColumn = z.enum(['id', 'uuid']).nullish();
const storeSchema = z.object({
  type: z.string(),
  id: scalar,
  store_by: keyColumn,
  files_dir: scalar,
  search_for_missing: scalar,
  provider: scalar,
  quota: z.object({ source: scalar, enabled: scalar }).nullish(),
  backends: z.array(z.unknown()).nullish(),
  auth: z.object({ access_key: scalar, secret_key: scalar, region: scalar }).nullish(),
  bucket: z.object({ name: scalar }).nullish(),
  connection: z
    .object({ endpoint_url: scalar, host: scalar, port: scalar, is_secure: scalar, conn_path: scalar, region: scalar })
    .nullish(),
});
type StoreFields = z.output<typeof storeSchema>;

const AWS_TYPES = ['s3', 'aws_s3'];
const GENERIC_S3_TYPES = ['generic_s3', 'swift'];
const GALAXY_DEFAULT_S3_PORT = '6000';

/** @throws `import-files/bad-config` */
export function readObjectStoreConfig(
  settings: GalaxyServerSettings,
  environment: EnvironmentVariables,
): ObjectStoreConfig {
  const { written } = settings;
  const warnings: string[] = [];
  const locate = (path: string) => (isAbsolute(path) ? settings.relocate(path) : resolve(settings.root, path));
  let { file } = settings;
  try {
    const [configFile] = settings.paths('object_store_config_file');
    let definition: unknown = written.object_store_config || { type: written.object_store ?? 'disk' };
    if (configFile !== undefined && existsSync(configFile)) {
      file = configFile;
      definition = readDefinition(file);
    } else {
      if (written.object_store_config_file)
        warnings.push(`The object_store_config_file ${configFile} does not exist. Like Galaxy, the import ignores it.`);
      if (!written.object_store_config && written.object_store === 'distributed') {
        file = locate(String(written.distributed_object_store_config_file));
        const backends = parseXml(readFileSync(file), file);
        definition = convertXml({ ...backends, attributes: { type: 'distributed' }, children: [] }, backends);
      }
    }
    const [folder = ''] = settings.paths('file_path');
    const storeBy = keyColumn.parse(settings.value('object_store_store_by')) ?? 'id';
    return {
      root: buildStore(definition, 'default', { folder, storeBy, locate, environment }),
      checksFlatLayout: isTrue(written.object_store_check_old_style, false),
      warnings,
      quotaSources: Object.fromEntries(listQuotaSources(definition, '')),
    };
  } catch (error) {
    throw importFileErrors('bad-config', { file, reason: describeWithoutValues(error) });
  }
}

/** Returns undefined for a store whose data counts against the ordinary quota. */
export function getStoreQuotaSource(sources: StoreQuotaSources = {}, store: unknown): string | undefined {
  return typeof store === 'string' && Object.hasOwn(sources, store) ? sources[store] : sources[''];
}

/** Only the back ends of a distributed store can differ in their quotas. */
function listQuotaSources(definition: unknown, id: string): [string, string][] {
  const { type, backends, quota } = storeSchema.parse(definition);
  if (type === 'distributed')
    return (backends ?? []).flatMap((one) => listQuotaSources(one, String(storeSchema.parse(one).id)));
  if (!isTrue(quota?.enabled, true)) return [[id, NO_QUOTA_SOURCE]];
  return quota?.source ? [[id, quota.source.slice(0, 255)]] : [];
}

export function listConcreteStores(store: ObjectStore): ConcreteObjectStore[] {
  return 'backends' in store ? store.backends.flatMap(listConcreteStores) : [store];
}

/** Returns the stores in which Galaxy looks for a row with this `object_store_id`, in order. */
export function selectStores(store: ObjectStore, id: string | undefined): ConcreteObjectStore[] {
  if (!('backends' in store)) return [store];
  const isSearched = (_backend: ObjectStore, index: number) =>
    store.kind === 'hierarchical' || (id === undefined ? store.searchesAll : store.ids[index] === id);
  return store.backends.filter(isSearched).flatMap((backend) => selectStores(backend, id));
}

/** The messages of the parsers could quote a line with a secret key. */
function describeWithoutValues(error: unknown): string {
  if (error instanceof YAMLParseError) return `it is not valid YAML at line ${error.linePos?.[0].line}`;
  if (error instanceof z.ZodError) return `${error.issues[0]?.path.join('.') || 'a setting'} is missing or not valid`;
  return getErrorMessage(error).replace(/\.$/, '');
}

function readDefinition(file: string): unknown {
  if (/\.xml(\.sample)?$/.test(file)) return convertXml(parseXml(readFileSync(file), file));
  return parseYaml(readFileSync(file, 'utf8'), { version: '1.1', uniqueKeys: false, logLevel: 'error' });
}

/** Gives an XML definition the shape of the YAML form. */
function convertXml(element: XmlElement, list = childElement(element, 'backends')): Record<string, unknown> {
  const { type = 'disk', id, provider, store_by } = element.attributes;
  const attributesOf = (name: string) => childElement(element, name)?.attributes;
  const backends =
    type === 'distributed'
      ? // Only here does Galaxy read `store_by` for stores other than disks.
        childElements(list, 'backend').map((one) => ({ ...convertXml(one), store_by: one.attributes.store_by }))
      : childElements(list)
          .sort((a, b) => Number(a.attributes.order) - Number(b.attributes.order))
          .map((one) => convertXml(one));
  return {
    type,
    id,
    provider,
    backends,
    store_by: type === 'disk' ? store_by : undefined,
    files_dir: attributesOf('files_dir')?.path,
    search_for_missing: list?.attributes.search_for_missing,
    quota: attributesOf('quota'),
    auth: attributesOf('auth'),
    bucket: attributesOf('bucket'),
    connection: attributesOf('connection'),
  };
}

interface StoreDefaults {
  folder: string;
  storeBy: FileKeyColumn;
  locate: (path: string) => string;
  environment: EnvironmentVariables;
}

function buildStore(definition: unknown, position: string, defaults: StoreDefaults): ObjectStore {
  const fields = storeSchema.parse(definition);
  const { type } = fields;
  const name = fields.id ?? position;
  if (type === 'distributed' || type === 'hierarchical') {
    const definitions = fields.backends ?? [];
    if (definitions.length === 0) throw new Error(`the ${type} store has no back ends`);
    const backends = definitions.map((one, index) => buildStore(one, `${name}/${index}`, defaults));
    if (type === 'hierarchical') return { kind: type, backends };
    const ids = definitions.map((one) => storeSchema.parse(one).id ?? '');
    return { kind: type, backends, ids, searchesAll: isTrue(fields.search_for_missing, true) };
  }
  const common = { name, storeBy: fields.store_by ?? defaults.storeBy };
  if (type === 'disk')
    return { ...common, kind: type, folder: fields.files_dir ? defaults.locate(fields.files_dir) : defaults.folder };
  const provider = fields.provider?.toLowerCase();
  if ([...AWS_TYPES, ...GENERIC_S3_TYPES, 'boto3'].includes(type) || (type === 'cloud' && provider === 'aws'))
    return { ...common, kind: 'bucket', bucket: buildBucket(fields, name, defaults.environment) };
  return { ...common, kind: 'unsupported', type: type === 'cloud' ? `cloud (${provider})` : type };
}

function buildBucket(fields: StoreFields, name: string, environment: EnvironmentVariables): ReadableBucket {
  const { type, auth, bucket, connection } = fields;
  if (!bucket?.name) throw new Error(`the store ${name} names no bucket`);
  const region =
    connection?.region || auth?.region || environment.AWS_REGION || environment.AWS_DEFAULT_REGION || 'us-east-1';
  const scheme = isTrue(connection?.is_secure, true) ? 'https' : 'http';
  const ofHost =
    connection?.host &&
    `${scheme}://${connection.host}:${connection.port ?? GALAXY_DEFAULT_S3_PORT}${connection.conn_path ?? ''}`;
  const ofAws = `https://s3.${region}.amazonaws.com`;
  // The types `s3`, `aws_s3` and `cloud` always mean AWS, whatever host is configured.
  const endpoint = GENERIC_S3_TYPES.includes(type)
    ? ofHost
    : (type === 'boto3' && (connection?.endpoint_url || ofHost)) || ofAws;
  if (!endpoint || !URL.canParse(endpoint)) throw new Error(`the store ${name} has no valid address`);
  const [id, secret] = auth?.access_key
    ? [auth.access_key, auth.secret_key]
    : [environment.AWS_ACCESS_KEY_ID, environment.AWS_SECRET_ACCESS_KEY];
  return {
    bucket: `${endpoint.replace(/\/$/, '')}/${bucket.name}`,
    prefix: '',
    region,
    keyFile: null,
    accessKey: id && secret ? { id, secret } : undefined,
  };
}

function isTrue(value: unknown, otherwise: boolean): boolean {
  return parseXmlBoolean(value == null ? undefined : String(value), otherwise);
}
