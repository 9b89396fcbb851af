// Displays a PageStatus of masterless/site/content.py. Elements are updated in place, so that the focus, a
// touch in progress and a screen reader's position survive each update.
/* exported showContent, isVisible, expectSelection, revealCard, revealMoreActions, offerReadOn, readOn */
"use strict";

const PLACES = ["views", "choices", "actions", "more", "dock"];
const HIDDEN_MIN_PX = 6; // Less than this cuts no letter.
const element = (id) => document.getElementById(id);
const create = (tag, className = "", textContent = "") => Object.assign(document.createElement(tag), { className, textContent });
const isVisible = (target) => target.checkVisibility({ visibilityProperty: true });
let shown = { mode: "cluster", card: { story: "" }, groups: [] };
let isSelecting = false;
let announced = "";

// Records whether the visitor's latest click may select a node in the picture, whose actions should then be visible.
function expectSelection(isExpected) {
  isSelecting = isExpected;
}

function setText(target, text) {
  if (target.textContent !== text) target.textContent = text;
}

// Gives `parent` one child for each item. The attribute `data-KEY` holds the id of a child's item.
function showItems(parent, key, items, createChild, updateChild) {
  const children = new Map([...parent.children].map((child) => [child.dataset[key], child]));
  for (const [id, child] of children) {
    if (!items.some((item) => item.id === id)) child.remove();
  }
  items.forEach((item, index) => {
    const child = children.get(item.id) ?? createChild(item);
    child.dataset[key] = item.id;
    updateChild?.(child, item);
    if (parent.children[index] !== child) parent.insertBefore(child, parent.children[index] ?? null);
  });
}

function createButton() {
  const button = create("button");
  button.append(create("span"), create("small"));
  return button;
}

function updateButton(button, { label, detail, style, chosen, disabled }) {
  setText(button.firstChild, label);
  setText(button.lastChild, detail);
  button.className = style;
  button.setAttribute("aria-disabled", disabled);
  if (chosen === null) button.removeAttribute("aria-pressed");
  else button.setAttribute("aria-pressed", chosen);
}

function createGroup() {
  const group = create("fieldset");
  group.append(create("legend"), create("div", "buttons"));
  return group;
}

function updateGroup(group, { title, buttons }) {
  setText(group.firstChild, title);
  showItems(group.lastChild, "button", buttons, createButton, updateButton);
}

function createLine({ tag = "p", text, url, marker: [marker, role] = ["", ""] }) {
  const line = create(tag);
  const body = url ? Object.assign(create("a"), { href: url }) : create("span");
  body.append(...text.map(([words, role]) => create(role === "title" ? "strong" : "span", role, words)));
  if (marker) line.append(create("span", `marker ${role}`, marker));
  line.append(body);
  return line;
}

function showCard({ caption, title, paragraphs }) {
  const lines = [...paragraphs];
  if (title) lines.unshift({ tag: "h2", text: [[title, ""]] });
  if (caption) lines.unshift({ tag: "div", text: [[caption, "muted"]] });
  const gist = JSON.stringify(lines).replace(/\b[\d.,]+ s\b/g, "");
  element("text").setAttribute("aria-live", gist === announced ? "off" : "polite"); // A countdown is announced once.
  announced = gist;
  const items = lines.map((line, index) => ({ ...line, id: JSON.stringify([index, line]) }));
  showItems(element("text"), "line", items, createLine);
}

// A screen reader doesn't announce a change of counts alone.
function showVerdict({ verdict, tone }) {
  const region = element("verdict");
  const gist = (text) => text.replace(/\b[\d.,]+/g, "");
  region.className = tone;
  if (verdict === region.textContent) return;
  region.setAttribute("aria-live", gist(verdict) === gist(region.textContent) ? "off" : "polite");
  region.textContent = verdict;
}

// Shows as much of the card as fits below the picture, from its first line. The headings of a question give way to its last answer.
function revealCard() {
  for (const target of [element("card"), element("text").firstChild]) target?.scrollIntoView({ block: "nearest" });
  const paragraph = element("text").querySelector("p");
  if (!paragraph || !document.querySelector("[data-group=answers]")) return;
  const { scroller, top } = readingArea();
  const hidden = hiddenHeight();
  if (hidden > 0 && hidden < paragraph.getBoundingClientRect().top - top) scroller.scrollBy(0, hidden + 1);
}

// Returns what scrolls the card, and the height on the screen at which its text disappears.
function readingArea() {
  const [panel, stage] = ["panel", "stage"].map((id) => element(id).getBoundingClientRect());
  if (panel.left >= stage.right) return { scroller: element("panel"), top: panel.top };
  return { scroller: window, top: Math.min(stage.bottom, stage.height) };
}

