/** Parses a tool's `<citations>`, `<creator>` and `<xrefs>`. */
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { ToolAuthorInfo } from '../loaded.js';
import type { ToolWrapperWarning } from '../problem.js';
import { childElements, elementText, type XmlElement } from './wrapper-xml.js';

const CITATION_CHARS_MAX = 20_000;
const ATTRIBUTE_CHARS_MAX = 1000;
/** The schema.org properties allowed on a creator. */
const CREATOR_ATTRIBUTES = new Set([
  'name',
  'url',
  'identifier',
  'image',
  'address',
  'email',
  'telephone',
  'faxNumber',
  'alternateName',
  'givenName',
  'familyName',
  'honorificPrefix',
  'honorificSuffix',
  'jobTitle',
]);

/** Parses citations and normalises DOIs. Entries that are neither a DOI nor BibTeX are skipped with a warning. */
export function parseCitations(
  parent: XmlElement | undefined,
  notes: ToolWrapperWarning[],
): { type: string; content: string }[] {
  return childElements(parent, 'citation').flatMap((child) => {
    const { type = 'doi' } = child.attributes;
    const text = clean(elementText(child)).trim().slice(0, CITATION_CHARS_MAX);
    const leaveOut = (message: string) => {
      notes.push({ file: child.file, line: child.line, message });
      return [];
    };
    if (text === '') return leaveOut('an empty <citation> is ignored');
    if (type === 'bibtex') return [{ type, content: text }];
    if (type !== 'doi') return leaveOut(`a <citation> of type "${type}" is ignored: only doi and bibtex are supported`);
    const doi = text.replace(/^(?:https?:\/\/)?(?:dx\.)?doi\.org\//i, '').replace(/^doi:\s*/i, '');
    // Older DOIs name the page in angle brackets, as in `10.1002/(SICI)1096-987X(199604)17:5/6<490::AID-JCC1>3.0.CO;2-P`.
    if (!/^10\.\d{3,9}\/[^\s"<>]+(?:<\d[^\s"<>]*>[^\s"<>]*)?$/.test(doi))
      return leaveOut(`"${text.slice(0, 100)}" is not a valid DOI and is ignored`);
    return [{ type, content: doi }];
  });
}

export function parseXrefs(parent: XmlElement | undefined): { reftype: string; value: string }[] {
  return childElements(parent, 'xref').flatMap((xref) => {
    const [reftype = '', value] = [xref.attributes.type, clean(elementText(xref)).trim()];
    return reftype === '' || value === '' ? [] : [{ reftype, value }];
  });
}

export function parseCreators(parent: XmlElement | undefined): ToolAuthorInfo[] {
  return childElements(parent).flatMap((child): ToolAuthorInfo[] => {
    if (child.name !== 'person' && child.name !== 'organization') return [];
    const attributes: Record<string, string> = {};
    for (const [key, value] of Object.entries(child.attributes)) {
      const text = clean(value).slice(0, ATTRIBUTE_CHARS_MAX);
      // Allow only HTTP URLs, because the client renders these attributes as links.
      const unsafe = (key === 'url' || key === 'image') && !/^https?:\/\//i.test(text);
      if (CREATOR_ATTRIBUTES.has(key) && !unsafe) attributes[key] = text;
    }
    return [{ kind: child.name, attributes }];
  });
}

/** Removes control characters and bidirectional text controls, except newlines and tabs. */
function clean(text: string): string {
  return replaceControlCharacters(text, '', '\t\n').replace(/[\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, '');
}
