/** What the user ada sees, by subject. walk-node.ts creates the items. */
import type { Page } from 'playwright-core';
import { applyToSelection } from './history-panel.js';
import type { PageTable } from './walker.js';

const GENES_HEADER = '1: genes.csv';
const TABLE_ROWS = /nu1\W*545.*lysozyme\W*477/;

const DATASET_PAGES: PageTable = {
  '/datasets/list': [/genes\.csv Add Tags Phage history/, /table of ada/],
  '/datasets/{genes}': [GENES_HEADER, TABLE_ROWS],
  '/datasets/{genes}/raw': [GENES_HEADER, TABLE_ROWS],
  '/datasets/{failed}/error': ['An error occurred with this dataset.', 'The expression cannot be used'],
  '/datasets/{table}/show_params': ['Name table of ada', 'Dbkey hg38', 'Format bed'],
  '/datasets/{report}/report': ['Summary', 'All 12 samples passed.'],
  '/datasets/copy': ['Copy Datasets and Collections', '1: genes.csv', 'history of ada'],
  '/display_applications/{table}/igv_bed/local_default': {
    from: '/datasets/{table}/visualize',
    async act(page) {
      // The viewer is a program on the user's own machine.
      await page.evaluate('window.open = () => null');
      await page.locator('#center li', { hasText: 'IGV' }).getByRole('link').first().click();
    },
    shows: ['Display application is ready'],
  },
  '/upload': ['Choose an Import Method', 'Upload from Computer'],
  '/upload/progress': ['No uploads in progress'],
  '/upload/paste-content': ['Paste File Content', 'Phage history'],
  '/datatypes': ['All Datatypes supported', 'fastqsanger.gz'],
  '/collection/new_list': {
    from: '/about',
    shows: ['Assemble, label, and sort your list.', /1: genes/],
    act: (page) => applyToSelection(page, ['genes.csv'], 'auto build list'),
  },
  '/collection/{list}/edit': ['Edit Collection Attributes', 'list of ada'],
  '/collection/{sheet}/sheet': ['Identifier condition', 'liver fasting'],
  '/rules': ['Rule Based Data Import', 'Are you creating datasets or collections?'],
  '/import/zip': ['Import individual files from archive', 'Select archive'],
  '/import/zip/results': ['Your selected files are being imported'],
  '/libraries': ['library of grace a library'],
  '/libraries/folders/{folder}': ['table of grace bed'],
  '/libraries/folders/{folder}/page/1': ['library of grace', 'table of grace bed'],
  '/libraries/folders/{folder}/dataset/{libraryDataset}': ['Name table of grace', 'Uploaded by grace'],
};

const HISTORY_PAGES: PageTable = {
  '/histories/list': ['history of ada', 'Phage history'],
  '/histories/list_shared': ['history of grace'],
  '/histories/list_published': ['Phage history ada'],
  '/histories/archived': ['Finished study', 'Unarchive'],
  '/histories/view?id={privateHistory}': ['3: list of ada a list with 2 datasets', '1: table of ada'],
  '/histories/view_multiple': ['History Multiview', '1: table of ada', '2: plot.png'],
  '/histories/import': ['Import a history from an archive', 'Archived History URL'],
  '/histories/citations?id={privateHistory}': ['history of ada', 'GNU Core Utilities'],
  '/histories/rename?id={history}': ['New name', 'Phage history'],
  '/histories/sharing?id={history}': ['accessible via link and published', '/u/ada/h/phage-history'],
  '/histories/permissions?id={history}': ['Phage history', 'Make new datasets private'],
  '/histories/{history}/export': ['Phage history', 'RO-Crate', 'Compressed TGZ'],
  '/histories/{history}/archive': ['Phage history', 'Archiving a history will remove it from your active histories'],
  '/histories/{privateHistory}/invocations': [/workflow of ada .* completed/],
  '/histories/{privateHistory}/extract_workflow': ['Concatenate datasets', '1: table of ada', 'Create Workflow'],
  '/histories/{privateHistory}/graph': ['history of ada', 'table of ada', 'Concatenate datasets'],
  '/histories/{history}/pages': ['New Notebook', 'Plaque counts'],
  '/histories/{history}/pages/{notebook}': ['Plaque counts', 'Counted on **Monday**'],
  '/downloads': ['No recent exports or downloads found.'],
};

/** The editors have a button for an AI assistant, whatever the configuration says. */
async function requireHiddenAssistant(page: Page): Promise<void> {
  const button = page.locator('#center [data-title^="Generate"][data-title*="AI"]');
  await button.waitFor({ state: 'attached' });
  await button.waitFor({ state: 'hidden' });
}

