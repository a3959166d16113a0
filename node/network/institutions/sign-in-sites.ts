/** Chooses the node to which each institution's users are sent for its own login. Pure. */
import type { PeerStatus } from '../../../protocol/calls/register.js';
import type { SignInSite } from '../../accounts/vouching/password-rules.js';

type SiteStatus = Pick<PeerStatus, 'peerId' | 'state' | 'routable' | 'signInUrl'>;

/** Prefers a node that responds and stays. One that is merely down still counts, because it may return. */
export function selectSignInSites(
  statuses: readonly SiteStatus[],
  institutionOf: (peer: string) => string | undefined,
): SignInSite[] {
  const rank = ({ routable, state }: SiteStatus) => 2 * Number(routable) + Number(state === 'serving');
  const offering = statuses.filter(({ signInUrl, state }) => signInUrl && state !== 'drained' && state !== 'revoked');
  const sites = new Map<string, SignInSite>();
  for (const { peerId, signInUrl = '' } of offering.sort((a, b) => rank(a) - rank(b))) {
    const institution = institutionOf(peerId);
    // Parsing encodes the characters that would be markup in the sign-in form's messages.
    const url = URL.parse(signInUrl)?.href.replace(/\/$/, '');
    if (institution !== undefined && url !== undefined) sites.set(institution, { institution, url });
  }
  return [...sites.values()].sort((a, b) => a.institution.localeCompare(b.institution));
}
