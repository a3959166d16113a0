/** Creates the datasets, collections and credentials that tool cases name with `@`. Each is created once. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, extname, resolve } from 'node:path';
import { type GalaxyApiClient, GalaxyApiRequestError } from '../../../bin/node-commands/api-client.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../deadlines.js';

interface InputReference {
  src: string;
  id: string;
}

/** Elements by identifier, in order. A string names a dataset, and an object is a pair. */
type Elements = { [identifier: string]: string | Elements };

const FOLDERS = ['test/data/tool-inputs', 'node/toolbox/tools/test-data'];
const PAIR = { forward: 'names.txt', reverse: 'odd.txt' };
const COLLECTIONS: Record<string, { type: string; elements: Elements; more?: object }> = {
  list: { type: 'list', elements: { a: 'names.txt', b: 'odd.txt' } },
  other: { type: 'list', elements: { c: 'empty.txt', b: 'identifiers.txt', a: 'odd.txt' } },
  failures: { type: 'list', elements: { a: 'failed', b: 'names.txt' } },
  nulls: { type: 'list', elements: { a: 'null.json:expression.json', b: 'names.txt' } },
  pair: { type: 'paired', elements: PAIR },
  pairs: { type: 'list:paired', elements: { a: PAIR, b: PAIR } },
  sheet: {
    type: 'sample_sheet',
    elements: { a: 'names.txt', b: 'odd.txt' },
    more: { column_definitions: [{ name: 'dose', type: 'int', optional: true }], rows: { a: [1], b: [null] } },
  },
};

export class ToolInputs {
  private readonly created = new Map<string, Promise<unknown>>();

  constructor(
    private readonly client: GalaxyApiClient,
    private readonly history: string,
  ) {}

  /** Returns the request's value for an input, given as `FILE[:DATATYPE[:BUILD]]` or as the name of a fixture. */
  get<T = InputReference>(name: string): Promise<T> {
    if (!this.created.has(name)) this.created.set(name, this.create(name));
    return this.created.get(name) as Promise<T>;
  }

  private async create(name: string): Promise<unknown> {
    const collection = COLLECTIONS[name];
    if (name === 'credentials') return this.createCredentials();
    if (name === 'failed') return this.createFailedDataset();
    if (collection === undefined) return this.upload(name);
    const { id } = await this.send('POST', '/api/dataset_collections', {
      history_id: this.history,
      name,
      collection_type: collection.type,
      element_identifiers: await this.listElements(collection.elements),
      ...collection.more,
    });
    return { src: 'hdca', id };
  }

  private listElements(elements: Elements): Promise<object[]> {
    return Promise.all(
      Object.entries(elements).map(async ([name, element]) =>
        typeof element === 'string'
          ? { name, ...(await this.get(element)) }
          : {
              name,
              src: 'new_collection',
              collection_type: 'paired',
              element_identifiers: await this.listElements(element),
            },
      ),
    );
  }

  private async upload(name: string): Promise<InputReference> {
    const [file = '', datatype, build] = name.split(':');
    const path = FOLDERS.map((folder) => resolve(packageRoot(), folder, file)).find((one) => existsSync(one));
    if (path === undefined) throw new Error(`There is no input "${file}" in ${FOLDERS.join(' or ')}.`);
    const { id } = await (datatype === 'auto'
      ? this.uploadWithDialogDefaults(path)
      : this.client.uploadFile(this.history, path, basename(file), { ext: datatype || extname(file).slice(1) }));
    const { state, misc_info: info } = await this.client.waitForDataset(id, PROCESS_HANG_MS);
    if (state === 'error') throw new Error(`The upload of ${file} failed: ${info}`);
    const changes = { tags: ['group:input'], ...(build ? { genome_build: await this.createBuild(build) } : {}) };
    await this.send('PUT', `/api/histories/${this.history}/contents/${id}`, changes);
    return { src: 'hda', id };
  }

  private async uploadWithDialogDefaults(path: string): Promise<{ id: string }> {
    const url = `base64://${readFileSync(path, 'base64')}`;
    const elements = [
      { src: 'url', url, name: basename(path), ext: 'auto', to_posix_lines: true, auto_decompress: true },
    ];
    const { outputs } = await this.send<{ outputs: [{ id: string }] }>('POST', '/api/tools/fetch', {
      history_id: this.history,
      targets: [{ destination: { type: 'hdas' }, elements }],
    });
    return outputs[0];
  }

  /** Defines a custom build with the one chromosome of `lambda.fa`. */
  private async createBuild(name: string): Promise<string> {
    const key = `build ${name}`;
    const definition = { name, 'len|type': 'text', 'len|value': 'lambda\t6000' };
    if (!this.created.has(key)) {
      this.created.set(key, this.send('PUT', `/api/users/current/custom_builds/${name}`, definition));
    }
    await this.created.get(key);
    return name;
  }

  private async createFailedDataset(): Promise<InputReference> {
    const hashes = [{ hash_function: 'MD5', hash_value: '0'.repeat(32) }];
    const elements = [{ src: 'pasted', paste_content: 'text', name: 'failed', ext: 'txt', hashes }];
    const { outputs } = await this.send<{ outputs: [{ id: string }] }>('POST', '/api/tools/fetch', {
      history_id: this.history,
      targets: [{ destination: { type: 'hdas' }, elements }],
    });
    await this.client.waitForDataset(outputs[0].id, PROCESS_HANG_MS);
    return { src: 'hda', id: outputs[0].id };
  }

  private async createCredentials(): Promise<object[]> {
    const group = {
      name: 'first',
      variables: [{ name: 'server', value: 'a server' }],
      secrets: [{ name: 'username', value: 'a name' }],
    };
    const { id } = await this.send('POST', '/api/users/current/credentials', {
      source_type: 'tool',
      source_id: 'secret_tool',
      source_version: '1.0.0',
      service_credential: { name: 'service1', version: 'v1', group },
    });
    return [{ selected_group: { id } }];
  }

  private async send<T = { id: string }>(method: string, path: string, json: object): Promise<T> {
    const response = await this.client.fetch(path, { method, json, headers: { origin: this.client.base } });
    if (response.status >= 400) throw new GalaxyApiRequestError(response, `${method} ${path}`);
    return JSON.parse(response.body.toString() || 'null');
  }
}