const TOOL_PAGES: PageTable = {
  '/?tool_id=cat1': ['Concatenate datasets', 'What it does', 'Run Tool'],
  '/tools/list': { shows: ['Discover Tools in this Galaxy', 'bedtools BAM to BED'], lacks: ['Ontologies'] },
  '/tools/list/ontologies': ['EDAM Ontologies', 'No ontologies found'],
  // The page has only a description of the tools for search engines.
  '/tools/json': { shows: ['"SoftwareApplication"', 'Concatenate datasets'], within: '#schema-json' },
  '/tools/editor': { shows: ['Tool Editor', 'class: GalaxyUserTool'], act: requireHiddenAssistant },
  '/tools/editor/{customTool}': ['name: Greeting', 'echo hello'],
  '/tool_landings/{toolLanding}': { shows: ['Concatenate datasets', 'Run Tool'], isLoaded: true },
  '/jobs/{job}/view': ['Galaxy Tool ID cat1', 'Job State ok', 'table of ada'],
  '/jobs/submission/success': {
    shows: ['Started tool Concatenate datasets', 'Concatenate datasets on data'],
    from: '/?tool_id=cat1',
    act: (page) => page.locator('#execute').first().click(),
  },
  '/interactivetool_entry_points/list': ['You do not have active interactive tools yet'],
  '/interactivetool_entry_points/{job}/display': ['Interactive tool not found. It may have been stopped or expired.'],
};

const INVOCATION = '/workflows/invocations/{invocation}';
const WORKFLOW_PAGES: PageTable = {
  '/workflows/list': ['Phage workflow never run', 'workflow of ada'],
  '/workflows/list_shared_with_me': ['workflow of grace'],
  '/workflows/list_published': ['Phage workflow ada'],
  '/workflows/create': ['Create workflow', 'Workflow annotation'],
  '/workflows/edit?id={workflow}': ['Phage workflow', '1: table of genes', '2: Concatenate datasets'],
  '/workflows/edit?id={ranWorkflow}': {
    async act(page) {
      await page.click('#activity-workflow-editor-report');
      await requireHiddenAssistant(page);
    },
    shows: ['Workflow Execution Report'],
  },
  '/workflows/export?id={workflow}': ['/u/ada/w/phage-workflow/json', 'Download Workflow'],
  '/workflows/sharing?id={workflow}': ['accessible via link and published', '/u/ada/w/phage-workflow'],
  '/workflows/import': ['Upload file', 'Fetch URL', 'Dockstore'],
  '/workflows/trs_import': ['Search workflow registries', 'TRS ID'],
  '/workflows/trs_search': ['TRS Server: Dockstore', 'Enter search query'],
  '/workflows/run?id={workflow}': ['Workflow: Phage workflow', 'table of genes', 'Run Workflow'],
  '/workflow_landings/{workflowLanding}': ['Workflow: workflow of ada', 'Run Workflow'],
  '/workflows/invocations': [/workflow of ada history of ada .* completed/],
  '/workflows/{ranWorkflow}/invocations': ['"workflow of ada"', /history of ada .* completed/],
  '/workflows/invocations/import': ['Import an invocation from an archive'],
  '/workflows/invocations/report?id={invocation}': ['Workflow Execution Report: workflow of ada', '1: table of ada'],
  [INVOCATION]: ['1 of 1 jobs complete', '2: Concatenate datasets 1 job successful'],
  [`${INVOCATION}/steps`]: ['Step 1: table', 'Step 2: Concatenate datasets'],
  [`${INVOCATION}/samples`]: ['This run has no samples', '2: Concatenate datasets'],
  [`${INVOCATION}/inputs`]: ['table 1: table of ada'],
  [`${INVOCATION}/outputs`]: ['No steps were checked to mark their outputs'],
  [`${INVOCATION}/report`]: ['Workflow Execution Report: workflow of ada', 'Step 2: Concatenate datasets'],
  [`${INVOCATION}/reports`]: ['Back to Runtime Report'],
  [`${INVOCATION}/export`]: ['Invocation Export Wizard', 'BioCompute'],
  [`${INVOCATION}/metrics`]: ['Aggregate Runtime Time (in Seconds)'],
  // This page switches the current history, so it comes after all others.
  '/workflows/rerun?invocation_id={invocation}': ['Rerun Workflow', '1: table of ada'],
};

const DOCUMENT_PAGES: PageTable = {
  '/pages/list': ['Phage notes', 'page of ada'],
  '/pages/list_published': ['Phage notes', 'Phage methods'],
  '/pages/create': ['Create a new Report', 'Identifier'],
  '/pages/edit?id={page}': ['Phage notes', 'phage-notes'],
  '/pages/editor?id={page}': ['Phage notes', 'The genome has **two** genes of interest.'],
  '/pages/editor?id={htmlPage}': {
    shows: ['This page is written in HTML.', '<h2 style="color:teal">Methods</h2>'],
    lacks: ['Insert Markdown Objects', 'Editor'],
  },
  '/pages/sharing?id={page}': ['accessible via link and published', '/u/ada/p/phage-notes'],
  '/visualizations': ['Tabulator', 'Integrative Genomics Viewer'],
  '/visualizations/list': ['Phage table tabulator'],
  '/visualizations/list_shared': ['picture of grace'],
  '/visualizations/list_published': ['Phage table - ada'],
  '/visualizations/create/tabulator': ['Select to Visualize', 'What is Tabulator?'],
  '/visualizations/display?visualization=tabulator&dataset_id={genes}': [TABLE_ROWS],
  '/visualizations/edit?id={visualization}': ['Phage table', 'phage-table'],
  '/visualizations/sharing?id={visualization}': ['accessible via link and published', '/u/ada/v/phage-table'],
};

