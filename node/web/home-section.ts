/** Renders the part of the home page that names a user's institution and home node, and offers a nearer node. Pure. */
import { escapeHtml } from '../../protocol/runtime/text/text.js';
import type { HomeNodeOffer } from '../network/homes/home-offer.js';

export const HOME_MOVE_SCRIPT_PATH = '/static/galaxy-node/home-move.js';

export type HomeSectionFacts = Partial<HomeNodeOffer> & { institution: string | undefined };

const MISSING_LISTED_MAX = 20;

export function renderHomeSection(home: string, { institution, movesTo, nearer }: HomeSectionFacts): string {
  const sentences = [
    institution && `Your institution is ${institution}, whose rules apply to your data.`,
    `Your home node is at ${home}.`,
    movesTo && `Your account will move to your preferred node at ${movesTo} when that node is ready and you pause.`,
  ];
  return renderParagraph(sentences.filter(Boolean).join(' ')) + (nearer ? renderOffer(nearer) : '');
}

function renderOffer({ node, name, km, homeKm, missing }: NonNullable<HomeNodeOffer['nearer']>): string {
  const more = missing.length - MISSING_LISTED_MAX;
  const items = [...missing.slice(0, MISSING_LISTED_MAX), ...(more > 0 ? [`and ${more} more`] : [])];
  const tools =
    missing.length === 0
      ? renderParagraph('It has the tools that you used in the last 30 days.')
      : `${renderParagraph('It lacks what you used in the last 30 days:')}<ul>${items.map((item) => `<li>${escapeHtml(item)}</li>`).join('')}</ul>`;
  const distances = `It is ${formatDistance(km)} from you, and your home node ${formatDistance(homeKm)}.`;
  return `<fieldset><legend>A nearer node: ${escapeHtml(name)}</legend>
${renderParagraph(`${distances} If you move, you keep your data and your institution.`)}${tools}
<p><button type="button" id="move-home" data-node="${escapeHtml(node)}">Move to ${escapeHtml(name)}</button></p>
<p id="move-status" role="status"></p></fieldset><script src="${HOME_MOVE_SCRIPT_PATH}"></script>`;
}

/** Rounds to the precision of a location database. */
function formatDistance(km: number): string {
  return km < 100 ? 'under 100 km' : `about ${(Math.round(km / 100) * 100).toLocaleString('en')} km`;
}

function renderParagraph(text: string): string {
  return `<p>${escapeHtml(text)}</p>`;
}
