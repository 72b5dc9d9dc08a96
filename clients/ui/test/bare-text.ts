/**
 * A browser's translation replaces text nodes. React survives that only for a text that is its element's only child. It manages every other
 * text node itself, and would update, remove or insert before a node that has left the page.
 */
const isManaged = (node: Node | null): boolean => node instanceof Text && Object.keys(node).some((key) => key.startsWith("__reactFiber"));

function report(text: Node): void {
  console.error(`Bare text among siblings: put ${JSON.stringify(text.textContent)} into an element, in ${text.parentElement?.outerHTML}`);
}

/** Reports such text as an error in the console. A space between two elements is allowed while React leaves it alone. */
export function reportBareText(): void {
  new MutationObserver(() => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      if (isManaged(texts.currentNode) && texts.currentNode.textContent !== " ") report(texts.currentNode);
    }
  }).observe(document.body, { childList: true, characterData: true, subtree: true });

  for (const method of ["insertBefore", "removeChild"]) {
    const original = Node.prototype[method];
    Node.prototype[method] = function (...nodes: Node[]) {
      if (isManaged(nodes.at(-1))) report(nodes.at(-1));
      return original.apply(this, nodes);
    };
  }
}
