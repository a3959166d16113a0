/**
 * A user for upgrade tests, who uses only API calls that every version supports and keeps a snapshot of the resulting
 * data.
 */
import { expect } from 'vitest';
import { type GalaxyApiResponse, SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { PROCESS_HANG_MS } from '../deadlines.js';
import { eventually, getTestPassword } from '../stand-alone.js';

type Resource = Record<string, unknown> & { id: string };

/** The fields that tests read from the responses to their requests. Each response has only some of them. */
export interface CreatedResource {
  id: string;
  uuid: string;
  url: string;
  join_url: string;
  uri_root: string;
  root_folder_id: string;
  outputs: { id: string }[];
}

/** A user's resources, keyed by `kind id`, with the fields that every version returns. */
export type UserDataSnapshot = Record<string, Record<string, unknown>>;

const FIELDS = {
  user: ['email', 'username'],
  history: ['name', 'annotation', 'tags', 'deleted', 'create_time'],
  item: ['history_id', 'hid', 'name', 'tags', 'deleted', 'visible', 'create_time'],
  dataset: ['state', 'extension', 'purged', 'file_size', 'uuid', 'creating_job'],
  collection: ['collection_type', 'element_count'],
  job: ['tool_id', 'state', 'exit_code', 'history_id', 'create_time'],
};

function fieldsOf(resource: Resource, ...kinds: (keyof typeof FIELDS)[]): Record<string, unknown> {
  return Object.fromEntries(kinds.flatMap((kind) => FIELDS[kind]).map((name) => [name, resource[name] ?? null]));
}

export class UpgradeTestUser {
  readonly script: SimulatedUser;
  /** Snapshot of the user's data after the last change. */
  noted: UserDataSnapshot = {};

  constructor(
    readonly name: string,
    readonly key: string,
    readonly url: string,
  ) {
    this.script = new SimulatedUser(url);
    this.script.apiKey = key;
  }

  /** Signs up a user at the URL `home`. Later API requests go to `url`. */
  static async signUp(name: string, home: string, url = home): Promise<UpgradeTestUser> {
    const visitor = new SimulatedUser(home);
    await visitor.signUp(`${name}@example.org`, name, getTestPassword(name));
    const { id } = await visitor.whoAmI();
    return new UpgradeTestUser(name, await visitor.api<string>(`/api/users/${id}/api_key`, { method: 'POST' }), url);
  }

  post<T = CreatedResource>(path: string, json: object = {}): Promise<T> {
    return this.script.api<T>(path, { method: 'POST', json });
  }

  put<T = CreatedResource>(path: string, json: object = {}): Promise<T> {
    return this.script.api<T>(path, { method: 'PUT', json });
  }

  async createHistory(name: string): Promise<string> {
    return (await this.post('/api/histories', { name })).id;
  }

  /** Uploads a text, waits until the dataset is ready, and returns its id. */
  async upload(history: string, text: string, options: { name?: string; ext?: string } = {}): Promise<string> {
    const { id } = await this.script.paste(history, text, options);
    await this.waitUntilOk(id);
    return id;
  }

  /** Adds a deferred dataset, and returns its id. */
  async defer(history: string, url: string, ext = 'txt'): Promise<string> {
    const targets = [{ destination: { type: 'hdas' }, elements: [{ src: 'url', url, ext, deferred: true }] }];
    return (await this.post('/api/tools/fetch', { history_id: history, targets })).outputs[0]?.id ?? '';
  }

  /** Runs a tool, waits until its first output is ready, and returns that output's id. */
  async run(history: string, tool: string, inputs = {}): Promise<string> {
    const id = (await this.script.runTool(history, tool, inputs)).outputs[0]?.id ?? '';
    await this.waitUntilOk(id);
    return id;
  }

  async waitUntilOk(dataset: string): Promise<void> {
    const { state, misc_info } = await this.script.waitForDataset(dataset, PROCESS_HANG_MS);
    expect(state, misc_info).toBe('ok');
  }

  display(dataset: string): Promise<GalaxyApiResponse> {
    return this.script.fetch(`/api/datasets/${dataset}/display`);
  }

  async read(dataset: string): Promise<string> {
    return String((await this.display(dataset)).body);
  }

  /**
   * Checks that earlier data is unchanged, then creates a history with uploads, a tool output, a list, a tag and a
   * purged file.
   */
  async work(name: string): Promise<void> {
    const { script } = this;
    await this.expectUnchanged();
    const history = await this.createHistory(name);
    const text = `${this.name}\t${name}\n`;
    const kept = await script.paste(history, text, { name: 'kept', ext: 'tabular' });
    const purged = await script.paste(history, `not ${text}`, { name: 'purged', ext: 'txt' });
    const { outputs } = await script.runTool(history, 'cat1', {
      input1: { src: 'hda', id: kept.id },
      'queries_0|input2': { src: 'hda', id: purged.id },
    });
    for (const { id } of [kept, purged, ...outputs]) await this.waitUntilOk(id);
    await script.makeList(history, [{ name: 'one', id: kept.id }]);
    const contents = `/api/histories/${history}/contents`;
    await this.put(`${contents}/${kept.id}`, { tags: ['name:kept'] });
    await script.api(`${contents}/${purged.id}?purge=true`, { method: 'DELETE' });
    await this.note();
  }

  /** Updates the snapshot, checking that data was added and none was changed. */
  async note(): Promise<void> {
    const now = await this.takeSnapshot();
    expect(now).toMatchObject(this.noted);
    expect(Object.keys(now).length).toBeGreaterThan(Object.keys(this.noted).length);
    this.noted = now;
  }

  /** Waits until the user is served, and checks that the first successful responses match the snapshot. */
  async expectUnchanged(): Promise<void> {
    const found = await eventually(`${this.name} is served`, () => this.takeSnapshot());
    if (Object.keys(this.noted).length > 0) expect(found).toEqual(this.noted);
  }

  async expectSignIn(): Promise<void> {
    const visitor = new SimulatedUser(this.url);
    await visitor.signIn(this.name, getTestPassword(this.name));
    expect((await visitor.whoAmI()).username).toBe(this.name);
  }

  private async takeSnapshot(): Promise<UserDataSnapshot> {
    const { script } = this;
    const user = await script.api<Resource>('/api/users/current');
    const found: UserDataSnapshot = { [`user ${user.id}`]: fieldsOf(user, 'user') };
    for (const { id } of await script.api<Resource[]>('/api/histories')) {
      found[`history ${id}`] = fieldsOf(await script.api<Resource>(`/api/histories/${id}`), 'history');
      for (const item of await script.api<Resource[]>(`/api/histories/${id}/contents?v=dev`)) {
        if (item.history_content_type !== 'dataset') {
          found[`collection ${item.id}`] = fieldsOf(item, 'item', 'collection');
          continue;
        }
        const details = await script.api<Resource>(`/api/datasets/${item.id}`);
        const bytes = details.purged || details.state === 'deferred' ? {} : await script.download(item.id);
        // Since 0.5.0, the number of lines is followed by that of the columns, and a stored "1 lines" is shown as
        // "1 line". A snapshot has the oldest wording, like the one that is stored with the data folder of 0.1.0.
        const summary = String(details.misc_blurb)
          .replace(/ \d+ columns$/, '')
          .replace(/^1 line$/, '1 lines');
        found[`dataset ${item.id}`] = { ...fieldsOf(details, 'item', 'dataset'), misc_blurb: summary, ...bytes };
      }
    }
    for (const job of await script.api<Resource[]>('/api/jobs')) found[`job ${job.id}`] = fieldsOf(job, 'job');
    return found;
  }
}
