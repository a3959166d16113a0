/** Pure decision on whether two machines may exchange anything, given their statements. */
import type { ReleaseStatement } from '../calls/release.js';
import type { DomainError } from '../runtime/errors.js';
import { findVersionMismatch, GATED_RELEASE } from '../wire/versions.js';
import { releaseErrors } from './errors.js';

export interface NamedRelease extends Pick<ReleaseStatement, 'version' | 'gate'> {
  /** The subject of a sentence, such as a member's name. */
  name: string;
  oldest?: string | undefined;
}

/** Returns why the two must stay apart, or undefined. Each has already stored the other's token, if there was one. */
export function findReleaseRefusal(own: NamedRelease, other: NamedRelease): DomainError | undefined {
  const mismatch = findVersionMismatch(own, other);
  if (mismatch !== undefined) {
    const { behind, version, needed } = mismatch;
    const { name } = behind === 'own' ? own : other;
    const code = needed === GATED_RELEASE ? 'gate-open' : 'too-old';
    return releaseErrors(code, { name, version, needed });
  }
  const [opened, unopened] = own.gate === undefined ? [other, own] : [own, other];
  if (opened.gate === undefined || unopened.gate !== undefined) return undefined;
  return releaseErrors('gate-shut', { name: opened.name, needed: opened.gate.release });
}
