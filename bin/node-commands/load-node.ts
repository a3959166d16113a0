/** The node is loaded by the commands that need it: help and questions to a running node stay quick. */
export function loadNode() {
  return import('../../node/node.js');
}
