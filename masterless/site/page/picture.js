// The picture: a terminal that shows the dashboard's frames, and reports keys, clicks and touches.
/* global Terminal, FitAddon, element, send, type, expectSelection, isVisible */
/* exported openTerminal, showRegions, focusKeys */
"use strict";

const CELL = { width: 0.603, height: 1.17 }; // In units of the font size.
const HEADER_ROWS = 2; // The page clips the tabs and the verdict, because it shows them as HTML.
const FULL = { columns: 120, rows: 34 }; // The size at which the Overview has all of its panels.
const NARROW = { columns: 58, rows: 29 }; // The size for one picture at a time.
const BOTTOM_ROWS = 2; // The timeline and the shortcuts.
const FINGER_REACH = 22; // The distance in pixels from a tap to the centre of a cell that it can hit.
const KEY_CODES = {
  Enter: "\r", Escape: "\x1b", PageUp: "\x1b[5~", PageDown: "\x1b[6~",
  ArrowUp: "\x1b[A", ArrowDown: "\x1b[B", ArrowRight: "\x1b[C", ArrowLeft: "\x1b[D",
};
let terminal;
let regions = { boxes: [], scrolls: false };

function showRegions(next) {
  regions = next;
  element("stage").classList.toggle("scrolls", regions.scrolls);
}

function fit(addon) {
  const stage = element("stage");
  const { clientWidth, clientHeight } = element("terminal"); // A lesson's panel has only a part of the stage.
  if (!clientWidth || !clientHeight) return;
  const isNarrow = clientWidth < 700;
  const { columns, rows } = isNarrow ? NARROW : FULL;
  const largest = Math.floor(Math.min(clientWidth / columns / CELL.width, clientHeight / rows / CELL.height));
  terminal.options.fontSize = Math.max(11, Math.min(largest, 22));
  const size = addon.proposeDimensions();
  const footerRows = isNarrow ? 1 : 0; // A narrow picture also clips the keyboard shortcuts.
  terminal.resize(size.cols, size.rows + HEADER_ROWS + footerRows);
  stage.style.setProperty("--rows", terminal.rows);
  stage.style.setProperty("--header-rows", HEADER_ROWS);
  stage.style.setProperty("--footer-rows", footerRows);
  send({ type: "resize", size: [terminal.cols, terminal.rows] });
}

// Returns false for a key that the browser should handle.
function isDashboardKey(event) {
  const isShortcut = event.ctrlKey || event.metaKey || event.altKey || /^F\d+$/.test(event.key);
  return event.type === "keypress" || !(isShortcut || (event.key === "Tab" && event.shiftKey));
}

// Focuses the element that receives the shortcuts.
function focusKeys() {
  if (isVisible(terminal.textarea)) terminal.focus();
  else if (document.body.dataset.mode !== "cluster") element("text").focus({ preventScroll: true });
}

// A hidden terminal can't have the focus, so the page passes on the shortcuts of a lesson and of the list.
function forwardKey(event) {
  const isForControl = event.target.closest("dialog") || (event.target.closest("a, summary, [data-button]:not([aria-disabled=true])") && ["Enter", " "].includes(event.key));
  const code = KEY_CODES[event.key] ?? (event.key.length === 1 ? event.key : "");
  if (document.body.dataset.mode === "cluster" || element("terminal").contains(event.target)) return;
  if (!code || isForControl || !isDashboardKey(event)) return;
  event.preventDefault();
  type(code);
}

function cellAt({ clientX, clientY }) {
  const box = terminal.element.querySelector(".xterm-screen").getBoundingClientRect();
  const column = Math.floor(((clientX - box.left) / box.width) * terminal.cols);
  const row = Math.floor(((clientY - box.top) / box.height) * terminal.rows);
  return [Math.max(0, column), Math.max(0, row)];
}

function isClickable(point) {
  const [column, row] = cellAt(point);
  return regions.boxes.some(([x, y, width, height]) => x <= column && column < x + width && y <= row && row < y + height);
}

// Moves a tap that hits nothing to the nearest target within reach, because a row is smaller than a
// finger. The clipped rows and the timeline, which rewinds the cluster, don't attract taps.
function aimTap(touch) {
  if (isClickable(touch)) return touch;
  const screen = terminal.element.querySelector(".xterm-screen").getBoundingClientRect();
  const [column, row] = cellAt(touch);
  const nearestCentre = (cell, first, count) => Math.max(first, Math.min(cell, first + count - 1)) + 0.5;
  const distance = (point) => Math.hypot(point.clientX - touch.clientX, point.clientY - touch.clientY);
  const points = regions.boxes
    .filter(([, y]) => HEADER_ROWS <= y && y < terminal.rows - BOTTOM_ROWS)
    .map(([x, y, width, height]) => ({
      clientX: screen.left + (nearestCentre(column, x, width) * screen.width) / terminal.cols,
      clientY: screen.top + (nearestCentre(row, y, height) * screen.height) / terminal.rows,
    }))
    .filter((point) => distance(point) <= FINGER_REACH);
  return points.sort((one, other) => distance(one) - distance(other))[0] ?? touch;
}

// Reports a tap as a click. A swipe scrolls a list in the picture, or else the page. Two fingers zoom.
function followPointers(target) {
  let start = null;
  const report = (button, point, end) => {
    const [column, row] = cellAt(point);
    type(`\x1b[<${button};${column + 1};${row + 1}${end}`);
  };
  const listen = (name, handle) => target.addEventListener(name, (event) => (event.stopPropagation(), handle(event)), true);
  listen("touchstart", ({ touches }) => (start = touches.length === 1 ? { y: touches[0].clientY, isTap: true } : null));
  listen("touchmove", ({ touches: [touch] }) => {
    if (!start || Math.abs(touch.clientY - start.y) < 24) return;
    if (regions.scrolls && visualViewport.scale === 1) report(touch.clientY < start.y ? 65 : 64, touch, "M");
    start = { y: touch.clientY, isTap: false };
  });
  listen("touchend", (event) => {
    if (!start?.isTap || !event.cancelable) return;
    event.preventDefault(); // Otherwise, the browser also sends a click and opens its keyboard.
    const point = aimTap(event.changedTouches[0]);
    expectSelection(isClickable(point));
    for (const end of "Mm") report(0, point, end);
  });
  const pageScrolls = () => !regions.scrolls && document.documentElement.scrollHeight > innerHeight;
  target.addEventListener("wheel", (event) => (event.ctrlKey || pageScrolls()) && event.stopPropagation(), true);
  target.addEventListener("pointermove", (event) => target.classList.toggle("clickable", isClickable(event)));
  target.addEventListener("pointerdown", (event) => expectSelection(isClickable(event)));
}

function openTerminal() {
  const theme = { background: "#121212", foreground: "#dcdcdc" };
  terminal = new Terminal({ fontFamily: "Dashboard, monospace", scrollback: 0, theme });
  const addon = new FitAddon.FitAddon();
  terminal.loadAddon(addon);
  terminal.open(element("terminal"));
  terminal.textarea.setAttribute("aria-label", "Dashboard. Press ? for its shortcuts, and Shift+Tab to leave it.");
  terminal.attachCustomKeyEventHandler(isDashboardKey);
  terminal.onData(type);
  document.addEventListener("keydown", forwardKey);
  followPointers(element("terminal"));
  new ResizeObserver(() => fit(addon)).observe(element("terminal"));
  fit(addon);
}
