/**
 * Part of the clean-up incident: a user's history expires while a member is absent, and she downloads from it. The rules
 * must free her paused job's history and an unused conversion, and nothing else. The run's later checks read her files.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { InvariantViolation } from '../checks.js';
import { type CleanupMonitor, SIM_CLEANUP_MS, type WatchedItem } from '../cleanup-monitor.js';
import type { NodeMachine } from '../node-machine.js';
import { submitTool } from '../requests.js';
import type { SimResearcher } from '../researcher.js';
import { requireSuccessBody } from '../web.js';
import type { IncidentScene } from './incident.js';

const STEP_MS = 5000;
const WAIT_MS_MAX = 300_000;

export interface ExpiredUseSteps {
  readNotices(): Promise<void>;
  /** Moves the user, or restores her home from a backup. */
  disturb(): Promise<void>;
}

export class ExpiredUseRun {
  private readonly history: WatchedItem;
  private readonly kept: string[] = [];
  private readonly freed: string[] = [];

  constructor(
    private readonly scene: IncidentScene,
    private readonly monitor: CleanupMonitor,
    private readonly user: SimResearcher,
  ) {
    const [id = ''] = user.memory.histories.keys();
    this.history = this.watch(id);
  }

  async play({ readNotices, disturb }: ExpiredUseSteps): Promise<void> {
    const { scene, history, user } = this;
    const { world, chance } = scene;
    const element = await world.until(this.addHiddenElement());
    await world.until(this.addConversions());
    await world.until(this.addPausedJob());
    for (const { id } of (await world.until(this.readView())).items(history.id).datasets)
      if (!this.monitor.items.has(id)) this.watch(id, history);
    await world.pass(STEP_MS);
    const absent = chance.pick(world.nodes.filter((node) => node !== scene.homeOf(user))) as NodeMachine;
    world.trace.step(`${absent.name} is absent while a history of ${user.name} expires`);
    await world.until(absent.terminate());
    await this.waitUntil('has expired', async () => {
      await scene.attempt(readNotices());
      return history.isExpired === true;
    });
    await world.until(this.call('GET', `/api/histories/${history.id}/contents/${element}/display`));
    this.monitor.noteRestored(history);
    await world.pass(chance.int(0, SIM_CLEANUP_MS.purge));
    await world.until(absent.start());
    await world.pass(STEP_MS);
    await disturb();
    await world.pass(SIM_CLEANUP_MS.purge);
    await this.waitUntil('has lost its deleted data, and nothing else', async () => {
      const view = await scene.attempt(this.readView());
      const isPurged = (id: string) => (view?.get('dataset', id) ?? view?.get('history', id))?.purged;
      const isRestored = view?.get('history', history.id)?.deleted === false;
      return isRestored && this.freed.every(isPurged) && !this.kept.some(isPurged);
    });
  }

  private async addHiddenElement(): Promise<string> {
    const { id } = await this.upload(this.history.id);
    const list = await this.call('POST', '/api/dataset_collections', {
      history_id: this.history.id,
      collection_type: 'list',
      name: 'samples',
      copy_elements: false,
      hide_source_items: true,
      element_identifiers: [{ src: 'hda', id, name: 'a' }],
    });
    await this.append('collection.updated', { id: list.id, deleted: true });
    this.kept.push(id);
    return id;
  }

  /** Deletes two converted datasets, one of which has a copy. Simulated nodes have no converters, so this writes their results. */
  private async addConversions(): Promise<void> {
    const { history, user } = this;
    for (const hasCopy of [false, true]) {
      const source = await this.upload(history.id, { isPurgedLater: true });
      const view = await this.readView();
      const id = deriveEntityId(source.id, 'conversion');
      const fields = { name: 'converted', extension: 'txt', uuid: id, createdAt: source.createdAt, visible: false };
      const place = { id, history: history.id, hid: view.nextHid(history.id), derivedFrom: source.id };
      await this.append('dataset.created', { ...fields, ...place, content: getDatasetContent(view, source) });
      if (hasCopy)
        await user.ask('copies a dataset', async ({ datasets, log }, account) =>
          datasets.copy(account, await log.view(account), source.id, history.id),
        );
      for (const one of hasCopy ? [source.id] : [source.id, id]) {
        this.watch(one, history).deletedAt = this.monitor.now();
        this.freed.push(one);
      }
      if (hasCopy) this.kept.push(id);
      await this.append('dataset.updated', { id: source.id, deleted: true });
    }
  }

  private async addPausedJob(): Promise<void> {
    const { id: history } = await this.call('POST', '/api/histories', { name: 'given up' });
    const input = await this.upload(history, { isPurgedLater: true });
    await this.user.ask('pauses a job', async ({ datasets }, account, node) => {
      const { output } = await submitTool(node, account, { history, tool: 'cat1', input: input.id });
      await submitTool(node, account, { history, tool: 'cat1', input: output });
      await datasets.delete(account, output, { purge: false, stopsJob: false });
    });
    const watched = Object.assign(this.watch(history), { deletedAt: this.monitor.now() });
    for (const { id } of (await this.readView()).items(history).datasets) this.watch(id, watched);
    await this.call('PUT', `/api/histories/${history}`, { deleted: true });
    this.freed.push(history);
  }

  private async upload(history: string, { isPurgedLater = false } = {}): Promise<DatasetRecord> {
    const { user, scene } = this;
    await user.upload(history);
    const id = [...user.memory.uploads.keys()].at(-1) as string;
    if (isPurgedLater) user.memory.uploads.delete(id);
    for (
      const end = scene.world.time.now + WAIT_MS_MAX;
      scene.world.time.now < end;
      await scene.world.time.sleep(500)
    ) {
      const view = await this.readView();
      const record = view.get('dataset', id);
      if (record && getDatasetContent(view, record)) return record;
    }
    throw new InvariantViolation('everybody is served', `an upload of ${user.name} does not end`);
  }

  private watch(id: string, history?: WatchedItem): WatchedItem {
    const item = { id, owner: this.user, usedAt: this.monitor.now(), history };
    this.monitor.items.set(id, item);
    return item;
  }

  private async waitUntil(what: string, holds: () => Promise<boolean>): Promise<void> {
    const { world } = this.scene;
    for (const end = world.time.now + WAIT_MS_MAX; world.time.now < end; await world.pass(STEP_MS))
      if (await holds()) return;
    throw new InvariantViolation('clean-up rules are applied', `no history of ${this.user.name} ${what}`);
  }

  private readView(): Promise<AccountView> {
    return this.user.ask('lists items', ({ log }, account) => log.view(account));
  }

  private append(
    type: 'dataset.created' | 'dataset.updated' | 'collection.updated',
    payload: object,
  ): Promise<unknown> {
    const draft = createDraftEntry(type, payload as never);
    return this.user.ask(`writes ${type}`, ({ log }, account) => log.append(account, () => [draft]));
  }

  private async call(method: string, path: string, body?: object): Promise<{ id: string }> {
    return requireSuccessBody(await this.user.call(method, path, body));
  }
}
