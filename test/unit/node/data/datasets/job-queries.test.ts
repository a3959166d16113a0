import { expect, it } from 'vitest';
import { selectJobs } from '../../../../../node/data/datasets/job-queries.js';
import { type EntryType, patchesOf } from '../../../../../protocol/account/entries.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { hybridTime } from '../../../../../protocol/log/hybrid-clock.js';
import { FoldedView } from '../../../../../protocol/log/view.js';

const [FIRST, SECOND, HISTORY] = ['00000000000000a1', '00000000000000a2', '00000000000000b1'];

it('orders jobs by their last change also where all of them came at once', () => {
  const view = new FoldedView('00000000000000c1');
  const write = (type: EntryType, ms: number, payload: JsonObject) => {
    for (const patch of patchesOf(type, payload)) view.apply(patch, `${hybridTime(ms, 0)}1111111111111111`, 1000);
  };
  const submit = (id: string, ms: number) =>
    write('job.submitted', ms, {
      ...{ id, tool: 'cat1', toolVersion: '1', history: HISTORY, params: {}, inputs: {}, outputs: {}, createdAt: ms },
    });
  const end = (id: string, ms: number) =>
    write('job.outcome', ms, {
      id,
      epoch: 1,
      attempt: 1,
      state: 'ok',
      executor: 'here',
      exitCode: 0,
      commandLine: '',
      stdout: '',
      stderr: '',
      startedAt: null,
      endedAt: ms,
      outputs: {},
    });
  submit(FIRST, 1);
  submit(SECOND, 2);
  end(SECOND, 3);
  end(FIRST, 4);
  const ids = (orderBy: 'update_time' | 'create_time') => selectJobs(view, { orderBy }, () => 'ok').map(({ id }) => id);
  expect(ids('update_time')).toEqual([FIRST, SECOND]);
  expect(ids('create_time')).toEqual([SECOND, FIRST]);
});
