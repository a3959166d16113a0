/** Serialises tools' citations as BibTeX, which is the only format that Galaxy's client reads. */
import { repairBibtex } from '../../formats/markup/bibtex.js';
import type { Tool } from '../../toolbox/tool.js';

export interface SerializedCitation {
  format: 'bibtex';
  /** How the tool declares the citation. */
  type: string;
  content: string;
  doi?: string;
}

/** Serialises each citation once. DOIs are compared without regard to case, as their standard says. */
export function serializeCitations(citations: Tool['citations']): SerializedCitation[] {
  const unique = new Map(citations.map((one) => [one.type === 'doi' ? one.content.toLowerCase() : one.content, one]));
  return Array.from(unique.values(), ({ type, content }) =>
    type === 'doi'
      ? { format: 'bibtex', type, content: formatDoiAsBibtex(content), doi: content }
      : { format: 'bibtex', type, content: repairBibtex(content) },
  );
}

/** Writes an entry without asking doi.org, which would learn what users run. A reference manager can complete it. */
function formatDoiAsBibtex(doi: string): string {
  const key = doi.replace(/[^\w./-]/g, '_');
  // BibTeX gives braces and backslashes a meaning, and the client inserts the entry as HTML.
  const field = doi.replace(/[{}\\<>&]/g, encodeURIComponent);
  const path = Buffer.from(doi).toString().split('/').map(encodeURIComponent).join('/');
  return `@misc{${key},\n  doi = {${field}},\n  url = {https://doi.org/${path}}\n}`;
}
