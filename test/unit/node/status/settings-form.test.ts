import { expect, it } from 'vitest';
import { describeSettingsForm, explainSaveFailure, parseSettingsForm } from '../../../../node/status/settings-form.js';
import { dataFolderErrors } from '../../../../protocol/runtime/data-folder.js';
import { describeError } from '../../../../protocol/runtime/errors.js';

const TYPED = {
  'jobs.slots': '5',
  'replication.maxBytesPerSecond': '0.1',
  'replication.hours': '22:00-06:00',
  'storage.capacityBytes': '',
};

it("converts typed texts to the options' units, and back", () => {
  const values = parseSettingsForm(TYPED);
  expect(Object.values(values)).toEqual([5, 100_000, '22:00-06:00', null]);
  expect(describeSettingsForm(values).map(({ text }) => text)).toEqual(Object.values(TYPED));
  expect(parseSettingsForm({ 'storage.capacityBytes': ' 1.1 ' })).toEqual({ 'storage.capacityBytes': 1_100_000_000 });
});

it.each([
  ['jobs.slots', ['0', '2.5', '', '10001', '0x10'], '“Job slots” must be a whole number from 1 to 10000.'],
  [
    'replication.maxBytesPerSecond',
    ['0', '0.09', '-1', '1,5', 'fast'],
    '“Replication limit, MB/s” must be 0.1 or more, written like 12.5, or empty.',
  ],
  ['replication.hours', ['night'], '“Hours for additional copies” must be two times such as 22:00-06:00, or empty.'],
  ['storage.capacityBytes', ['9'.repeat(9)], '“Space for other nodes, GB” is too large; leave it empty for no limit.'],
])("rejects a wrong %s in the form's words and units", (option, texts, message) => {
  for (const text of texts) expect(() => parseSettingsForm({ ...TYPED, [option]: text }), text).toThrow(message);
});

it('names every wrong field at once', () => {
  const wrong = Object.fromEntries(Object.keys(TYPED).map((option) => [option, 'x']));
  expect(() => parseSettingsForm(wrong)).toThrow(/Job slots.*Replication limit.*Hours for.*Space for.*or empty\.$/);
});

it("explains a full disk without the command line's remedy", () => {
  expect(describeError(explainSaveFailure(dataFolderErrors('no-space', { folder: '/srv/galaxy' })))).toBe(
    "The node cannot write its configuration file. The disk that holds /srv/galaxy is full. Ask the machine's administrator to correct that, and save again.",
  );
});
