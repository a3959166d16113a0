/** Joins the scripts of the client's page into one file, which is named by its hash, so that browsers keep it. */
import { hash } from 'node:crypto';

export interface ScriptBundle {
  path: string;
  text: string;
  /** The value of the script element's `integrity` attribute. */
  integrity: string;
}

/**
 * `scripts` maps each file's name to its text, in the order in which they run. A page names those that it needs in its
 * script element's `data-parts`. As with separate files, one that throws does not stop the others.
 */
export function buildScriptBundle(scripts: ReadonlyMap<string, string>): ScriptBundle {
  const parts = Array.from(scripts, ([name, text]) => `run(${JSON.stringify(name)}, () => {\n${text}});\n`);
  const text = `(() => {
const wanted = document.currentScript.dataset.parts.split(' ');
function run(name, script) {
  try {
    if (wanted.includes(name)) script();
  } catch (error) {
    reportError(error);
  }
}
${parts.join('')}})();
`;
  return {
    path: `/static/galaxy-node/page.${hash('sha256', text).slice(0, 20)}.js`,
    text,
    integrity: `sha256-${hash('sha256', text, 'base64')}`,
  };
}
