/** Decides which tool outputs are reports that may run scripts. See docs/design/decisions/107-html-reports.md. */
import type { Tool, Toolbox } from './tool.js';
import { stripToolIdVersion } from './tool-address.js';

/** The reports of the Tool Shed's wrappers, for a node that shows a result without having installed its tool. */
const KNOWN_REPORTS = new Map([
  ['toolshed.g2.bx.psu.edu/repos/iuc/fastp/fastp', 'report_html'],
  ['toolshed.g2.bx.psu.edu/repos/iuc/multiqc/multiqc', 'html_report'],
]);

/** Whether `allowed`, the option `tools.htmlScripts`, lets an output of a tool run scripts. */
export function mayOutputRunScripts(
  toolbox: Pick<Toolbox, 'tool'>,
  allowed: readonly string[],
  { tool: id, toolVersion, output }: { tool: string; toolVersion: string; output: string },
): boolean {
  const lineage = stripToolIdVersion(id);
  if (!allowed.includes(id) && !allowed.includes(lineage)) return false;
  const tool = toolbox.tool(id, toolVersion) ?? toolbox.tool(lineage);
  // The toolbox also finds other tools with the same short id.
  if (tool === undefined || stripToolIdVersion(tool.id) !== lineage) return KNOWN_REPORTS.get(lineage) === output;
  // A workflow can give any output the type html, such as reads whose names a user chose.
  return !tool.confine && tool.outputs.some(({ name, format }) => name === output && format === 'html');
}

/** Returns the entries that `allowed` lacks for the reports of these tools. Each covers all of a tool's versions. */
export function listToolsWithBlockedReports(tools: readonly Tool[], allowed: readonly string[]): string[] {
  const blocked = tools.filter(
    ({ id, confine, outputs }) => !confine && !allowed.includes(id) && outputs.some(({ format }) => format === 'html'),
  );
  return [...new Set(blocked.map(({ id }) => stripToolIdVersion(id)))].filter((id) => !allowed.includes(id));
}
