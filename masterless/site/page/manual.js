// Corrects the keyboard focus in the manual's theme. The theme wraps tables and changes the focus of
// code blocks after the page has loaded, so each of its changes is followed by another pass.
"use strict";

function makeScrollingBlocksFocusable() {
  for (const block of document.querySelectorAll(":is(pre > code, .md-typeset__scrollwrap):not([tabindex])")) {
    if (block.scrollWidth > block.clientWidth) block.tabIndex = 0;
  }
}

for (const hidden of document.querySelectorAll("input[aria-hidden=true]")) hidden.tabIndex = -1;
const article = document.querySelector("article");
new ResizeObserver(makeScrollingBlocksFocusable).observe(article);
new MutationObserver(makeScrollingBlocksFocusable).observe(article, { subtree: true, childList: true, attributeFilter: ["tabindex"] });
