export {
  type InstalledTools,
  installOffline,
  type OfflineToolbox,
  openToolbox,
} from '../tool-admin/toolbox-offline.js';
