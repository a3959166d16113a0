/** What the controls of the history panel and of a dataset's tabs do, by subject. */
import type { Page } from 'playwright-core';
import {
  applyToSelection,
  chooseHistoryOption,
  clickDialogButton,
  clickItemButton,
  expandItem,
  HISTORY_PANEL,
  locateItem,
  locatePanelPart,
  OPEN_DIALOG,
  searchHistory,
} from './history-panel.js';
import { PLOT_IMAGE } from './published-items.js';
import type { PageContent, PageExpectation } from './walker.js';

type ControlTable = Record<string, PageExpectation>;

/** Tables in the current history besides the published items. Each control that changes a dataset has its own. */
export const SPARE_DATASETS = [
  'renamed',
  'retyped',
  'private',
  'deleted',
  'restored',
  'hidden',
  'purged',
  'tagged',
].map((name) => `to be ${name}`);
export const LISTED_DATASETS = ['liver', 'heart'];

const clickTab = (page: Page, name: string) => page.locator('#center .nav-link', { hasText: name }).first().click();
const clickButton = (page: Page, name: string) =>
  page.locator('#center').getByRole('button', { name }).filter({ visible: true }).first().click();

async function openEditTab(page: Page, dataset: string, tab: string): Promise<void> {
  await clickItemButton(page, dataset, 'edit');
  await clickTab(page, tab);
}

/** Picks an entry of a searchable list. */
async function chooseEntry(page: Page, scope: string, text: string): Promise<void> {
  await page.locator(`${scope} .multiselect`).filter({ visible: true }).first().click();
  await page.keyboard.type(text);
  await page
    .locator(`${scope} .multiselect__option`)
    .getByText(text, { exact: true })
    .filter({ visible: true })
    .click();
}

export const SHOW_PLOT: PageExpectation = {
  act: (page) => clickItemButton(page, 'plot.png', 'display'),
  shows: ['2: plot.png', PLOT_IMAGE],
};

export const CONVERT_TABLE: PageExpectation = {
  async act(page) {
    await openEditTab(page, 'genes.csv', 'Datatypes');
    await clickButton(page, 'Create Dataset');
    const converted = page.locator(`${HISTORY_PANEL} .content-item[data-state="ok"]`, {
      hasText: 'genes.csv as table',
    });
    await converted.locator('.display-btn').click();
  },
  shows: ['format tabular', 'gene length nu1 545 lysozyme 477'],
};

const showTab = (tab: string, ...shows: PageContent[]): PageExpectation => ({
  async act(page) {
    await clickItemButton(page, 'genes.csv', 'display');
    await clickTab(page, tab);
  },
  shows,
});

const DATASET_TABS: ControlTable = {
  'the eye shows a plot': SHOW_PLOT,
  'Visualize offers what suits the datatype': { ...showTab('Visualize', 'Box Plot'), lacks: ['NGL Viewer'] },
  'Details describes the dataset and its job': showTab(
    'Details',
    'Name genes.csv',
    'Filesize 33 b',
    'Job State ok',
    'has 1 copy',
  ),
  'Edit shows the attributes': showTab('Edit', 'Edit Dataset Attributes', 'Database/Build'),
  'Convert creates a dataset of another datatype': CONVERT_TABLE,
  'Attributes renames the dataset': {
    async act(page) {
      await openEditTab(page, 'to be renamed', 'Attributes');
      await page.locator('#center input#name').fill('spleen');
      await clickButton(page, 'Save');
      await clickItemButton(page, 'spleen', 'display');
    },
    shows: [': spleen ok', 'nu1 545'],
  },
  'Datatypes assigns a datatype': {
    async act(page) {
      await openEditTab(page, 'to be retyped', 'Datatypes');
      await chooseEntry(page, '#center .tab-pane.active', 'tsv');
      await clickButton(page, 'Save');
    },
    shows: ['format tsv'],
  },
  'Permissions saves the roles': {
    async act(page) {
      await openEditTab(page, 'to be private', 'Permissions');
      await clickButton(page, 'Save');
    },
    shows: ['Your changes completed successfully.'],
  },
};

