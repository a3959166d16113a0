import { expect, it } from 'vitest';
import { getLogPartnerCount } from '../../../../../node/app/member-services.js';

it('so many nodes follow a log that what has enough copies can be called safe without the repository', () => {
  expect([1, 2, 3, 5].map(getLogPartnerCount)).toEqual([2, 2, 3, 5]);
});
