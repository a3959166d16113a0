/** Tells a newcomer which institutions name the domain of their address, and which would admit them. Pure. */
import { matchesEmailDomain } from '../../protocol/runtime/text/email-domain.js';
import type { CoordinatorPeerView, PeerRecord } from './peer.js';

/** How a node would take the newcomer, the best first. */
const ADMISSIONS = ['password', 'own-sign-in', 'other-domains', 'closed'] as const;
type Admission = (typeof ADMISSIONS)[number];

export interface InstitutionOffer {
  name: string;
  /** The PeerId of its best node for this newcomer. */
  node: string;
  admission: Admission;
  /** Whether it has sign-in methods of its own, also beside passwords. */
  hasOwnSignIn: boolean;
  namesDomain: boolean;
  /** Whether that node can take a registration now. */
  isAvailable: boolean;
  /** The address of its directory's or proxy's sign-in, which does not work through the network's address. */
  signInUrl: string | null;
}

/**
 * Lists one offer for each institution: those that name the domain first, and otherwise in the order of `ranked`, which
 * holds the PeerIds of the nearest nodes. Without a domain, every domain rule counts as met.
 */
export function listInstitutionOffers(
  peers: readonly CoordinatorPeerView[],
  ranked: readonly string[],
  domain: string | undefined,
): InstitutionOffer[] {
  const places = new Map(ranked.map((peer, at) => [peer, at]));
  const distance = ({ node }: InstitutionOffer) => places.get(node) ?? ranked.length;
  const rank = ({ admission, isAvailable }: InstitutionOffer) =>
    2 * ADMISSIONS.indexOf(admission) + Number(!isAvailable);
  const ofNodes = peers
    .filter(({ record }) => !['joined', 'drained', 'revoked'].includes(record.state))
    .map((peer) => toOffer(peer, domain))
    .sort((a, b) => rank(a) - rank(b) || distance(a) - distance(b));
  const offers = new Map<string, InstitutionOffer>();
  for (const offer of ofNodes) {
    const best = offers.get(offer.name) ?? offer;
    offers.set(offer.name, { ...best, namesDomain: best.namesDomain || offer.namesDomain });
  }
  return [...offers.values()].sort(
    (a, b) => Number(b.namesDomain) - Number(a.namesDomain) || distance(a) - distance(b),
  );
}

export function namesEmailDomain({ signUp }: Pick<PeerRecord, 'signUp'>, domain: string): boolean {
  return matchesEmailDomain(domain, signUp?.domains ?? []);
}

function toOffer({ record, routable, awayUntil }: CoordinatorPeerView, domain: string | undefined): InstitutionOffer {
  return {
    name: record.name,
    node: record.peerId,
    admission: getAdmission(record, domain),
    hasOwnSignIn: record.signUp?.hasOwnSignIn ?? false,
    namesDomain: domain !== undefined && namesEmailDomain(record, domain),
    isAvailable: routable && record.state === 'serving' && awayUntil === undefined,
    signInUrl: record.signInUrl ?? null,
  };
}

function getAdmission(record: PeerRecord, domain: string | undefined): Admission {
  // The rules are unknown until the node's first heartbeat. The node rejects a newcomer itself if they forbid it.
  const { takesPasswords = true, hasOwnSignIn, domains } = record.signUp ?? {};
  if (!takesPasswords && !hasOwnSignIn) return 'closed';
  if (domains && domain !== undefined && !namesEmailDomain(record, domain)) return 'other-domains';
  return takesPasswords ? 'password' : 'own-sign-in';
}
