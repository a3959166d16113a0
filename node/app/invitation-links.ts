/** Builds the links of invitations. They must lead to this node, which alone accepts them. */
import { buildInstitutionUrl } from '../../protocol/wire/network-visit.js';
import type { NodeCore } from './core.js';

export function createInvitationLinker(
  { options, membership, key }: Pick<NodeCore, 'options' | 'membership' | 'key'>,
  getListenUrl: () => string,
): (path: string) => string {
  return (path) => {
    const { publicUrl } = options;
    const network = publicUrl === null ? membership.record?.networkUrl : undefined;
    const base = (network ?? (publicUrl === 'listen' ? null : publicUrl) ?? getListenUrl()).replace(/\/+$/, '');
    return network === undefined ? base + path : buildInstitutionUrl(base, key.peerId, path);
  };
}
