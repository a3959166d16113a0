/** Routes for /api/tool_panels. The default view has the toolbox's sections. */
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { reads, withRules } from '../http/route-rules.js';
import { isWebClient } from '../http/web-client.js';
import { serializeEdamPanelView, serializeToolPanelView } from '../serializers/tool-panel.js';

const DEFAULT_VIEW = {
  id: 'default',
  model_class: 'StaticToolPanelView',
  name: 'Full Tool Panel',
  description: null,
  view_type: 'default_type',
  searchable: true,
};

/** The client fills this view with the user's favourite and recent tools. */
const OWN_VIEW = {
  id: 'my_panel',
  model_class: 'MyToolsToolPanelView',
  name: 'My Tools',
  description: 'Your favourite and recent tools, and a search of all tools.',
  view_type: 'favorites',
  searchable: true,
};
const OWN_SECTIONS = { favorites: { model_class: 'ToolSection', id: 'favorites', name: 'Favorites', tools: [] } };

/** EDAM panel views. This node lacks the names of EDAM's terms, so the client, which would show them, gets no section. */
const EDAM_VIEWS = new Map<string, 'edamOperations' | 'edamTopics'>([
  ['ontology:edam_operations', 'edamOperations'],
  ['ontology:edam_topics', 'edamTopics'],
]);

export const toolPanelRoutes: ApiRouteRegistrar<'toolbox'> = (parent, { toolbox }) => {
  const app = withRules(parent, { administration: true });
  app.get('/api/tool_panels', reads(), async () => ({
    default_panel_view: 'default',
    views: { default: DEFAULT_VIEW, [OWN_VIEW.id]: OWN_VIEW },
  }));
  app.get('/api/tool_panels/:view', reads({ ids: { view: null } }), async (request) => {
    const { view } = request.params as { view: string };
    const terms = EDAM_VIEWS.get(view);
    if (terms) return isWebClient(request) ? {} : serializeEdamPanelView(toolbox, terms, request.caller.admin);
    if (view === OWN_VIEW.id) return OWN_SECTIONS;
    if (view !== 'default') throw apiErrors('not-found', { what: 'tool panel view', id: view });
    return serializeToolPanelView(toolbox, request.caller.admin, !isWebClient(request));
  });
};
