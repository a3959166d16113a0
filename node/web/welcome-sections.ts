/** Renders what the home page offers to do, and its advice on setting the node up. Pure. */
import { MANUAL_PATH } from '../../protocol/runtime/http/manual.js';
import { escapeHtml } from '../../protocol/runtime/text/text.js';

export const WELCOME_SCRIPT_PATH = '/static/galaxy-node/welcome.js';
export const WELCOME_STYLE_PATH = '/static/galaxy-node/welcome.css';

export interface WelcomeViewer {
  isSignedIn: boolean;
  mayRegister: boolean;
  /** The paragraphs on setting the node up that this viewer may read. */
  setupAdvice: readonly string[];
}

export function renderFirstSteps(viewer: WelcomeViewer): string {
  return `<div class="first-steps">
<section><h2>Try an example</h2>
<p>Which genes of <i>E. coli</i> respond to a heat shock? You get a small table of simulated read counts, and a workflow
that turns it into a chart.</p>
${renderExampleStart(viewer)}</section>
<section><h2>Upload your data</h2>
<p>Add files from your computer or from a link, then choose a tool.</p>
<p><button type="button" class="action" id="open-upload">Upload data</button></p></section>
<section><h2>Read the guide</h2>
<p>It leads you through a first analysis. You can also <a href="/tours" target="_top">take a tour</a>.</p>
<p><a class="action" href="${MANUAL_PATH}/users/guide.html" target="_blank">Open the guide</a></p></section>
</div>
<p><a href="https://training.galaxyproject.org/" target="_blank" rel="noopener">Learn Galaxy</a> with the community's
tutorials, or look something up in <a href="${MANUAL_PATH}/" target="_blank">the manual</a>.</p>
<script src="${WELCOME_SCRIPT_PATH}"></script>`;
}

/** As in Galaxy, only a registered user can own or run a workflow. */
function renderExampleStart({ isSignedIn, mayRegister }: WelcomeViewer): string {
  if (isSignedIn) {
    return `<p><button type="button" class="action primary" id="run-example">Run the example</button>
<progress id="example-progress" aria-label="Progress of the example" hidden></progress></p>
<p id="example-status" role="status"></p>`;
  }
  const link = (path: string, text: string, style = '') =>
    `<a class="action${style}" href="${path}" target="_top" data-starts-example>${text}</a>`;
  const links = mayRegister
    ? `${link('/register/start', 'Register and run the example', ' primary')} ${link('/login/start', 'Sign in and run it')}`
    : link('/login/start', 'Sign in and run the example', ' primary');
  return `<p>${links}</p><p>A workflow belongs to an account. The example starts as soon as you have signed in.</p>`;
}

export function renderSetupAdvice({ setupAdvice }: WelcomeViewer): string {
  if (setupAdvice.length === 0) return '';
  return `<h2>Setting up this node</h2>${renderParagraphs(setupAdvice)}
<p>The manual explains how to <a href="${MANUAL_PATH}/operate/node.html" target="_blank">run a node</a> and
<a href="${MANUAL_PATH}/tools/installing.html" target="_blank">install tools</a>.</p>`;
}

/** Backticks in a paragraph mark a command. */
export function renderParagraphs(paragraphs: readonly string[]): string {
  return paragraphs.map((text) => `<p>${escapeHtml(text).replace(/`([^`]+)`/g, '<code>$1</code>')}</p>`).join('');
}
