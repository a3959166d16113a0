/** The operator's page in the browser. docs/DASHBOARD.md says what it shows. */
import { createApp } from 'vue';
import OperatorApp from './operator-app.vue';
import './styles/theme.css';
import './styles/layout.css';
import './styles/controls.css';
import './styles/drawings.css';

createApp(OperatorApp).mount('#app');
