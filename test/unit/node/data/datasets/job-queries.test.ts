import { expect, it } from 'vitest';
import { selectJobs } from '../../../../../node/data/datasets/job-queries.js';
import { type LogEntryType, logEntryToRecordPatches } from '../../../../../protocol/account/entries.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { formatHybridTime } from '../../../../../protocol/log/hybrid-clock.js';
import { MaterialisedAccountView } from '../../../../../protocol/log/view.js';

const [FIRST, SECOND, HISTORY] = ['00000000000000a1', '00000000000000a2', '00000000000000b1'];

it('orders jobs by update time even if all entries were applied at the same time', () => {
  const view = new MaterialisedAccountView('00000000000000c1');
  const write = (type: LogEntryType, ms: number, payload: JsonObject) => {
    for (const patch of logEntryToRecordPatches(type, payload))
      view.apply(patch, `${formatHybridTime(ms, 0)}1111111111111111`, 1000);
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
