import { expect, it } from 'vitest';
import { completeRanges } from '../../../../node/accounts/ldap/connection.js';

const entryOf = (values: Record<string, string[]>) => ({ dn: 'cn=ada', values: new Map(Object.entries(values)) });
const FIRST = entryOf({ cn: ['ada'], 'memberof;range=0-1': ['a', 'b'] });

it('joins the ranges in which Active Directory sends a long attribute', async () => {
  const ranges = new Map([
    ['memberof;range=2-*', entryOf({ 'memberof;range=2-3': ['c', 'd'] })],
    ['memberof;range=4-*', entryOf({ 'memberof;range=4-*': ['e'] })],
  ]);
  const whole = await completeRanges(FIRST, async (_, attribute) => ranges.get(attribute));
  expect(whole).toEqual(entryOf({ cn: ['ada'], memberof: ['a', 'b', 'c', 'd', 'e'] }));
});

it('takes missing or endless ranges for a failure of the directory, and not for fewer groups', async () => {
  for (const rest of [undefined, FIRST])
    await expect(completeRanges(FIRST, async () => rest)).rejects.toMatchObject({ code: 'ldap/away' });
});
