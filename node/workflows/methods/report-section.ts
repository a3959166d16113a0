/** Writes the section of a run's report that names its programs. No I/O. */
import type { ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { describeStepSoftware, hasRecordedSoftware, listStepSoftware } from './step-software.js';

/** Returns Markdown, or '' if no job has recorded its programs. */
export function buildProgramsSection(run: ResolvedWorkflowInvocation): string {
  const lines = listStepSoftware(run)
    .filter(hasRecordedSoftware)
    .map((step) => `- **${escapeMarkdown(step.label ?? step.name)}**: ${escapeMarkdown(describeStepSoftware(step))}\n`);
  return lines.length === 0 ? '' : `\n## Programs\n\n${[...new Set(lines)].join('')}`;
}

/** Turns every character that Markdown or a directive could act on into an entity. */
function escapeMarkdown(text: string): string {
  return text.trim().replace(/[^\p{L}\p{N} .,:()/"-]/gu, (one) => `&#${one.codePointAt(0)};`);
}
