/**
 * Withholds from a workflow's readers the links in its steps that carry a credential. Other queries stay, because public
 * data is often selected by one. The whole link is replaced: without its secret, it could deliver another file. Pure.
 */
import type { JsonValue } from '../../protocol/account/entry.js';
import { listSelectedTexts, mapSelectedTexts, WITHHELD_LINK_MARK } from '../../protocol/account/url-secrets.js';
import { mapWorkflowSteps, type WorkflowDefinition } from './definition.js';

const LINK = /\b(?:https?|s?ftps?|s3|zip):\/\/[^\s'"<>]+(?:'\w[^\s'"<>]*)*/gi;
/** A line that is one link, which downloads accept with spaces and quotes in its path. */
const LINK_LINE = /^[ \t]*(?:https?|s?ftps?|s3|zip):\/\/[^\s/]+\/.*/gim;
const QUOTED_LINK = /(?<=['"])(?:https?|s?ftps?|s3|zip):\/\/[^\s/'"]+\/[^'"\n]*(?:'\w[^'"\n]*)*/gi;
const LOGIN = /:\/\/(?!(?:anonymous|ftp)[:@])[^/?#]+@/i;
const PARAMETER = /[?&;#]([\w.-]{1,100})=([\w+/=.~:-]{4,})/g;
const SECRET_NAME =
  /(?:^|[_.-])(?:sig|key|pass|pwd|auth|authorization|sid|session|jwt|hmac)$|(?:token|secret|signature|passw(?:or)?d|credentials?|ticket|(?:api|access|auth)key|session_?id)$/i;
/** Parameters whose long values name public data. */
const SELECTOR_NAME = /(?:id|ids|name|file|path|ref|commit|version|accession|md5|sha\d*|checksum|rlkey)$/i;
const LONG_WORD = /[a-z0-9]{24,}/gi;

function hasCredential(link: string): boolean {
  // A link can contain another, percent-encoded one.
  const plain = link.replace(/%(?:25)?([0-9a-f]{2})/gi, (_, code) => String.fromCharCode(Number.parseInt(code, 16)));
  if (LOGIN.test(link) || LOGIN.test(plain)) return true;
  return [...plain.matchAll(PARAMETER)].some(
    ([, name = '', value = '']) =>
      SECRET_NAME.test(name) ||
      (!SELECTOR_NAME.test(name) && value.match(LONG_WORD)?.some((word) => /\d/.test(word) && /[a-z]/i.test(word))),
  );
}

function toWithheldLink(link: string): string {
  return WITHHELD_LINK_MARK + (/^\w+:\/\/(?:[^/?#]*@)?([\w.~:/-]*)/.exec(link)?.[1] ?? '');
}

/** Replaces the links with a credential in every text of a value. Returns the same object if there is none. */
export function withholdLinks<T>(value: T): T {
  return mapSelectedTexts(value, true, (text, isRequest) => {
    if (isRequest && !text.startsWith(WITHHELD_LINK_MARK))
      return /^(?:https?|ftp):/i.test(text) ? toWithheldLink(text) : WITHHELD_LINK_MARK;
    const withhold = (link: string) => (hasCredential(link) ? toWithheldLink(link.trim()) : link);
    if (!text.includes('://')) return text;
    // Apply the longest pattern first, because a shorter match could leave the link's token in the text.
    return text.replace(LINK_LINE, withhold).replace(QUOTED_LINK, withhold).replace(LINK, withhold);
  });
}

/** Returns a workflow as its readers see it. */
export function withholdWorkflowLinks(definition: WorkflowDefinition): WorkflowDefinition {
  return mapWorkflowSteps(definition, (step) => ({
    ...step,
    state: withholdLinks(step.state),
    rest: step.rest.in === undefined ? step.rest : { ...step.rest, in: withholdLinks(step.rest.in) },
  }));
}

/** Returns the host and path of the first withheld link in a value, if it has one. */
export function findWithheldLink(value: JsonValue | undefined): string | undefined {
  const places = listSelectedTexts(value, true, (text) => text.includes(WITHHELD_LINK_MARK)).map((text) =>
    text.slice(text.indexOf(WITHHELD_LINK_MARK) + WITHHELD_LINK_MARK.length).replace(/[^\w.~:/-].*/s, ''),
  );
  return places.length === 0 ? undefined : (places.find((place) => place !== '') ?? 'a site').slice(0, 200);
}
