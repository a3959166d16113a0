/** This folder is the operator dashboard's browser app (docs/operate/dashboard.md). This file is its entry point. */
import { createApp } from 'vue';
import OperatorApp from './operator-app.vue';
import './styles/theme.css';
import './styles/layout.css';
import './styles/controls.css';
import './styles/drawings.css';

createApp(OperatorApp).mount('#app');
