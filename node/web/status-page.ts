/** The page that tells a user where her home is and whether her data is safe. */
import { MANUAL_PATH } from '../../protocol/runtime/http/manual.js';
import { escapeHtml } from '../../protocol/runtime/text/text.js';
import type { DatasetSafetyCounts, UserDataStatus } from '../status/user-copies.js';
import { type HomeSectionFacts, renderHomeSection } from './home-section.js';
import { OWN_FILES_PATH } from './page-scripts.js';
import { renderPlainPage } from './pages.js';
import { renderParagraphs } from './welcome-sections.js';

export const STATUS_PAGE_PATH = '/node/mine';
export const STATUS_PAGE_TITLE = 'Your home and your data';

const SHARES = { safe: 'Safe', atRisk: 'At risk', unavailable: 'Unavailable', lost: 'Lost' } satisfies Record<
  keyof DatasetSafetyCounts,
  string
>;

export function renderStatusPage(
  name: string,
  { paragraphs, counts }: UserDataStatus,
  home?: HomeSectionFacts,
): string {
  return renderPlainPage(
    STATUS_PAGE_TITLE,
    `<main><h1>${STATUS_PAGE_TITLE}</h1>
<section id="copies" aria-live="polite">${renderParagraphs(paragraphs)}${counts ? renderCounts(counts) : ''}</section>
<p id="outdated" role="status"></p>
${home ? renderHomeSection(name, home) : ''}
<p><a href="/node" target="_blank">The copies of each dataset, and this node's status</a></p>
<p><a href="${MANUAL_PATH}/users/guide.html#when-your-node-leaves-or-fails" target="_blank">What happens when your node leaves or fails</a></p></main>
<script src="${OWN_FILES_PATH}/status.js"></script>`,
  );
}

function renderCounts(counts: DatasetSafetyCounts): string {
  const shown = Object.entries(SHARES)
    .map(([kind, label]) => ({ kind, label, count: counts[kind as keyof DatasetSafetyCounts] }))
    .filter(({ count }) => count > 0);
  const parts = shown.map(
    ({ kind, label, count }) => `<li class="${kind}" style="flex-grow:${count}">${escapeHtml(label)}: ${count}</li>`,
  );
  return `<ul class="shares" aria-label="Datasets">${parts.join('')}</ul>`;
}
