/** Tests copying an anonymous user's data to the account that the user signs in to. */
import { afterEach, expect, it } from 'vitest';
import { prepareAnonymousDataCopy } from '../../../../node/accounts/anonymous-data-copy.js';
import {
  ACCOUNT,
  datasetCreated,
  HISTORY,
  historyCreated,
  openTestLog,
  removeTestLogs,
} from '../../../fixtures/protocol/log/fixture.js';

const OTHER = '00000000000000a2';
const [DATASET, PAGE, KEY] = ['00000000000000d1', '00000000000000e1', '00000000000000f1'];

afterEach(removeTestLogs);

it('copies all records except account-level ones, and gives them new ids', async () => {
  const { log } = await openTestLog();
  await log.append(ACCOUNT, () => [
    historyCreated(),
    datasetCreated(DATASET, 1),
    { type: 'page.created', payload: { id: PAGE, createdAt: 1, title: `of ${DATASET}`, history: HISTORY } },
    { type: 'key.created', payload: { id: KEY, hash: 'f'.repeat(64), sealed: 'x', createdAt: 1 } },
  ]);
  const drafts = await prepareAnonymousDataCopy(log, ACCOUNT, OTHER);
  const { view } = await log.append(OTHER, drafts);
  const [[history], [dataset], [page]] = [[...view.list('history')], [...view.list('dataset')], [...view.list('page')]];
  expect(dataset?.history).toBe(history?.id);
  expect(page).toMatchObject({ title: `of ${dataset?.id}`, history: history?.id });
  expect([...view.list('key')]).toEqual([]);
  const reusedIds = [HISTORY, DATASET, PAGE].filter((id) => JSON.stringify([history, dataset, page]).includes(id));
  expect(reusedIds).toEqual([]);
  expect(drafts(view)).toEqual([]);
});
