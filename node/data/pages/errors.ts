/** What can go wrong with pages. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const pageErrors = defineErrors('pages', {
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} here.', mend: 'Check the id.' },
  'not-accessible': {
    kind: 'forbidden',
    say: 'Page is not accessible by user.',
    mend: 'If you were sent a link to it, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': { kind: 'not-owner', say: 'You do not own this page.', mend: '' },
  'no-title': { kind: 'bad-request', say: 'A page needs a title.', mend: 'Send a title that is not empty.' },
  'no-content': { kind: 'bad-request', say: 'The text of the page is missing.', mend: 'Send it as "content".' },
  'too-large': {
    kind: 'too-large',
    say: 'The page has {characters} characters, and a page may have {max}.',
    mend: 'Split it into several pages.',
  },
  'too-many': { kind: 'bad-request', say: 'There are {max} pages already.', mend: 'Add to one of them.' },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The address "{slug}" cannot be used.',
    mend: 'Use lower-case letters, digits and single hyphens.',
  },
  'slug-taken': {
    kind: 'bad-request',
    say: 'The address "{slug}" is used by another of your pages.',
    mend: 'Choose another.',
  },
});
