/** The script of the manual's pages. It adds the search, whose results take the page's place. */
import { createManualSearch, getExcerptPieces } from './search.js';

const RESULTS_MAX = 30;
const LOAD_MS = 60_000;
/** Safari refuses more than 100 changes of the address in ten seconds. */
const TYPING_PAUSE_MS = 150;

const form = document.getElementById('manualSearch');
const input = form.elements.q;
const page = document.getElementById('manualPage');
const results = document.getElementById('manualResults');
const status = results.querySelector('[role=status]');
const list = results.querySelector('ol');
let loading;
let typingTimer;

function create(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

async function loadSearch() {
  const response = await fetch(form.dataset.entries, { signal: AbortSignal.timeout(LOAD_MS) });
  if (!response.ok) throw new Error(`status ${response.status}`);
  return createManualSearch(await response.json());
}

function renderResult(result) {
  const { url, title, page } = result;
  const excerpt = getExcerptPieces(result).map((piece, at) => (at % 2 === 1 ? create('mark', {}, piece) : piece));
  const place = page === title ? [] : [' ', create('span', { className: 'place' }, page)];
  return create(
    'li',
    {},
    create('a', { href: url, className: 'result-title' }, title),
    ...place,
    create('p', {}, ...excerpt),
  );
}

function describeCount(count) {
  if (count === 0) return 'Nothing was found. Try other words, or choose a page from the contents.';
  if (count > RESULTS_MAX) return `The best ${RESULTS_MAX} of ${count} results`;
  return count === 1 ? '1 result' : `${count} results`;
}

async function showResults() {
  const query = input.value.trim();
  // With the query in the address, the browser's Back button returns to the results.
  history.replaceState(null, '', location.pathname + (query && `?q=${encodeURIComponent(query)}`));
  page.hidden = query !== '';
  results.hidden = query === '';
  if (query === '') return;
  scrollTo(0, 0);
  if (loading === undefined) status.textContent = 'Searching…';
  loading ??= loadSearch();
  try {
    const search = await loading;
    if (query !== input.value.trim()) return;
    const found = search(query);
    status.textContent = describeCount(found.length);
    list.replaceChildren(...found.slice(0, RESULTS_MAX).map(renderResult));
  } catch (error) {
    loading = undefined;
    status.textContent = `The search could not be loaded (${error.message}). Press Enter to try again.`;
  }
}

form.hidden = false;
input.addEventListener('input', () => {
  clearTimeout(typingTimer);
  typingTimer = setTimeout(showResults, TYPING_PAUSE_MS);
});
form.addEventListener('submit', async (event) => {
  event.preventDefault();
  clearTimeout(typingTimer);
  await showResults();
  list.querySelector('a')?.focus();
});
input.value = new URLSearchParams(location.search).get('q') ?? '';
if (input.value !== '') void showResults();

// Beside the text, the contents scroll on their own, and the current page may be out of view.
const contents = document.getElementById('manualContents');
const currentTop = contents.querySelector('[aria-current]')?.offsetTop ?? 0;
if (currentTop > contents.clientHeight * 0.9) contents.scrollTop = currentTop - contents.clientHeight / 2;