// Returns how many pixels of the card lie behind the dock, or of a verdict that the dock cuts.
function hiddenHeight() {
  const dock = element("bottom").getBoundingClientRect();
  const boxes = [...document.querySelectorAll("#text > :last-child, #choices .buttons")].map((end) => end.getBoundingClientRect());
  const verdict = element("verdict").getBoundingClientRect();
  if (element("verdict").textContent && verdict.top < dock.top - HIDDEN_MIN_PX) boxes.push(verdict);
  if (dock.bottom < innerHeight - 1) return 0; // The dock is part of the page, and covers nothing.
  return Math.max(0, ...boxes.map((box) => box.bottom - dock.top));
}

// Shows a button above the dock while the text continues behind it. A list and a challenge scroll by themselves.
function offerReadOn() {
  const { mode, challenge } = document.body.dataset;
  element("read-on").hidden = mode === "list" || challenge === "true" || hiddenHeight() < HIDDEN_MIN_PX;
}

// Scrolls to the end of the text, but not past a line that the visitor hasn't seen.
function readOn() {
  const { scroller, top } = readingArea();
  const button = element("read-on").getBoundingClientRect();
  const distance = Math.min(hiddenHeight() + HIDDEN_MIN_PX, Math.max(button.top - top, button.height));
  scroller.scrollBy(0, distance);
  offerReadOn();
}

// Scrolls to a new card, to a new selection or to the actions of a newly selected node.
function revealChanges(before, after) {
  const chosen = ({ groups }, isWanted) => groups.filter(isWanted).flatMap((group) => group.buttons).find((button) => button.chosen)?.id;
  const hasChanged = (isWanted) => chosen(before, isWanted) !== chosen(after, isWanted);
  const reveal = (target) => target?.scrollIntoView({ block: "nearest" });
  const isNewPage = after.mode === "tutorial" && after.card.caption !== before.card.caption;
  const isNewStory = after.card.story !== before.card.story;
  if (hasChanged((group) => group.place === "views")) reveal(document.querySelector("#views [aria-pressed=true]"));
  if (after.mode !== before.mode || isNewPage) {
    element("more").closest("details").open = isSelecting = false;
  }
  if (after.mode !== before.mode || isNewPage || isNewStory) {
    scrollTo(0, 0);
    element("panel").scrollTo(0, 0);
    element("controls").scrollTo(0, 0);
    if (after.card.caption) revealCard();
    if (after.is_challenge) reveal(element("actions"));
  } else if (isSelecting && hasChanged((group) => group.id === "nodes")) {
    const actions = document.querySelector("[data-group=needed], [data-group=node]");
    actions?.closest("details")?.setAttribute("open", "");
    reveal(actions);
    if (!after.is_challenge) reveal(document.querySelector("[data-group=data] button")); // Write and Read stay in view.
  }
  const hasMessages = ({ groups }) => groups.some((group) => group.id === "messages");
  if (after.is_challenge && hasMessages(after) && !hasMessages(before)) reveal(document.querySelector("[data-group=messages]"));
  if (hasChanged((group) => group.place === "choices")) reveal(document.querySelector("#choices [aria-pressed=true]"));
}

// Follows a click on "More actions". The browser opens the list only after the click's handlers.
function revealMoreActions() {
  requestAnimationFrame(() => element("more").closest("details").scrollIntoView({ block: "nearest" }));
}

// Focuses the button that continues an experiment or a replay, so that Enter presses it. Otherwise, focuses the text.
function focusNextStep() {
  const button = element("dock").querySelector('[data-button="continue"], [data-button="next stage"]');
  (button ?? element("text")).focus({ preventScroll: true });
}

// Returns whether a challenge's actions end on the screen, above the notice and the dock.
function hasActionsInView() {
  const { bottom } = element("actions").querySelector("[data-group=needed]")?.getBoundingClientRect() ?? {};
  return bottom > 0 && bottom <= element("bottom").getBoundingClientRect().top;
}

function showContent(status) {
  const focused = document.activeElement;
  const hadActionsInView = hasActionsInView();
  Object.assign(document.body.dataset, { mode: status.mode, picture: status.picture, challenge: status.is_challenge, typing: status.is_typing });
  showVerdict(status);
  setText(element("notice"), status.notice);
  showCard(status.card);
  setText(element("instructions"), status.instructions);
  for (const place of PLACES) {
    const groups = status.groups.filter((group) => group.place === place);
    showItems(element(place), "group", groups, createGroup, updateGroup);
  }
  document.documentElement.style.setProperty("--dock", `${element("bottom").offsetHeight}px`);
  const hasPrompt = ({ groups }) => groups.some((group) => group.id === "prompt");
  if (hasPrompt(status) && !hasPrompt(shown) && focused.matches("button")) {
    element("dock").querySelector("button").focus({ preventScroll: true });
  } else if (!isVisible(focused)) {
    focusNextStep();
  }
  // A new claim, a longer label or a notice can push the actions behind the dock.
  if (hadActionsInView && !hasActionsInView()) document.querySelector("[data-group=needed]")?.scrollIntoView({ block: "nearest" });
  revealChanges(shown, status);
  offerReadOn();
  shown = status;
}
