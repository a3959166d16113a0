/*
 * The client runs a visualisation's entry script in a blank frame, which has the client's own policy and lacks the id of
 * a saved visualisation. The node serves this script in place of each, and it frames the node's page for the visualisation.
 */
const incoming = JSON.parse(document.getElementById('app').dataset.incoming);
const { visualization_config: config = {}, visualization_plugin: plugin, visualization_title: title } = incoming;

function getSavedId({ pathname, search }) {
  const parameter = { '/visualizations/display': 'visualization_id', '/published/visualization': 'id' }[pathname];
  return parameter && new URLSearchParams(search).get(parameter);
}

/** Returns the page's address below the plugin's, and what visualization-page.js replaces in the page's data. */
function choosePage() {
  const id = getSavedId(parent.location);
  if (id) return ['saved', { id }, {}];
  const { dataset_id: dataset, ...choices } = config;
  if (Object.keys(choices).length === 0) {
    return ['show', dataset ? { dataset_id: dataset } : {}, title ? { visualization_title: title } : {}];
  }
  // The source of IGV's genome decides the page's policy.
  const origin = config.settings?.source?.origin;
  return [
    'show',
    origin ? { genome_origin: origin } : {},
    { visualization_config: config, visualization_title: title },
  ];
}

const [page, query, replaced] = choosePage();
const frame = document.createElement('iframe');
frame.title = plugin.html;
frame.dataset.incoming = JSON.stringify(replaced);
frame.src = `/plugins/visualizations/${plugin.name}/${page}?${new URLSearchParams(query)}`;
frame.style.cssText = 'position: fixed; inset: 0; width: 100%; height: 100%; border: 0';
document.body.append(frame);
