export { loaded } from '../../toolbox/loaded.js';
export { listText, listTools, type ToolLine, type ToolList } from '../tool-admin/tool-list.js';
export { describeShown, type ShownTool, shownText } from '../tool-admin/tool-show.js';
