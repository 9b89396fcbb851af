// The page around the dashboard. Python runs in worker.js, and talk/site/bridge.py describes the
// messages. Text from Python or from the URL is only ever assigned as text.
/* global Terminal, FitAddon */
"use strict";

const WORKER = new URL("worker.js", document.currentScript.src);
const PROGRESS_KEY = `masterless-lessons:${new URL(".", location).pathname}`;
const KEYS = { up: "\x1b[A", down: "\x1b[B", right: "\x1b[C", left: "\x1b[D", enter: "\r", esc: "\x1b", bksp: "\x7f" };
const element = (id) => document.getElementById(id);
const settings = JSON.parse(document.body.dataset.settings);
const isTouch = matchMedia("(pointer: coarse)").matches;
const jobs = new Map();
let terminal, worker;
let shown = { mode: "cluster", lesson: 0, prompt: ["", ""], button: "" };

const send = (message) => worker?.postMessage(JSON.stringify(message));
const type = (text) => send({ type: "input", text: text.toWellFormed() }); // Python rejects a lone surrogate.
const setFragment = (text) => history.replaceState(null, "", text ? `#${text}` : location.pathname + location.search);

function storage(use) {
  try {
    return use(localStorage);
  } catch {
    return null; // The browser blocks storage, so progress lasts only for this visit.
  }
}

function fail(reason) {
  worker?.terminate();
  element("reason").textContent = reason;
  document.body.dataset.state = "failed";
}

// --- the terminal ---------------------------------------------------------------------------------

// Chooses the largest font that shows 120 by 36 cells, within the limits of legibility.
function fit(addon) {
  const { clientWidth, clientHeight } = element("terminal");
  const largest = Math.floor(Math.min(clientWidth / 120 / 0.603, clientHeight / 36 / 1.17));
  const smallest = Math.min(clientWidth < 700 ? 10 : 12, Math.max(8, Math.floor(clientHeight / 24 / 1.17)));
  terminal.options.fontSize = Math.max(smallest, Math.min(largest, 22));
  addon.fit();
  send({ type: "resize", size: [terminal.cols, terminal.rows] });
}

// Returns false for a key that the browser should handle.
function isDashboardKey(event) {
  const isShortcut = event.ctrlKey || event.metaKey || event.altKey || /^F\d+$/.test(event.key);
  return event.type === "keypress" || !(isShortcut || (event.key === "Tab" && event.shiftKey));
}

// Reports a tap as a click, and a vertical swipe as turns of the mouse wheel. Two fingers zoom.
function followTouches(screen) {
  let start = null;
  const report = (button, { clientX, clientY }, end) => {
    const box = screen.getBoundingClientRect();
    const column = Math.ceil(((clientX - box.left) / box.width) * terminal.cols);
    const row = Math.ceil(((clientY - box.top) / box.height) * terminal.rows);
    type(`\x1b[<${button};${Math.max(1, column)};${Math.max(1, row)}${end}`);
  };
  const listen = (name, handle) =>
    element("terminal").addEventListener(name, (event) => (event.stopPropagation(), handle(event)), true);
  listen("touchstart", ({ touches }) => (start = touches.length === 1 ? { y: touches[0].clientY, isTap: true } : null));
  listen("touchmove", ({ touches: [touch] }) => {
    if (!start || Math.abs(touch.clientY - start.y) < 24) return;
    if (visualViewport.scale === 1) report(touch.clientY < start.y ? 65 : 64, touch, "M");
    start = { y: touch.clientY, isTap: false };
  });
  listen("touchend", (event) => {
    if (!start?.isTap || !event.cancelable) return;
    event.preventDefault(); // Otherwise, the browser also sends a click and opens its keyboard.
    for (const end of "Mm") report(0, event.changedTouches[0], end);
  });
  element("terminal").addEventListener("wheel", (event) => event.ctrlKey && event.stopPropagation(), true);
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
  followTouches(terminal.element.querySelector(".xterm-screen"));
  new ResizeObserver(() => fit(addon)).observe(element("terminal"));
  fit(addon);
}

// --- messages from Python -------------------------------------------------------------------------

// Replaces the paragraphs of a live region. A change of numbers alone is not announced.
function announce(id, paragraphs) {
  const region = element(id);
  const gist = (text) => text.replace(/[\d.,]+/g, "");
  const text = paragraphs.join("");
  if (text === region.textContent) return;
  region.ariaLive = id === "verdict" && gist(text) === gist(region.textContent) ? "off" : "polite";
  region.replaceChildren(...paragraphs.map((textContent) => Object.assign(document.createElement("p"), { textContent })));
}

