/**
 * This folder renders tool help (Markdown and reStructuredText) as safe HTML, and neutralises markup in users' text.
 * This file builds links, allowing only http, https and mailto URLs.
 */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

export function getSafeLinkUrl(url: string | undefined): string | undefined {
  const trimmed = url?.trim();
  return trimmed !== undefined && /^(?:https?:\/\/|mailto:)[^\s<>"'`]+$/i.test(trimmed) ? trimmed : undefined;
}

/** Wraps an HTML label in a link. Returns only the label if the URL is missing or unsafe. */
export function renderHtmlLink(url: string | undefined, labelHtml: string): string {
  const safe = getSafeLinkUrl(url);
  if (safe === undefined) return labelHtml;
  return `<a href="${escapeHtml(safe)}" target="_blank" rel="noopener noreferrer">${labelHtml}</a>`;
}
