import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { SecretCipher } from '../../../../node/accounts/auth/api-keys.js';
import { ViewerLinks } from '../../../../node/accounts/auth/viewer-links.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { findDisplayApplications, formatViewerUrl } from '../../../../node/formats/datatypes/display-applications.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { redactSecrets } from '../../../../protocol/runtime/logging/redaction.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { formatViewerLinkPath } from '../../../../protocol/wire/viewer-links.js';

it.each([{ now: 24 * 3_600_000 }, { sessionsNotBefore: 1 }, { deleted: true }])(
  'a viewer link is never logged, and ends with %j',
  async (change) => {
    const account = '0123456789abcdef';
    const state = { now: 0 };
    const view = { account, get: () => state } as unknown as AccountView;
    const links = new ViewerLinks({
      clock: { ...systemClock, now: () => state.now },
      sealer: new SecretCipher(randomBytes(32), { random: systemRandom }),
      accountLog: { view: async () => view },
      mustBeHere: async () => {},
    });
    const token = links.issue(view, { dataset: 'one', files: {} });
    expect(redactSecrets(formatViewerLinkPath(account, token, 'a'))).toBe(
      formatViewerLinkPath(account, '[redacted]', 'a'),
    );
    expect((await links.open(account, token))?.grant.dataset).toBe('one');
    Object.assign(state, change);
    expect(await links.open(account, token)).toBeUndefined();
  },
);

it("offers UCSC only for its genome builds, and keeps a dataset's name inside the track line", () => {
  const bam = createDatatypes().get('bam');
  expect(findDisplayApplications(bam, '?').map(({ id }) => id)).toEqual(['igv_bam']);
  const [url = ''] = findDisplayApplications(bam, 'hg38').map((one) =>
    formatViewerUrl(one, 'URL', { name: 'a"\nb', genomeBuild: 'hg38' }),
  );
  expect(Object.fromEntries(new URL(url).searchParams)).toEqual({
    db: 'hg38',
    hgct_customText: 'track type=bam name="a__b" bigDataUrl=URL',
  });
});