const ACCOUNT_PAGES: PageTable = {
  '/user': ['ada@example.org', 'Manage Information', 'Change Password'],
  '/user?deletion': {
    act: (page) => page.locator('#center').getByText('Delete Account').first().click(),
    within: '#modal-user-deletion',
    shows: ['until then an administrator can restore the account'],
    lacks: [/permanently/i],
  },
  '/user/information': ['ada@example.org', 'Public name'],
  '/user/password': ['Current password', 'New password'],
  '/user/permissions': ['Make new datasets private'],
  '/user/api_key': ['Current API key', 'All your API keys'],
  '/user/credentials': ['No credentials have been defined'],
  '/user/oidc-profile': ['Manage Information'],
  '/user/external_ids': ['Manage External Identities'],
  '/user/notifications': ['Maintenance on Friday'],
  '/user/notifications/preferences': [
    'You can manage notifications channels',
    'when your Galaxy administrators send you a message',
  ],
  '/custom_builds': ['Current Custom Builds', 'Add a Custom Build'],
  '/storage': ["You've got unlimited disk quota", /\d+ b used/],
  '/storage/unknown': ['Here you can see an overview of your disk usage'],
  '/storage/management': ['Deleted datasets', 'Deleted histories'],
  '/storage/histories': ['Histories Storage Overview', 'Phage history', 'history of ada'],
  '/storage/history/{history}': ['datasets in your history: Phage history', 'plot.png'],
  '/storage/objectstores': ['Storage overview by location', /\d+ b\b/],
  '/storage/objectstores/{storage}': ['datasets in the storage location', 'plot.png'],
  '/file_source_instances/index': ['Sequencer runs posix Project folder'],
  '/file_source_instances/create': ['Project folder', 'A folder on the file server.'],
  '/file_source_instances/{fileSource}/edit': ['Edit Project folder settings for Sequencer runs'],
  '/file_source_instances/{fileSource}/upgrade': ['Upgrade File Source Sequencer runs', 'Name of the project'],
  '/file_source_templates/folder/new': ['Create a Project folder File Source', 'Name of the project'],
};

async function endTour(page: Page): Promise<void> {
  await page.locator('.tour-element', { hasText: 'Continue' }).locator('.tour-end').click();
}

const HELP_PAGES: PageTable = {
  '/': ['a Galaxy node that is not part of a network'],
  '/root': ['a Galaxy node that is not part of a network'],
  '/about': ['Help and Support', 'This Galaxy server version is 26.1'],
  '/help/terms/galaxy.jobs.states.ok': ['the job completed normally'],
  '/carbon_emissions_calculations': ['How we calculate carbon emissions'],
  '/tours': ['The parts of the page', 'A first analysis'],
  '/tours/the-page': { shows: ['a Galaxy node that is not part of a network'], act: endTour },
  '/client-error': { shows: ['The page could not be opened', 'home page'], isLoaded: true },
  '/admin': { shows: ['Admin access required'], isLoaded: true },
};

const NO_OWN_STORAGE = ['This node has no storage locations of your own', 'My Repositories'];
const ABSENT_PAGES: PageTable = {
  '/object_store_instances/index': NO_OWN_STORAGE,
  '/object_store_instances/create': NO_OWN_STORAGE,
  '/object_store_instances/{fileSource}/edit': NO_OWN_STORAGE,
  '/object_store_instances/{fileSource}/upgrade': NO_OWN_STORAGE,
  '/object_store_templates/disk/new': { shows: NO_OWN_STORAGE, isLoaded: true },
  '/user/toolbox_filters': ['This node has no filters for the tool panel'],
  '/wizard': ['This node has no AI assistant'],
  '/galaxyai': ['This node has no AI assistant'],
  '/histories/{history}/storage/runs': ['This node has one storage location'],
  '/histories/{history}/storage/runs/{job}': ['This node has one storage location'],
};

export const USER_PAGES: Record<string, PageTable> = {
  datasets: DATASET_PAGES,
  histories: HISTORY_PAGES,
  'pages and visualisations': DOCUMENT_PAGES,
  account: ACCOUNT_PAGES,
  tools: TOOL_PAGES,
  help: HELP_PAGES,
  'features that the node lacks': ABSENT_PAGES,
  workflows: WORKFLOW_PAGES,
};
