/** Names another node in a sentence. All nodes of an institution have its name, so one of this node's needs more words. */
export function describeOtherNode(name: string, ownName: string | undefined, article: 'the' | 'The' = 'the'): string {
  return name === ownName ? `${article} other ${name} node` : name;
}
