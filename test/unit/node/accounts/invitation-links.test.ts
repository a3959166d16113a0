/** An invitation's link leads to the node that has issued it, from any machine that can reach that node. */
import { expect, it } from 'vitest';
import { createInvitationLinker } from '../../../../node/app/invitation-links.js';

const NETWORK = 'https://network.example';

it.each([
  ['https://uni.example/', NETWORK, 'https://uni.example/user/invitation?token=a'],
  ['listen', NETWORK, 'http://192.0.2.1:8080/user/invitation?token=a'],
  [null, undefined, 'http://192.0.2.1:8080/user/invitation?token=a'],
  [null, NETWORK, `${NETWORK}/network/institution?node=peer&to=/user/invitation%3Ftoken%3Da`],
])('with the public URL %s and the network %s, it is %s', (publicUrl, networkUrl, link) => {
  const core = {
    options: { publicUrl },
    membership: { record: networkUrl && { networkUrl } },
    key: { peerId: 'peer' },
  };
  const linkTo = createInvitationLinker(core as never, () => 'http://192.0.2.1:8080');
  expect(linkTo('/user/invitation?token=a')).toBe(link);
});
