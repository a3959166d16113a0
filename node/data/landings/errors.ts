/** What can go wrong with landing requests. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const landingErrors = defineErrors('landings', {
  'not-found': {
    kind: 'not-found',
    say: 'There is no landing request {uuid} here.',
    mend: 'It may be too old: follow the link of the web site again.',
  },
  'must-claim': {
    kind: 'conflict',
    say: 'The landing request {uuid} must be claimed before it is used.',
    mend: 'Claim it by POST, or open the link of the web site.',
  },
  claimed: {
    kind: 'forbidden',
    say: 'The landing request {uuid} has been claimed already.',
    mend: 'Follow the link of the web site again.',
  },
  'not-yours': { kind: 'forbidden', say: 'Somebody else has claimed the landing request {uuid}.', mend: '' },
  'no-secret': {
    kind: 'bad-request',
    say: 'The landing request {uuid} is claimed with its client_secret, which is missing.',
    mend: 'Open the whole link of the web site.',
  },
  'wrong-secret': {
    kind: 'forbidden',
    say: 'That is not the client_secret of the landing request {uuid}.',
    mend: 'Open the whole link of the web site.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The landing request has {bytes} bytes; this node takes {bytesMax}.',
    mend: 'Name fewer files in one request.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'Too many landing requests wait to be claimed on this node.',
    mend: 'Try again later.',
  },
});
