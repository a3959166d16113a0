/**
 * Operators delete purged files early, again and again, while a member that has copied one of them is absent, and
 * after moves and a restore. Other files are uploaded again, confirmed after their purge, or were never referenced.
 */
import { Readable } from 'node:stream';
import type { ReclaimResult } from '../../../node/commands/reclaim.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../../protocol/deletion/decision.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { InvariantViolation } from '../checks.js';
import { computeTextBlobId } from '../executor.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimResearcher } from '../researcher.js';
import { requireSuccessBody } from '../web.js';
import type { Incident, IncidentScene } from './incident.js';

const REFERENCED = 'no referenced file is deleted early';
const ONLY_PURGED = 'only purged files are deleted early';
const FREED = 'purged files are freed';
const SETTLE_MS = 12_000;
const SAFE_MS_MAX = 600_000;
const ATTEMPTS_MAX = 8;

export const reclaimSpace: Incident = (scene) => new ReclaimRun(scene).play();

interface Upload {
  id: string;
  text: string;
  blob: string;
}

class ReclaimRun {
  /** The files that the command may not delete, with the broken promise and the reason. */
  private readonly spared = new Map<string, { promise: string; why: string; at?: NodeMachine }>();

  constructor(private readonly scene: IncidentScene) {}

  async play(): Promise<void> {
    const { scene } = this;
    const { world, chance } = scene;
    const nodes = [...world.nodes];
    const draw = () => nodes.splice(chance.int(0, nodes.length), 1)[0] as NodeMachine;
    const [first, second] = [draw(), draw()];
    const [owner, taker] = [await this.signUp(first), await this.signUp(second)];
    const [home, absent] = [this.homeOf(owner), this.homeOf(taker)];
    const history = await this.createHistory(owner);
    const upload = () => this.upload(owner, history);
    const [plain, copied, repeated, confirmed] = [await upload(), await upload(), await upload(), await upload()];
    await this.untilSafe();
    const restored = chance.pick(world.nodes.filter((node) => node !== absent)) as NodeMachine;
    const backup = restored.backUp();
    await this.addOrphans();

    const copies = absent === home ? undefined : await this.copyAndVanish(owner, taker, history, copied);
    for (const { id } of [plain, copied, repeated, confirmed]) await world.until(owner.purge(id));
    await world.pass(chance.int(1000, 5000));
    await world.until(home.parts.blobs.keep([confirmed.blob]));
    this.spared.set(confirmed.blob, { promise: ONLY_PURGED, why: 'was confirmed after its purge', at: home });
    await world.until(owner.upload(history, repeated.text));
    this.spared.set(repeated.blob, { promise: REFERENCED, why: 'was uploaded again' });
    await world.pass(SETTLE_MS);
    await this.reclaimEverywhere();
    await this.passHour(copies === undefined ? undefined : absent);
    await this.reclaimEverywhere();

    if (copies !== undefined) {
      await world.until(absent.start());
      await this.reclaimEverywhere();
      await world.pass(SETTLE_MS);
      await scene.attempt(taker.noteCopies(copies.history, copies.texts));
    }
    for (const { name: login } of [owner, taker])
      if (chance.is(0.7)) await scene.attempt(world.coordinator.running.rehome({ login }, draw().key.peerId));
    await this.reclaimEverywhere();
    if (chance.is(0.7)) {
      await this.untilSafe();
      restored.burn();
      restored.restore(backup);
      restored.rejoin();
      // The backup lacks the confirmation.
      if (restored === home) this.spared.delete(confirmed.blob);
      await world.until(restored.start());
      await this.reclaimEverywhere();
    }
    await this.requireFreed(owner);
  }

  /** The taker's home copies a dataset while it is cut off, and stops before any other machine hears of that. */
  private async copyAndVanish(owner: SimResearcher, taker: SimResearcher, shared: string, { id, blob }: Upload) {
    const { world } = this.scene;
    const node = this.homeOf(taker);
    const history = await this.createHistory(taker);
    await world.until(owner.call('PUT', `/api/histories/${shared}/share_with_users`, { user_ids: [taker.email] }));
    await world.pass(3000);
    await world.until(taker.callAt(node, 'GET', `/api/histories/${shared}/contents`));
    const reconnect = world.cutOff(node);
    const request = { source: 'hda', content: id };
    const copying = taker.callAt(node, 'POST', `/api/histories/${history}/contents`, request).catch(() => {});
    const isLogged = () => node.hasRowsBelow(ACCOUNT_LOG_DB_NAMESPACES.blob, `${blob}/${taker.account}`);
    await world.pass(30_000, isLogged);
    const hasCopied = isLogged();
    node.kill();
    await world.until(copying);
    reconnect();
    world.trace.step(`${node.name} is absent, and has ${hasCopied ? 'a' : 'no'} copy of the dataset`);
    if (hasCopied) this.spared.set(blob, { promise: REFERENCED, why: `was copied at the absent ${node.name}` });
    return { history, texts: owner.listTexts() };
  }

