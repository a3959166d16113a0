/** Invariants about the files of a user's datasets. The network must have settled. */
import { getTextPeek } from '../../node/formats/datatypes/peek.js';
import { withoutPeek } from '../../protocol/account/peeks.js';
import { getDatasetContent } from '../../protocol/account/records.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { InvariantViolation, readDatasetTextAt, requireSingleHomeNode } from './checks.js';
import { computeTextBlobId } from './executor.js';
import type { SimUser } from './user.js';
import type { SimCluster } from './world.js';

async function listFinishedDatasets(world: SimCluster, user: SimUser) {
  const home = await requireSingleHomeNode(world, user);
  const view = await home.ask(({ log }) => log.view(user.account as string));
  const datasets = [...view.list('dataset')].flatMap((record) => {
    const content = record.purged ? undefined : getDatasetContent(view, record);
    return content?.state === 'ok'
      ? [{ record, content, files: content.files, what: `${record.name} in the account of ${user.name}` }]
      : [];
  });
  return { home, view, datasets };
}

/** Checks that the holders named for a safe dataset have its files on their disks. Reading would add copies, so run it first. */
export async function checkNamedHolders(world: SimCluster, user: SimUser): Promise<void> {
  if (user.account === undefined) return;
  const { home, view, datasets } = await listFinishedDatasets(world, user);
  for (const { record, files, what } of datasets) {
    const { state, holders, copies } = await home.ask(({ replication }) => replication.durability(view, record));
    if (state !== 'safe' || files.length === 0) continue;
    // A holder that has left is no machine any more, and does not count.
    const machines = [...world.nodes, world.coordinator].filter(({ key }) =>
      holders.some(({ peer }) => peer === key.peerId),
    );
    const lacking = machines.filter((machine) =>
      files.some(({ blob }) => !machine.hasBlob(blob) && world.watch.damaged.get(blob)?.machine !== machine),
    );
    if (lacking.length === 0 && machines.length >= copies) continue;
    const [named, without] = [machines, lacking].map((some) => some.map(({ name }) => name).join(', ') || 'none');
    const message = `${home.name} reports ${what} as safe; named holders: ${named}; without the file: ${without}`;
    throw new InvariantViolation('safe data is on the named disks', message, [home.name]);
  }
}

/** Reads every dataset in state `ok`, however it came about, and compares the bytes with the hash in its record. */
export async function checkDatasetsReadable(world: SimCluster, user: SimUser): Promise<void> {
  if (user.account === undefined) return;
  const { home, view, datasets } = await listFinishedDatasets(world, user);
  for (const { record, content, files, what } of datasets) {
    const blob = files[0]?.blob;
    // The home cannot detect a corrupt file before its next scrub.
    if (blob === undefined || world.watch.isWrongAt(home, blob)) continue;
    const broken = (why: string) =>
      new InvariantViolation('every ok dataset can be read', `${what}: ${why}`, [home.name]);
    // Before the read, which would bring the file to the home.
    const [shown] = await home.ask(({ datasets: all }) =>
      all.peeks.fill(view.account, [all.get(view, record.id)], 'archive'),
    );
    const text = await readDatasetTextAt(home, view, record.id).catch((error: unknown) => {
      throw isDomainError(error) ? broken(error.message) : error;
    });
    if (computeTextBlobId(text ?? '') !== blob) throw broken('its content differs');
    if (withoutPeek(content) !== content) throw broken('its first lines are in the log');
    const peek = shown?.content?.peek;
    if (content.peek === '' && peek !== getTextPeek(text ?? '')) throw broken(`its peek is "${peek}"`);
  }
}

export const FILE_INVARIANT_CHECKS = [checkNamedHolders, checkDatasetsReadable];