const inPanel = (expectation: PageExpectation): PageExpectation => ({ ...expectation, within: HISTORY_PANEL });
const clickDetailButton = (button: string, ...shows: PageContent[]): PageExpectation => ({
  async act(page) {
    const item = locateItem(page, 'joined');
    if ((await item.locator('.dataset-peek').count()) === 0) await expandItem(page, 'joined');
    await clickItemButton(page, 'joined', button);
  },
  shows,
});

const HISTORY_ITEMS: ControlTable = {
  'a click on the name shows the summary': inPanel({
    act: (page) => expandItem(page, 'genes.csv'),
    shows: ['format csv', /lysozyme\W*477/],
  }),
  'the details button shows the job': clickDetailButton('info', 'Galaxy Tool ID cat1'),
  'the rerun button fills in the form': clickDetailButton('rerun', 'Concatenate datasets', ': liver', 'Run Tool'),
  'the chart button offers visualisations': clickDetailButton('visualize', 'Tabulator'),
  'the search finds by name': inPanel({
    act: (page) => searchHistory(page, 'plot'),
    shows: ['2: plot.png'],
    lacks: ['genes.csv'],
  }),
  'the search finds by datatype': inPanel({
    act: (page) => searchHistory(page, 'extension:csv'),
    shows: ['1: genes.csv'],
    lacks: ['plot.png'],
  }),
  'the bin deletes a dataset': inPanel({
    act: (page) => clickItemButton(page, 'to be deleted', 'delete'),
    shows: ['2: plot.png'],
    lacks: ['to be deleted'],
  }),
  'a deleted dataset can be restored': inPanel({
    async act(page) {
      await clickItemButton(page, 'to be restored', 'delete');
      await locateItem(page, 'to be restored').waitFor({ state: 'detached' });
      await locatePanelPart(page, 'include deleted items button').click();
      await clickItemButton(page, 'to be restored', 'undelete');
      await locateItem(page, 'to be restored').waitFor({ state: 'detached' });
      await searchHistory(page, '');
    },
    shows: ['to be restored'],
  }),
};

const SELECTIONS: ControlTable = {
  'Hide moves a dataset among the hidden ones': inPanel({
    async act(page) {
      await applyToSelection(page, ['to be hidden'], 'hide option');
      await clickDialogButton(page, 'Hide');
      await locateItem(page, 'to be hidden').waitFor({ state: 'detached' });
      await searchHistory(page, 'visible:false');
    },
    shows: ['to be hidden'],
    lacks: ['plot.png'],
  }),
  'Delete (permanently) purges a dataset': inPanel({
    async act(page) {
      await applyToSelection(page, ['to be purged'], 'purge option');
      await clickDialogButton(page, 'Purge');
      await locateItem(page, 'to be purged').waitFor({ state: 'detached' });
      await searchHistory(page, 'deleted:true');
    },
    shows: ['to be purged Purged'],
  }),
  'Add tags tags a dataset': inPanel({
    async act(page) {
      await applyToSelection(page, ['to be tagged'], 'add tags');
      const dialog = page.locator(OPEN_DIALOG);
      await dialog.locator('.toggle-link, input').filter({ visible: true }).first().click();
      await dialog.locator('input').fill('fasting');
      await page.keyboard.press('Enter');
      // The list of suggestions covers the buttons until the field loses the focus.
      await dialog.getByText('Apply the following tags').click();
      await clickDialogButton(page, 'Ok');
    },
    shows: ['to be tagged fasting'],
  }),
  'Auto Build List creates a list, which opens in the panel': inPanel({
    async act(page) {
      await applyToSelection(page, LISTED_DATASETS, 'auto build list');
      await page.locator('#center input.collection-name').fill('Organs');
      await page.locator('#center').getByRole('button', { name: 'Build', exact: true }).click();
      await expandItem(page, 'Organs');
    },
    shows: ['a list with 2', ': liver', ': heart'],
  }),
};

