/** The real rule for the versions of programs, for tests that build a resolver by hand. */
import { ProgramVersionCache } from '../../node/toolbox/requirements/program-versions.js';
import type { ProgramVersionPolicy } from '../../node/toolbox/requirements/requirements.js';

/** With `acceptsAll`, it is that of an administrator who has run `tool accept --all`. No program is started. */
export function createVersionPolicy({ acceptsAll = false } = {}): ProgramVersionPolicy {
  return { cache: new ProgramVersionCache({ path: '' }), mayAsk: false, isAccepted: () => acceptsAll };
}
