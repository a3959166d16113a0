import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { SecretCipher } from '../../../../node/accounts/auth/api-keys.js';
import { ViewerLinks } from '../../../../node/accounts/auth/viewer-links.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { findDisplayApplications, formatViewerUrl } from '../../../../node/formats/datatypes/display-applications.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import type { AccountLogWriteLease } from '../../../../protocol/log/account-log.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { redactSecrets } from '../../../../protocol/runtime/logging/redaction.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../protocol/trust/lease.js';
import { signToken } from '../../../../protocol/trust/signed.js';
import { formatReportFolder, formatViewerLinkPath } from '../../../../protocol/wire/viewer-links.js';

const account = '0123456789abcdef';
const coordinator = await NodeKey.generate();
const sealer = new SecretCipher(randomBytes(32), { random: systemRandom });

/** Creates a member that has the network's key, and a link that this member issued. */
async function createMember({ state = { now: 0 }, hasLease = false, admitsOthers = true } = {}) {
  const signer = await NodeKey.generate();
  const view = { account, get: () => state } as unknown as AccountView;
  const lease = { epoch: 1, token: issueLease(coordinator, { account, epoch: 1, node: signer.peerId }, 0) };
  const links = new ViewerLinks({
    clock: { ...systemClock, now: () => state.now },
    signer,
    sealer,
    leases: { current: () => (hasLease ? (lease as AccountLogWriteLease) : undefined) },
    trust: () => ({ issuers: [signer.peerId], coordinator: coordinator.peerId, admits: () => admitsOthers }),
    accountLog: { view: async () => view },
    mustBeHere: async () => {},
    isErased: () => false,
  });
  return { links, signer, lease, token: links.issue(view, { dataset: 'one', files: {} }) };
}

it('accepts the viewer link of a former home, but not that of another member or a revoked one', async () => {
  const { links } = await createMember();
  const { token } = await createMember({ hasLease: true });
  expect((await links.open(account, token))?.grant.dataset).toBe('one');
  expect(await links.open(account, (await createMember()).token)).toBeUndefined();
  expect(await (await createMember({ admitsOthers: false })).links.open(account, token)).toBeUndefined();
  expect(await links.open(account, 'nonsense')).toBeUndefined();
});

it.each([{ now: 24 * 3_600_000 }, { sessionsNotBefore: 1 }, { deleted: true }])(
  'a viewer link is never logged, and ends with %j',
  async (change) => {
    const state = { now: 0 };
    const { links, token } = await createMember({ state });
    expect(redactSecrets(formatViewerLinkPath(account, token, 'a'))).toBe(
      formatViewerLinkPath(account, '[redacted]', 'a'),
    );
    expect((await links.open(account, token))?.grant.dataset).toBe('one');
    Object.assign(state, change);
    expect(await links.open(account, token)).toBeUndefined();
  },
);

const session = { account, id: 'a'.repeat(16), issuedAt: 0 };

it("a report's token opens one dataset for an hour, is never logged, and is no viewer link", async () => {
  const state = { now: 0 };
  const { links, token: viewerToken } = await createMember({ state });
  const withSecret = { ...session, csrf: 'secret' };
  for (const grant of [{ session: withSecret }, {}]) {
    state.now = 0;
    const { reader, token } = links.issueForReport({ dataset: 'one', links: [], ...grant });
    expect(redactSecrets(`${formatReportFolder(reader, 'one')}${token}/a.png`)).toMatch(/\/\[redacted\]\/a\.png$/);
    expect(links.openForReport(reader, 'one', token)).toMatchObject({ dataset: 'one' });
    expect(JSON.stringify(links.openForReport(reader, 'one', token))).not.toContain('secret');
    expect([links.openForReport(reader, 'two', token), await links.open(reader, token)]).toEqual([
      undefined,
      undefined,
    ]);
    state.now = 3_600_000;
    expect(links.openForReport(reader, 'one', token)).toBeUndefined();
  }
  expect(links.openForReport(account, 'one', viewerToken)).toBeUndefined();
});

it("accepts a report's token from a former home only for the account of its lease", async () => {
  const { links } = await createMember();
  const { signer, lease } = await createMember({ hasLease: true });
  const openFor = (claimed: string) => {
    const content = { dataset: 'one', links: [], session: { ...session, account: claimed }, expiresAt: 1 };
    const sealed = sealer.seal(JSON.stringify(content), `report link ${account}`);
    return links.openForReport(account, 'one', signToken(signer, 'viewer-link', { sealed, lease: lease.token }));
  };
  expect([openFor(account)?.dataset, openFor('f'.repeat(16))]).toEqual(['one', undefined]);
});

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
