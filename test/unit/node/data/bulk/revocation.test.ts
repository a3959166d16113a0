/** Tests requests that take access away while a long change of the same history is under way. */
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { createShareableItemDeps } from '../../../../../node/app/data-services.js';
import { BulkAccountLogWriteService } from '../../../../../node/data/bulk/changes.js';
import { BULK_CHANGE_BATCH_WRITE_COST_MAX } from '../../../../../node/data/bulk/plan.js';
import { NO_LIVE_JOB_STATES } from '../../../../../node/data/datasets/item-info.js';
import { Histories } from '../../../../../node/data/histories/histories.js';
import type { AccountLog } from '../../../../../protocol/log/account-log.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi } from '../../../../fixtures/node/api/data-api.js';
import {
  datasetCreated,
  HISTORY,
  historyCreated,
  singleFileContent,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { eventually } from '../../../../support/stand-alone.js';

afterEach(closeTestApis);

const IDS = Array.from({ length: 4 * BULK_CHANGE_BATCH_WRITE_COST_MAX }, (_, index) => toHexEntityId(0x1000 + index));
const LAST = IDS.at(-1) as string;

/** Ana has restricted the datasets of a history that she has published and shared with Bob. */
async function openStudy() {
  const api = await openTestApi();
  const [ana, bob] = [(await api.user('ana')).account, (await api.user('bob')).account];
  const { log, store, leases, ids } = api.core;
  const { view } = await log.append(ana, () => [
    historyCreated(),
    { type: 'history.updated', payload: { id: HISTORY, published: true } },
    { type: 'history.shared', payload: { id: HISTORY, with: { [bob]: 'bob@example.org' } } },
    ...IDS.map((id, at) => datasetCreated(id, at + 1, { content: singleFileContent('a-blob'), access: [ana] })),
  ]);
  const gate = { heldAppend: 0, reached: Promise.withResolvers<void>(), opened: Promise.withResolvers<void>() };
  let appends = 0;
  const append: AccountLog['append'] = async (...given) => {
    if (++appends === gate.heldAppend) {
      gate.reached.resolve();
      await gate.opened.promise;
    }
    return log.append(...given);
  };
  const changes = new BulkAccountLogWriteService({
    ...{ log: { append }, store, leases, ids, secrets: undefined },
    ...{ whenHere: async () => {}, clock: systemClock, logger: silentLogger },
  });
  onTestFinished(() => changes.stop());
  const histories = new Histories({ ...createShareableItemDeps(api.core), activity: NO_LIVE_JOB_STATES, changes });
  /** Starts a change, and holds it after `slices` slices. `finish` lets it go on. */
  async function hold(start: () => Promise<unknown>, slices = 0) {
    gate.heldAppend = appends + 2 + slices;
    const change = start();
    await gate.reached.promise;
    return { finish: () => Promise.all([change, gate.opened.resolve()]) };
  }
  const readHistory = () => view.get('history', HISTORY);
  return { ana, bob, log, view, changes, histories, sharing: histories.sharing, hold, readHistory };
}

it('a restriction prevails over an earlier request that opens all datasets of the history', async () => {
  const { ana, bob, view, sharing, hold } = await openStudy();
  const opening = await hold(() => sharing.openDatasets(ana, HISTORY));
  const restricting = sharing.setPermissions({ view, admin: false }, view, LAST, { access: [bob] });
  await eventually('the restriction applies', async () => view.get('dataset', LAST)?.access?.[0] === bob);
  await Promise.all([opening.finish(), restricting]);
  expect([IDS.at(-2), LAST].map((id) => view.get('dataset', id ?? '')?.access)).toEqual([[], [bob]]);
});

it('a restriction prevails over an earlier request that opens the datasets of a page', async () => {
  const { ana, bob, view, sharing, hold } = await openStudy();
  const opening = await hold(() => sharing.openEmbedded(ana, IDS, 'all'));
  const restricting = sharing.setPermissions({ view, admin: false }, view, LAST, { access: [bob] });
  await eventually('the restriction applies', async () => view.get('dataset', LAST)?.access?.[0] === bob);
  await Promise.all([opening.finish(), restricting]);
  expect([IDS.at(-2), LAST].map((id) => view.get('dataset', id ?? '')?.access)).toEqual([[], [bob]]);
});

it('a history is closed to its readers before an earlier change of it is done', async () => {
  const { ana, view, sharing, hold, readHistory } = await openStudy();
  const opening = await hold(() => sharing.openDatasets(ana, HISTORY));
  const unsharing = sharing.shareWith(ana, HISTORY, [], undefined);
  await eventually('Bob is removed', async () => Object.keys(readHistory()?.sharedWith ?? {}).length === 0);
  expect(readHistory()?.published).toBe(true);
  const closing = sharing.closeHistories(ana, HISTORY);
  await eventually('the history is private', async () => readHistory()?.published === false);
  const [wasShared] = await Promise.all([closing, unsharing, opening.finish()]);
  expect(wasShared).toBe(true);
  expect(view.get('dataset', LAST)?.access).toEqual([ana]);
});

it('a large history is closed to its readers before the change of its datasets is planned', async () => {
  const { ana, sharing, hold, readHistory } = await openStudy();
  await sharing.openDatasets(ana, HISTORY);
  const closing = await hold(() => sharing.closeHistories(ana, HISTORY));
  const { published, sharedWith } = readHistory() ?? {};
  await closing.finish();
  expect({ published, sharedWith }).toEqual({ published: false, sharedWith: {} });
});

it('a request that is refused while it waits lets no later change overtake the earlier one', async () => {
  const { ana, bob, log, view, changes, sharing, hold } = await openStudy();
  const opening = await hold(() => sharing.openDatasets(ana, HISTORY));
  const reader = { view: await log.view(bob), admin: false };
  await expect(sharing.setPermissions(reader, view, LAST, { access: [bob] })).rejects.toMatchObject({
    code: 'datasets/not-manageable',
  });
  const later = changes.write(ana, {
    name: 'restricting',
    subject: { action: 'Restricting', histories: [HISTORY] },
    steps: () => [{ type: 'dataset.updated', payload: { id: LAST, access: [ana] } }],
  });
  await Promise.all([opening.finish(), later]);
  expect(view.get('dataset', LAST)?.access).toEqual([ana]);
});

it('an administrator can copy a deleted history, but not while it is being purged', async () => {
  const { ana, bob, log, view, histories, hold } = await openStudy();
  const reader = { view: await log.view(bob), admin: true };
  const copy = () =>
    histories.copy(
      bob,
      { account: ana, view, record: histories.own(view, HISTORY) },
      { includeDeleted: false, reader },
    );
  await histories.delete(ana, HISTORY, { purge: false });
  await expect(copy()).resolves.toMatchObject({ deleted: false });
  const purging = await hold(() => histories.delete(ana, HISTORY, { purge: true }), 1);
  const outcome = await copy().catch((error: unknown) => error);
  await purging.finish();
  expect(outcome).toMatchObject({ code: 'histories/partly-purged' });
});
