/** Incidents with a node's added disks: a copy of its data folder, disks that die, and disks that refuse files. */
import { cpSync, mkdirSync, rmSync } from 'node:fs';
import { basename } from 'node:path';
import { getDatasetContent } from '../../../protocol/account/records.js';
import { BlobCommitter } from '../../../protocol/blobs/blob-committer.js';
import { getStorageRoot, listAddedFolders, updateBlobLocations } from '../../../protocol/blobs/location-file.js';
import type { StorageStatus } from '../../../protocol/blobs/storage-status.js';
import { InvariantViolation } from '../checks.js';
import { computeTextBlobId } from '../executor.js';
import type { NodeMachine } from '../node-machine.js';
import { createFileOwner, type Incident, type IncidentScene } from './incident.js';

const DISKS = 2;
/** Long enough for a move between disks, and for the deletion of the old copies. */
const MOVE_MS = 22_000;
const NOTICE_MS = 15_000;

/** Gives a node added disks, which then get all of its files. */
async function addDisks({ world }: IncidentScene, node: NodeMachine): Promise<void> {
  if (node.disks.length > 0) return;
  for (let count = 0; count < DISKS; count++) {
    const path = `${node.folder}-disk${count}`;
    mkdirSync(path);
    const disk = { path, root: path, isRefusing: false };
    node.disks.push(disk);
    await world.until(node.command('storage-add', { folder: path, now: true }));
    for (const record of listAddedFolders(node.folder)) if (record.path === path) disk.root = getStorageRoot(record);
  }
  await world.until(node.command('storage-empty', { folder: node.folder, wait: false }));
  world.trace.step(`${node.name} stores its files on ${DISKS} added disks`);
}

async function listStates({ world }: IncidentScene, node: NodeMachine): Promise<string[]> {
  const { folders } = (await world.until(node.command('storage-list'))) as StorageStatus;
  return folders.filter(({ isFirst }) => !isFirst).map(({ state }) => state);
}

/** An operator rehearses the replacement of all disks on a copy of the data folder, apart from the network. */
export const rehearseOnCopy: Incident = async (scene) => {
  const { world, chance } = scene;
  const node = chance.pick(world.nodes) as NodeMachine;
  await addDisks(scene, node);
  const file = await createFileOwner(scene, node, chance.is(0.5));
  if (file === undefined) return;
  const blob = computeTextBlobId(file.text);
  if (chance.is(0.5)) await world.until(node.stop());
  const copy = world.copyOf(node);
  world.cutOff(copy);
  await world.until(copy.start());
  await world.until(copy.command('storage-add', { folder: copy.folder }));
  for (const { path } of node.disks) await world.until(copy.command('storage-empty', { folder: path, wait: false }));
  await world.pass(MOVE_MS);
  if (!node.isRunning) await world.until(node.start());
  const states = await listStates(scene, node);
  copy.burn();
  const broken = (what: string) => new InvariantViolation('storage has one owner', what, [node.name, copy.name]);
  if (!node.hasFile(blob)) throw broken(`${copy.name} has deleted a file of ${node.name}`);
  if (states.includes('read-only')) throw broken(`${copy.name} has locked out ${node.name}`);
  await world.pass(5000);
};

/** The disks of a stopped holder die with a user's file, and are abandoned. The holder has no space to fetch it again. */
export function abandonDisks({ isLocalOnly }: { isLocalOnly: boolean }): Incident {
  return async (scene) => {
    const { world, chance } = scene;
    const isPair = (one: NodeMachine, other: NodeMachine) =>
      one !== other && (one.institution === other.institution) === isLocalOnly;
    const home = chance.pick(world.nodes.filter((one) => world.nodes.some((other) => isPair(one, other))));
    const file = home && (await createFileOwner(scene, home, isLocalOnly));
    if (home === undefined || file === undefined) return;
    const blob = computeTextBlobId(file.text);
    const holder = world.nodes.find((one) => isPair(home, one) && one.hasBlob(blob));
    if (holder === undefined) return;
    await addDisks(scene, holder);
    await world.pass(MOVE_MS);
    await world.until(holder.stop());
    removeAddedDisks(holder, blob);
    world.trace.step(`the disks of ${holder.name} die, and are abandoned`);
    holder.options['storage.minFreeBytes'] = Number.MAX_SAFE_INTEGER;
    await world.until(holder.start());
    await world.pass(NOTICE_MS);
    const shown = await world.until(
      home.ask(async ({ log, replication }) => {
        const view = await log.view(file.user.account as string);
        const record = view.get('dataset', file.dataset);
        return record && replication.durability(view, record);
      }),
    );
    if (shown?.holders.some(({ peer }) => peer === holder.key.peerId) && !holder.hasBlob(blob)) {
      const what = `${home.name} still counts the copy that ${holder.name} has lost`;
      throw new InvariantViolation('a lost copy stops counting', what, [home.name, holder.name]);
    }
    holder.options['storage.minFreeBytes'] = 0;
    await world.until(holder.command('option', { name: 'storage.minFreeBytes', value: 0 }));
    if (chance.is(0.3)) await scene.drain(home);
  };
}

/** Does what `storage remove --abandon` does at a stopped node. All files but `lost` go to the data folder, as they may be last copies. */
export function removeAddedDisks(node: NodeMachine, lost?: string): void {
  const filter = (path: string) => basename(path) !== lost;
  for (const { path, root } of node.disks.splice(0)) {
    for (const fan of BlobCommitter.fans())
      cpSync(`${root}/${fan}`, `${node.folder}/blobs/${fan}`, {
        recursive: true,
        force: false,
        preserveTimestamps: true,
        filter,
      });
    rmSync(path, { recursive: true });
  }
  updateBlobLocations(node.folder, { added: [] });
}

/** The disk with the most free space, or each added one, refuses files. */
export const refuseFiles: Incident = async (scene) => {
  const { world, chance } = scene;
  const node = chance.pick(world.nodes) as NodeMachine;
  await addDisks(scene, node);
  const refusing = node.disks.slice(0, chance.int(1, DISKS + 1));
  for (const disk of refusing) disk.isRefusing = true;
  world.trace.step(`${refusing.length} disks of ${node.name} refuse files`);
  const file = await createFileOwner(scene, node, chance.is(0.5));
  if (file !== undefined) {
    const view = await world.until(node.ask(({ log }) => log.view(file.user.account as string)));
    const record = view.get('dataset', file.dataset);
    const state = record && getDatasetContent(view, record)?.state;
    const [reported] = await listStates(scene, node);
    if (state !== 'ok' || reported !== 'refusing') {
      const what = `an upload at ${node.name} is ${state ?? 'unfinished'}, and the disk is shown as ${reported}`;
      throw new InvariantViolation('a refusing disk is avoided', what, [node.name]);
    }
  }
  for (const disk of refusing) disk.isRefusing = false;
};