const chooseOption = (label: string, ...shows: PageContent[]): PageExpectation => ({
  act: (page) => chooseHistoryOption(page, label),
  shows,
});

const HISTORY_MENUS: ControlTable = {
  'Show Histories Side-by-Side': chooseOption('Side-by-Side', 'History Multiview', '2: plot.png'),
  'Export Tool References': chooseOption('Export Tool References', 'GNU Core Utilities'),
  'Export History to File': chooseOption(
    'Export History to File',
    'Link for download ready',
    'History archives are removed at regular intervals',
  ),
  'Archive History': chooseOption('Archive History', 'Archiving a history will remove it'),
  'Extract Workflow': chooseOption('Extract Workflow', 'Concatenate datasets', 'Create Workflow'),
  'Show Invocations': chooseOption('Show Invocations', 'Phage history', /no .*invocations/i),
  'Share & Manage Access': chooseOption('Share & Manage Access', '/u/ada/h/phage-history'),
  'Copy Datasets copies into a new history': {
    async act(page) {
      await chooseHistoryOption(page, 'Copy Datasets');
      await page.locator('#center').getByText('2: plot.png').click();
      await page.fill('[data-description="copy history name"]', 'Figures');
      await clickButton(page, 'Copy Selected Items');
    },
    shows: ['1 item copied to: Figures'],
  },
  'the size leads to the storage overview': {
    act: (page) => locatePanelPart(page, 'storage dashboard button').click(),
    shows: ['datasets in your history: Phage history', 'plot.png'],
  },
  'the pencil annotates the history': inPanel({
    async act(page) {
      await locatePanelPart(page, 'editor toggle').click();
      await locatePanelPart(page, 'annotation input').fill('Isolated in May');
      await locatePanelPart(page, 'editor save button').click();
      await locatePanelPart(page, 'annotation value').waitFor();
    },
    shows: ['Isolated in May'],
  }),
  'Copy History switches to a copy': inPanel({
    async act(page) {
      await chooseHistoryOption(page, 'Copy History');
      await clickDialogButton(page, 'Copy History');
    },
    shows: [/Copy of .?Phage history/, '2: plot.png'],
  }),
  'the plus creates a history': inPanel({
    act: (page) => locatePanelPart(page, 'create new history').click(),
    shows: ['Unnamed history', 'This history is empty.'],
  }),
  'the arrows switch to another history': inPanel({
    async act(page) {
      await locatePanelPart(page, 'create new history').click();
      await page.getByText('This history is empty.').first().waitFor();
      await locatePanelPart(page, 'switch to another history').click();
      await page.locator(OPEN_DIALOG).getByText('Phage history', { exact: true }).click();
    },
    shows: ['Phage history', '2: plot.png'],
  }),
};

const SURROUNDINGS: ControlTable = {
  "the masthead's icon tells where the user's data is": {
    act: (page) => page.click('#masthead #node-status'),
    shows: ['Your home and your data', 'Your data has 1 copy, on this node.'],
  },
  'More offers no assistant, and no custom tools to a user who may add none': {
    act: (page) => page.click('#activity-settings'),
    within: '#columns',
    shows: ['Beta Upload'],
    lacks: ['GalaxyAI', 'Custom Tools'],
  },
  'My Tools replaces the sections of the tool panel': {
    async act(page) {
      await page.click('#activity-tools');
      await page.click('#toolbox-panel .tool-panel-dropdown button');
      await page.click('#toolbox-panel [data-panel-id="my_panel"]');
    },
    within: '#toolbox-panel',
    shows: ['My Tools', /favorite/i],
    lacks: ['Text Manipulation'],
  },
};

export const CONTROLS: Record<string, ControlTable> = {
  "a dataset's tabs": DATASET_TABS,
  "the history's items": HISTORY_ITEMS,
  'a selection of items': SELECTIONS,
  "the history's menus": HISTORY_MENUS,
  'the masthead and the tool panel': SURROUNDINGS,
};
