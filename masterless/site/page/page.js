// The page around the dashboard. Python runs in worker.js, and masterless/site/bridge.py describes the
// messages. Text from Python or from the URL is only ever assigned as text.
/* global element, isVisible, terminal, openTerminal, focusKeys, showRegions, showContent, showDiagram, expectSelection, revealCard, revealMoreActions, offerReadOn, readOn */
"use strict";

const WORKER = new URL("worker.js", document.currentScript.src);
const PROGRESS_KEY = `masterless-lessons:${new URL(".", location).pathname}`;
const PLACES_KEY = `masterless-places:${new URL(".", location).pathname}`;
const VISITED = "visited"; // The state of a history entry that the page has shown. A newly entered address has none.
const settings = JSON.parse(document.body.dataset.settings);
const isTouch = matchMedia("(pointer: coarse)").matches;
const jobs = new Map();
let worker;
let firstPressed; // The id of the button on which the latest series of clicks or taps began.
let copies = {}; // URLs of the runtime's files in memory. A new build may have replaced the originals.

const send = (message) => worker?.postMessage(JSON.stringify(message));
const type = (text) => send({ type: "input", text: text.toWellFormed() }); // Python rejects a lone surrogate.

function storage(use, area = "localStorage") {
  try {
    return use(window[area]);
  } catch {
    return null; // The browser blocks storage, so progress lasts only for this visit.
  }
}

const storedProgress = () => storage((store) => store.getItem(PROGRESS_KEY))?.toWellFormed() ?? "";

// Adds lessons to the stored ones, because another tab may have completed some.
function saveProgress({ text }) {
  const names = new Set(`${storedProgress()}\n${text}`.split("\n").filter(Boolean));
  storage((store) => store.setItem(PROGRESS_KEY, [...names].map((name) => `${name}\n`).join("")));
}

function fail(reason) {
  worker?.terminate();
  element("reason").textContent = reason;
  document.body.dataset.state = "failed";
}

// --- messages from Python -------------------------------------------------------------------------

function showStatus({ status }) {
  const { dataset } = document.body;
  const wasHidden = !isVisible(terminal.textarea);
  showContent(status);
  if (wasHidden && (status.mode === "cluster" || status.is_typing) && !isTouch) terminal.focus();
  if (status.verdict && dataset.state === "loading") dataset.state = "replaying";
  if (status.live && dataset.state !== "live") {
    dataset.state = "live";
    performance.mark("live");
    if (!isTouch && document.activeElement === document.body) focusKeys();
  }
}

function showLocation({ text, is_new }) {
  const url = text ? `#${text}` : location.pathname + location.search;
  if (is_new) history.pushState(VISITED, "", url);
  else history.replaceState(VISITED, "", url);
}

function keepCopies({ blobs }) {
  copies = Object.fromEntries(blobs.map(([name, blob]) => [name, URL.createObjectURL(blob)]));
}

function share({ text }) {
  showLocation({ text });
  element("link").value = location.href;
  element("copied").textContent = "Copy this link.";
  element("sharing").showModal();
  element("link").select();
  navigator.clipboard?.writeText(location.href).then(() => (element("copied").textContent = "The link is copied."), () => {});
}

function startWorker(first, onMessage) {
  const started = new Worker(copies["worker.js"] ?? WORKER, { type: "module" });
  started.onmessage = ({ data }) => onMessage(typeof data === "string" ? JSON.parse(data) : data);
  started.onerror = (event) => onMessage({ type: "failed", text: event.message ?? "a script could not be loaded" });
  started.postMessage({ settings, copies, base: new URL(".", WORKER).href, ...first });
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
  diagram: showDiagram,
  regions: showRegions,
  location: showLocation,
  copies: keepCopies,
  progress: saveProgress,
  places: ({ text }) => storage((store) => store.setItem(PLACES_KEY, text), "sessionStorage"),
  copy: ({ text }) => navigator.clipboard?.writeText(text).catch(() => {}),
  warning: ({ text }) => (element("warning").textContent = text),
  share,
  request,
  end: ({ job }) => (jobs.get(job)?.terminate(), jobs.delete(job)),
  failed: ({ text }) => (console.error(text), fail(`The live cluster stopped: ${text.trim().split("\n").pop()}`)),
};

// --- start ----------------------------------------------------------------------------------------

function press({ target, detail }) {
  if (target.id === "keyboard") {
    type(":");
    return terminal.focus();
  }
  if (target.id === "read-on") return readOn();
  if (target.closest("summary")) return revealMoreActions();
  const button = target.closest("[data-button]");
  if (detail < 2) firstPressed = button?.dataset.button;
  if (!button) return;
  if (button.dataset.button !== firstPressed) return; // It appeared in the middle of a double tap.
  if (button.getAttribute("aria-disabled") === "true") return send({ type: "button", text: `disabled ${button.dataset.button}` });
  element("warning").textContent = ""; // A warning can fill a third of a phone's screen.
  expectSelection(Boolean(button.closest("#diagram")));
  send({ type: "button", text: button.dataset.button });
  if (detail && !isTouch) focusKeys(); // After a mouse click, the dashboard's keys keep working.
}

function reportPictureSize([{ contentRect: { width, height } }]) {
  if (width && height) send({ type: "picture", size: [Math.floor(width), Math.floor(height)] });
  const { mode, challenge } = document.body.dataset;
  if (mode === "tutorial" && challenge === "false") revealCard(); // A taller picture can cover the card.
  offerReadOn();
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
    progress: storedProgress(),
    places: storage((store) => store.getItem(PLACES_KEY), "sessionStorage")?.toWellFormed() ?? "",
    motion: !matchMedia("(prefers-reduced-motion: reduce)").matches,
  };
  worker = startWorker({ visit }, (message) => opened.then(() => HANDLERS[message.type](message)));
  const reportVisibility = () => worker.postMessage(document.hidden);
  reportVisibility();
  document.addEventListener("visibilitychange", reportVisibility);
  document.addEventListener("click", press);
  for (const name of ["scroll", "resize"]) addEventListener(name, offerReadOn, { capture: true });
  new ResizeObserver(reportPictureSize).observe(element("diagram"));
  addEventListener("storage", ({ key }) => key === PROGRESS_KEY && send({ type: "progress", text: storedProgress() }));
  addEventListener("hashchange", () => {
    if (document.body.dataset.state === "failed") location.reload();
    else send({ type: history.state === VISITED ? "navigate" : "open", text: location.hash.slice(1) });
  });
}

start();