function showStatus({ status: next }) {
  // With the lesson in the URL, reloading restarts it, as Ctrl+R does in a terminal.
  if (next.mode !== shown.mode || next.lesson !== shown.lesson) setFragment(next.lesson && `lesson=${next.lesson}`);
  // A warning is about the run that ends here.
  if (next.mode !== shown.mode && shown.live) element("warning").textContent = "";
  shown = next;
  document.body.dataset.mode = shown.in_list ? "list" : shown.mode;
  if (shown.verdict && document.body.dataset.state === "loading") document.body.dataset.state = "replaying";
  if (shown.live && document.body.dataset.state !== "live") {
    document.body.dataset.state = "live";
    performance.mark("live");
    if (!isTouch && document.activeElement === document.body) terminal.focus();
  }
  announce("verdict", [shown.verdict]);
  announce("notice", [shown.notice]);
  announce("text", [...shown.paragraphs, shown.prompt.filter(Boolean).join(": ")]);
  element("next").disabled = !shown.button;
  element("next").textContent = shown.button || shown.prompt[1] || "Continue";
}

function share({ text }) {
  setFragment(text);
  element("link").value = location.href;
  element("copied").textContent = "Copy this link.";
  element("sharing").showModal();
  element("link").select();
  navigator.clipboard?.writeText(location.href).then(() => (element("copied").textContent = "The link is copied."), () => {});
}

function startWorker(first, onMessage) {
  const started = new Worker(WORKER, { type: "module" });
  started.onmessage = ({ data }) => onMessage(JSON.parse(data));
  started.onerror = (event) => onMessage({ type: "failed", text: event.message ?? "a script could not be loaded" });
  started.postMessage({ settings, ...first });
  return started;
}

function request(message) {
  if (document.hidden) return document.addEventListener("visibilitychange", () => request(message), { once: true });
  const { job, body } = message;
  const forward = (reply) => reply.type !== "loading" && send({ ...reply, type: "reply", job });
  if (!jobs.has(job)) jobs.set(job, startWorker({ job: message.function }, forward));
  jobs.get(job).postMessage(JSON.stringify({ type: "request", body }));
}

const HANDLERS = {
  loading: ({ fraction }) => (fraction < 1 ? (element("progress").value = fraction) : element("progress").removeAttribute("value")),
  output: ({ text }) => terminal.write(text),
  status: showStatus,
  progress: ({ text }) => storage((store) => store.setItem(PROGRESS_KEY, text)),
  copy: ({ text }) => navigator.clipboard?.writeText(text).catch(() => {}),
  warning: ({ text }) => (element("warning").textContent = text),
  share,
  request,
  end: ({ job }) => (jobs.get(job)?.terminate(), jobs.delete(job)),
  failed: ({ text }) => (console.error(text), fail(`The live cluster stopped: ${text.trim().split("\n").pop()}`)),
};

// --- start ----------------------------------------------------------------------------------------

function press({ target, detail }) {
  const { button, key } = target.dataset;
  if (button) send({ type: "button", text: button });
  else if (key) type(KEYS[key] ?? key);
  else if (target.id === "keyboard") return terminal.focus();
  else return;
  if (detail && !isTouch) terminal.focus(); // After a mouse click, the dashboard's keys keep working.
}

async function start() {
  if (typeof WebAssembly !== "object" || typeof DecompressionStream !== "function") {
    return fail("This browser cannot run the live cluster, which needs WebAssembly.");
  }
  if (location.protocol === "file:") return fail("The live cluster needs a web server, such as python3 -m http.server.");
  document.body.dataset.state = "loading";
  const fonts = Promise.allSettled(["", "bold "].map((weight) => document.fonts.load(`${weight}1em Dashboard`)));
  const opened = fonts.then(openTerminal);
  const visit = {
    fragment: location.hash,
    fingerprint: settings.fingerprint,
    size: [120, 36],
    progress: storage((store) => store.getItem(PROGRESS_KEY))?.toWellFormed() ?? "",
    motion: !matchMedia("(prefers-reduced-motion: reduce)").matches,
  };
  worker = startWorker({ visit }, (message) => opened.then(() => HANDLERS[message.type](message)));
  const reportVisibility = () => worker.postMessage(document.hidden);
  reportVisibility();
  document.addEventListener("visibilitychange", reportVisibility);
  document.addEventListener("click", press);
  addEventListener("hashchange", () => location.reload());
}

start();
