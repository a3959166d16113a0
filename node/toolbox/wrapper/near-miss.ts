export { nearMiss } from '../../../protocol/runtime/text/near-miss.js';
