import { expect, it } from 'vitest';
import { describeMissingFile } from '../../../protocol/risk/assessment.js';

it("says in whole sentences why a dataset's file is missing", () => {
  expect(describeMissingFile({ is: 'nowhere' })).toMatch(/^Lost, because no node has an intact copy\. Upload /);
  expect(describeMissingFile({ is: 'down', node: 'Lyon' })).toMatch(/^Unavailable until Lyon is back\. .* unless /);
});
