// Displays the SVG of masterless/site/pictures/diagram.py, which has escaped all text. Elements are updated in
// place, so that the focus survives, nodes glide to new positions and animations don't restart.
/* global element */
/* exported showDiagram */
"use strict";

function updateElement(target, source) {
  for (const name of target.getAttributeNames()) {
    if (!source.hasAttribute(name)) target.removeAttribute(name);
  }
  for (const { name, value } of source.attributes) {
    if (target.getAttribute(name) !== value) target.setAttribute(name, value);
  }
  if (source.matches("text, title")) target.textContent = source.textContent;
  else updateChildren(target, source);
}

// Reuses each child that has the tag and the `data-id` of a new child, and removes the others.
function updateChildren(target, source) {
  const unused = [...target.children];
  const children = [...source.children].map((next) => {
    const index = unused.findIndex((old) => old.tagName === next.tagName && old.dataset.id === next.dataset.id);
    if (index < 0) return next;
    const [old] = unused.splice(index, 1);
    updateElement(old, next);
    return old;
  });
  for (const old of unused) old.remove();
  children.forEach((child, index) => {
    const isNodeInPlace = child.parentNode === target && child.matches(".node"); // Moving it would blur it.
    if (target.children[index] !== child && !isNodeInPlace) target.insertBefore(child, target.children[index] ?? null);
  });
}

function showDiagram({ text }) {
  updateChildren(element("diagram"), new DOMParser().parseFromString(text, "text/html").body);
}

// A node is a button, so Enter and Space select it.
element("diagram").addEventListener("keydown", (event) => {
  if (event.key !== "Enter" && event.key !== " ") return;
  event.preventDefault();
  event.target.dispatchEvent(new MouseEvent("click", { bubbles: true }));
});