  private async addOrphans(): Promise<void> {
    const { world } = this.scene;
    for (const node of world.nodes) {
      const content = Readable.from([Buffer.from(`nothing refers to this file of ${node.name}\n`)]);
      const { blob } = await world.until(node.parts.blobs.put(content));
      this.spared.set(blob, { promise: ONLY_PURGED, why: 'was never referenced' });
    }
  }

  /** A restored node may have asked for confirmations of the earlier files, so only a new one must go. */
  private async requireFreed(owner: SimResearcher): Promise<void> {
    const { world } = this.scene;
    await world.pass(SETTLE_MS);
    await world.until(owner.comeBack());
    const { id, blob } = await this.upload(owner, await this.createHistory(owner));
    await this.untilSafe();
    await world.until(owner.purge(id));
    await world.pass(3000);
    await this.passHour(undefined);
    const listKeepers = () => world.nodes.filter((node) => node.hasBlob(blob));
    const before = listKeepers().length;
    let results: ReclaimResult[] = [];
    for (let attempt = 0; attempt < ATTEMPTS_MAX && listKeepers().length === before; attempt++) {
      if (attempt > 0) await world.pass(SETTLE_MS);
      results = await this.reclaimEverywhere();
    }
    if (listKeepers().length < before) return;
    const causes = JSON.stringify(results.map(({ waiting, problem }) => problem ?? waiting));
    throw new InvariantViolation(FREED, `no node has deleted a file that was purged an hour ago: ${causes}`);
  }

  private async reclaimEverywhere(): Promise<ReclaimResult[]> {
    const { world } = this.scene;
    const running = world.nodes.filter((node) => node.isServing);
    return world.until(Promise.all(running.map((node) => this.reclaimAt(node))));
  }

  /** Runs the command, and checks each file that it deletes. Repairs and sweeps delete other files meanwhile. */
  private async reclaimAt(node: NodeMachine): Promise<ReclaimResult> {
    const remover = node.parts.blobs.earlyRemover;
    if (remover === undefined) throw new Error(`${node.name} cannot delete files early`);
    const { remove } = remover;
    let broken: InvariantViolation | undefined;
    remover.remove = async (blob, canDelete) => {
      const isDeleted = await remove(blob, canDelete);
      if (isDeleted) broken ??= this.findViolation(node, blob);
      return isDeleted;
    };
    const result = (await node.command('storage-reclaim', { dryRun: false })) as ReclaimResult;
    remover.remove = remove;
    const causes = result.waiting.map(({ cause }) => cause).join(', ');
    this.scene.world.trace.step(`${node.name} deletes ${result.freed.objects} files early; others wait for: ${causes}`);
    if (broken) throw broken;
    return result;
  }

  private findViolation(node: NodeMachine, blob: string): InvariantViolation | undefined {
    const spared = this.spared.get(blob);
    if (spared !== undefined && (spared.at ?? node) === node)
      return new InvariantViolation(spared.promise, `${node.name} deletes a file that ${spared.why}`, [node.name]);
    for (const home of this.scene.world.nodes) {
      for (const [key, endedAt] of Object.entries(home.rowsOf(ACCOUNT_LOG_DB_NAMESPACES.blob))) {
        const [referenced, account = '', kind] = key.split('/');
        if (referenced !== blob || endedAt !== '' || !home.isHomeOf(account)) continue;
        const what = `${node.name} deletes a file to which a ${kind} at ${home.name} refers`;
        return new InvariantViolation(REFERENCED, what, [node.name, home.name]);
      }
    }
    return undefined;
  }

  private async passHour(absent: NodeMachine | undefined): Promise<void> {
    await this.scene.passOff(DATASET_COPY_AFTER_PURGE_MS_MAX + 60_000, absent);
    await this.scene.world.pass(SETTLE_MS);
  }

  private async untilSafe(): Promise<void> {
    const { world } = this.scene;
    await world.pass(4000);
    await world.pass(SAFE_MS_MAX, () => world.nodes.every((node) => node.isAllSafe));
  }

  private async signUp(node: NodeMachine): Promise<SimResearcher> {
    const user = await this.scene.signUp(node);
    if (user === undefined) throw new InvariantViolation('everybody is served', `${node.name} rejects a sign-up`);
    return user;
  }

  private homeOf(user: SimResearcher): NodeMachine {
    const home = this.scene.homeOf(user);
    if (home === undefined) throw new InvariantViolation('everybody has a home', `${user.name} has none`);
    return home;
  }

  private async createHistory(user: SimResearcher): Promise<string> {
    return requireSuccessBody(await this.scene.world.until(user.call('POST', '/api/histories', { name: 'large' }))).id;
  }

  private async upload(user: SimResearcher, history: string): Promise<Upload> {
    await this.scene.world.until(user.upload(history));
    const [id, { text }] = [...user.memory.uploads].at(-1) as [string, { text: string }];
    return { id, text, blob: computeTextBlobId(text) };
  }
}
