/**
 * A tool that cannot run here, as lists and forms show it. Galaxy's client has no place of its own for that: it shows a
 * tool's description in the panel, the search and the form's head, and the help below the form.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

/** Where such tools stand in the panel and in lists, after all others. */
export const LACKING_SECTION = { id: 'not_installed', name: 'Not installed on this node' };

/** `lack` in words: `samtools is not installed`. Undefined: the tool can run. */
export function shownWithLack(shown: JsonObject, lack: string | undefined): JsonObject {
  if (lack === undefined) return shown;
  const description = `${String(shown.description ?? '')} (cannot run here: ${lack})`.trim();
  const place = { panel_section_id: LACKING_SECTION.id, panel_section_name: LACKING_SECTION.name };
  if (typeof shown.help !== 'string') return { ...shown, ...place, description };
  const message = `This tool cannot run on this node: ${lack}.`;
  return {
    ...shown,
    ...place,
    description,
    message,
    help: `<p><strong>${escapeHtml(message)}</strong></p>${shown.help}`,
  };
}
