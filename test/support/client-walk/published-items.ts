/** Creates the items that a paper would link to: a published history, pages, a workflow and a visualisation. */
import { join } from 'node:path';
import type { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { GalaxyApiRequestError } from '../../../bin/node-commands/api-client.js';
import { packageRoot } from '../../../protocol/runtime/package.js';

/** The values of the `{name}` placeholders in the addresses of a walk, by name. */
export type WalkItems = Record<string, string>;

export const GENES_CSV = 'gene,length\nnu1,545\nlysozyme,477\n';
export const PLOT_FILE = join(packageRoot(), 'test/data/image-pixels/colour.png');
export const PLOT_IMAGE = '[image 8x6]';

type CreatedItem = { id: string; uuid: string };

/** Sends a request as the user's browser would. Returns the item that the response describes, if it has a body. */
export async function sendAs(user: SimulatedUser, method: string, path: string, json: object = {}) {
  const response = await user.fetch(path, { method, json, headers: { origin: new URL(user.base).origin } });
  if (response.status >= 400) throw new GalaxyApiRequestError(response, `${method} ${path}`);
  return (response.body.length > 0 ? response.json() : {}) as CreatedItem;
}

const STEP = { annotation: '', position: { left: 0, top: 0 }, tool_state: '{}', workflow_outputs: [] };
const WORKFLOW = {
  a_galaxy_workflow: 'true',
  name: 'Phage workflow',
  annotation: 'Joins the tables of genes',
  steps: {
    0: { ...STEP, id: 0, type: 'data_input', label: 'table of genes', input_connections: {} },
    1: {
      ...{ ...STEP, id: 1, type: 'tool', tool_id: 'cat1', position: { left: 300, top: 0 } },
      input_connections: { input1: { id: 0, output_name: 'output' } },
    },
  },
};

/** Fills the history, and publishes it with the other items. */
export async function createPublishedItems(author: SimulatedUser, history: string): Promise<WalkItems> {
  await author.rename(history, 'Phage history');
  const genes = (await author.paste(history, GENES_CSV, { name: 'genes.csv', ext: 'csv' })).id;
  const plot = (await author.uploadFile(history, PLOT_FILE, 'plot.png', { ext: 'png' })).id;
  for (const id of [genes, plot]) await author.waitForDataset(id);

  const embed = (directive: string, id: string) => `\`\`\`galaxy\n${directive}(history_dataset_id=${id})\n\`\`\`\n`;
  const markdown = [
    'The genome has **two** genes of interest.\n',
    embed('history_dataset_as_table', genes),
    embed('history_dataset_as_image', plot),
  ].join('\n');
  const create = async (kind: string, json: object) => (await sendAs(author, 'POST', `/api/${kind}`, json)).id;
  const page = await create('pages', {
    ...{ title: 'Phage notes', slug: 'phage-notes' },
    ...{ content_format: 'markdown', content: markdown },
  });
  const htmlPage = await create('pages', {
    ...{ title: 'Phage methods', slug: 'phage-methods' },
    ...{
      content_format: 'html',
      content: '<h2 style="color:teal">Methods</h2><p>Plaques were <b>counted</b> by hand.</p>',
    },
  });
  const visualization = await create('visualizations', {
    ...{ title: 'Phage table', slug: 'phage-table' },
    ...{ type: 'tabulator', config: { dataset_id: genes } },
  });
  const workflow = (await author.importWorkflow(WORKFLOW)).id;

  const published = [
    `histories/${history}`,
    `pages/${page}`,
    `pages/${htmlPage}`,
    `visualizations/${visualization}`,
    `workflows/${workflow}`,
  ];
  for (const path of published) await sendAs(author, 'PUT', `/api/${path}/publish`);
  return { history, genes, plot, page, htmlPage, visualization, workflow };
}
