/**
 * Marks tools with missing requirements in lists and forms. Galaxy's client has no field for this, so the notice goes
 * into the tool's description and help.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

/** The last panel section, which contains the tools whose requirements are missing. */
export const NOT_INSTALLED_TOOL_PANEL_SECTION = { id: 'not_installed', name: 'Not installed on this node' };

/** Adds a notice such as `samtools is not installed` to a tool's API model. Unchanged if `lack` is undefined. */
export function addMissingSoftwareNotice(model: JsonObject, lack: string | undefined): JsonObject {
  if (lack === undefined) return model;
  const description = `${String(model.description ?? '')} (cannot run on this node: ${lack})`.trim();
  const place = {
    panel_section_id: NOT_INSTALLED_TOOL_PANEL_SECTION.id,
    panel_section_name: NOT_INSTALLED_TOOL_PANEL_SECTION.name,
  };
  if (typeof model.help !== 'string') return { ...model, ...place, description };
  const message = `This tool cannot run on this node: ${lack}.`;
  return {
    ...model,
    ...place,
    description,
    message,
    help: `<p><strong>${escapeHtml(message)}</strong></p>${model.help}`,
  };
}
