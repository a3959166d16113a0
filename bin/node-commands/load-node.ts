/** Imports the node's code on demand, so that help and commands to a running node start quickly. */
export function importNodeServerLazily() {
  return import('../../node/node.js');
}
