/**
 * Resolves the component names in Galaxy's tours, such as `history_panel.item(hid=1).edit_button`, to CSS selectors for
 * the pinned web client. The client's package does not contain these names.
 */

const ITEM = '#current-history-panel .content-item[data-hid="{hid}"]';
const PARAMETER = '[id="form-element-{parameter}"]';
const UPLOAD_ROW = '#upload-row-{n}';
const TOOL_SEARCH = '#toolbox-panel .search-query';
const getDatasetTab = (tab: string) => `.dataset-view a.nav-link[href$="/${tab}"]`;

/** The selector of each component. `{name}` stands for an argument. */
const SELECTORS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    '_.center_panel': '#center',
    '_.left_panel': '#left',
    dataset_details: '#dataset-details',
    'dataset_details.deferred_source_uri': '.deferred-dataset-source-uri',
    'dataset_details.tool_parameters': '#tool-parameters',
    'dataset_view.details_tab': getDatasetTab('details'),
    'dataset_view.edit_tab': getDatasetTab('edit'),
    'dataset_view.visualize_tab': getDatasetTab('visualize'),
    history_panel: '#current-history-panel',
    'history_panel.item': ITEM,
    'history_panel.item.datatype': `${ITEM} .datatype`,
    'history_panel.item.delete_button': `${ITEM} .delete-btn`,
    'history_panel.item.display_button': `${ITEM} .display-btn`,
    'history_panel.item.download_button': `${ITEM} .download-btn`,
    'history_panel.item.edit_button': `${ITEM} .edit-btn`,
    'history_panel.item.info_button': `${ITEM} .info-btn`,
    'history_panel.item.rerun_button': `${ITEM} .rerun-btn`,
    'history_panel.item.state_icon': `${ITEM} .state-icon`,
    'history_panel.item.title': `${ITEM} .content-title`,
    masthead: '#masthead',
    'masthead.help': '#help',
    'masthead.home': '#analysis',
    'masthead.login': '#user',
    'masthead.window_manager': '#enable-window-manager',
    'tool_form.execute': '#execute',
    'tool_form.parameter_div': PARAMETER,
    'tool_form.parameter_input': `${PARAMETER} input`,
    'tool_panel.search': TOOL_SEARCH,
    'tool_panel.tool_link': '#toolbox-panel [data-tool-id="{tool_id}"]',
    'tools.activity': '#activity-tools',
    'tools.body': '#tool-card-body',
    'tools.execute': '#execute',
    'tools.help': '.form-help',
    'tools.search': TOOL_SEARCH,
    'tools.title': '.toolSectionTitle',
    'upload.close_button': '#regular #btn-close',
    'upload.create_button': '#regular #btn-new',
    'upload.local_button': '#regular #btn-local',
    'upload.paste_content': `${UPLOAD_ROW} .upload-text-content`,
    'upload.row': UPLOAD_ROW,
    'upload.setting_deferred': '.upload-deferred',
    'upload.setting_space_to_tab': '.upload-space-to-tab',
    'upload.settings_button': `${UPLOAD_ROW} .upload-settings span`,
    'upload.start': '#activity-upload',
    'upload.start_button': '#regular #btn-start',
    'upload.title': `${UPLOAD_ROW} .upload-title`,
    'visualization.activity': '#activity-visualizations',
    'visualization.matched_plugin': '#center [data-plugin-name="{id}"]',
    'workflows.activity': '#activity-workflows',
  }),
);

/** Returns a component's CSS selector, or undefined if its name is unknown or its arguments do not fit. */
export function resolveTourComponent(component: string): string | undefined {
  const [, before = component, list = '', after = ''] = /^([^(]*)\(([^()"\\]*)\)(.*)$/.exec(component) ?? [];
  let selector = SELECTORS.get(before + after);
  // A step that names a state waits until the history item has reached it.
  if (/\bstate\s*=/.test(list)) selector = selector?.replace(ITEM, `${ITEM}[data-state="{state}"]`);
  for (const argument of list === '' ? [] : list.split(',')) {
    const [name, value] = argument.split('=').map((part) => part.trim());
    if (!value || !selector?.includes(`{${name}}`)) return undefined;
    selector = selector.replace(`{${name}}`, () => value);
  }
  return selector?.includes('{') ? undefined : selector;
}

/** Rewrites selectors from tours for Galaxy 24, which match nothing or a hidden element in the pinned client. */
export function upgradeTourSelector(selector: string): string {
  return selector.replace(/\.params-btn$/, '.info-btn').replace(/^#btn-(start|close)$/, '#regular $&');
}
