// The presenter view. The stage sends the deck outline ("programme") once, and then a snapshot ("desk")
// after each change. The view sends key presses. See talk/presenter/model.py.
"use strict";

const MARKS = {
  done: "✓", now: "▶", late: "!", failed: "✕", skipped: "–", next: "·", then: "·",
  held: "✓", pending: "·", broken: "✕", unknown: "?",
};
const PHONE = matchMedia("(max-width: 800px)");
const CONFIRM_MS = 3000;
const RETRY_MS = [500, 1000, 2000, 4000];
const NEEDS_CONFIRMATION = ["again", "recording", "skip"];
const FALLBACK_COMMANDS = {R: "recording", N: "again", S: "still", B: "black", F5: "skip"};
const $ = (id) => document.getElementById(id);
const clock = (s) => `${s < 0 ? "−" : ""}${Math.floor(Math.abs(s) / 60)}:${String(Math.floor(Math.abs(s) % 60)).padStart(2, "0")}`;

let socket = null;
let attempts = 0;
let programme = null;
let moment = null;

function element(tag, text = "", className = "") {
  const node = document.createElement(tag);
  node.textContent = text;
  if (className) node.className = className;
  return node;
}

// Unchanged content isn't rewritten, which saves battery and keeps screen readers from repeating it.
function setText(id, text) {
  const target = $(id);
  if (target.textContent !== text) target.textContent = text;
}

const renderedJson = {};
// Returns whether the content changed.
function setChildren(id, value, make) {
  const json = JSON.stringify(value);
  if (renderedJson[id] === json) return false;
  renderedJson[id] = json;
  $(id).replaceChildren(...make(value));
  return true;
}

// --- the connection to the stage----------------------------------------------------------------

function connect() {
  const scheme = location.protocol === "https:" ? "wss" : "ws";
  socket = new WebSocket(`${scheme}://${location.host}/ws${location.search}`);
  socket.onmessage = (message) => {
    attempts = 0;
    document.body.classList.remove("disconnected");
    const update = JSON.parse(message.data);
    if (update.type === "programme") { programme = update; buildOverview(); } else { moment = update; show(); }
  };
  socket.onclose = (event) => {
    document.body.classList.add("disconnected");
    const reason = event.reason || "the stage is not responding";
    setText("status", `Not connected: ${reason}. Retrying. The talk continues without this view.`);
    setTimeout(connect, RETRY_MS[Math.min(attempts++, RETRY_MS.length - 1)]);
  };
}

function sendCommand(command, slide = 0) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify({do: command, slide}));
}

// --- rendering ---------------------------------------------------------------------------------

function show() {
  const snapshot = moment;
  const clocks = snapshot.clocks;
  setText("number", snapshot.position);
  setText("title", snapshot.title || "(no title)");
  showClocks(clocks);
  setText("recording-warning", snapshot.recording_warning);
  showNotes(snapshot.note_parts, snapshot.passage);
  setText("step", snapshot.steps ? `, step ${snapshot.step} of ${snapshot.steps}` : "");
  setChildren("words", snapshot.words, (words) => words.map((w) => element("li", w.text, w.shown ? "" : "hidden")));
  setText("caption", snapshot.caption ? `“${snapshot.caption}”` : "");
  setText("live", snapshot.live ? `live: ${snapshot.live}` : "");
  setText("states", snapshot.states.join(", "));
  showNextSlide(snapshot.following);
  $("cues-part").classList.toggle("empty", !snapshot.cues.length);
  $("claims-part").classList.toggle("empty", !snapshot.claims.length);
  if (setChildren("cues", snapshot.cues, (cues) => cues.map(cueItem))) scrollToCurrentCue();
  setChildren("claims", snapshot.claims, (claims) => claims.map(claimItem));
  setText("cluster", snapshot.cluster);
  setText("verdict", snapshot.verdict);
  $("verdict").className = `tone-${snapshot.tone}`;
  setText("machine", snapshot.machine);
  showFallbacks(snapshot.ways);
  showOverview();
  setText("space", snapshot.preparing || snapshot.notice || `${PHONE.matches ? "next" : "space"}: ${snapshot.space}`);
  $("space").classList.toggle("warn", Boolean(snapshot.preparing || snapshot.notice));
  setText("views", `connected: ${snapshot.viewers} view${snapshot.viewers === 1 ? "" : "s"}`);
}

function showClocks(clocks) {
  setText("elapsed", clocks.running ? `${clock(clocks.elapsed_s)}${clocks.total_s ? ` of ${clock(clocks.total_s)}` : ""}` : "the timer starts at slide 2");
  const left = clocks.total_s - clocks.elapsed_s;
  setText("left", clocks.running && clocks.total_s ? (left >= 0 ? `${clock(left)} left` : `${clock(-left)} over`) : "");
  let pace = "";
  if (clocks.against) {
    const baseline = `the ${clocks.against}`;
    pace = clocks.behind_s > 0 ? `${clock(clocks.behind_s)} behind ${baseline}`
      : clocks.behind_s < 0 ? `${clock(-clocks.behind_s)} ahead of ${baseline}` : clocks.against === "plan" ? "on plan" : "as rehearsed";
  }
  setText("behind", pace);
  $("behind").className = clocks.behind_s > 120 ? "bad" : clocks.behind_s > 0 ? "warn" : "good";
  setText("slide-time", clocks.running && clocks.planned_s ? `, this slide ${clock(clocks.slide_s)} of ${clock(clocks.planned_s)}` : "");
  $("due").style.left = `${100 * clocks.due}%`;
  $("here").style.left = `${100 * clocks.here}%`;
  setText("total", clock(clocks.total_s));
  setText("spent", clock(clocks.elapsed_s));
  $("time-part").classList.toggle("empty", !clocks.total_s);
}

function showNextSlide(slide) {
  setText("next-number", slide ? `, ${slide.position}` : "");
  setText("next-title", slide ? slide.title : "this is the last slide");
  setChildren("next-words", slide ? slide.words : [], (words) => words.map((text) => element("li", text)));
  const onEntry = slide && slide.begins ? `on entry: ${slide.begins}` : "";
  setText("next-live", [slide && slide.live ? `live: ${slide.live}` : "", onEntry].filter(Boolean).join("; "));
}

// The parts at odd indexes are key presses.
function showNotes(paragraphs, passage) {
  const changed = setChildren("notes", [paragraphs, passage], () => paragraphs.length
    ? paragraphs.map((parts, number) => noteParagraph(parts, number, passage))
    : [element("p", "no notes for this slide", "none")]);
  if (!changed) return;
  $("notes-part").scrollTop = 0;
  // The start of a passage that is taller than the panel stays visible.
  const current = [...$("notes").querySelectorAll(".current")];
  for (const part of current.reverse()) part.scrollIntoView({block: "nearest"});
}

function noteParagraph(parts, number, passage) {
  const paragraph = element("p");
  parts.forEach((text, index) => {
    if (!text) return;
    const isCurrent = passage.some((position) => position[0] === number && position[1] === index);
    const part = element(index % 2 ? "kbd" : "span", "", isCurrent ? "current" : "");
    part.append(...(index % 2 ? [text] : withCode(text)));
    paragraph.append(part);
  });
  return paragraph;
}

function withCode(text) {
  return text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? element("code", part) : part));
}

function scrollToCurrentCue() {
  const list = $("cues");
  const current = list.querySelector(".now, .late, .next");
  if (current) list.scrollTop = current.offsetTop - list.clientHeight / 2;
}

function cueItem(line) {
  const item = element("li", "", line.state);
  const when = line.at_s >= 0 ? clock(line.at_s) : line.state === "next" ? "next" : line.state === "then" ? "then" : "";
  item.append(element("span", MARKS[line.state], "mark"), element("time", when),
    element("span", line.text), element("span", line.said, "found"));
  return item;
}

function claimItem(line) {
  const item = element("li", "", line.state);
  item.title = line.bound;
  item.append(element("span", MARKS[line.state], "mark"), element("span", line.text),
    element("span", line.found, "found"));
  if (line.usual_s.length) {
    const took = line.usual_s.map((s) => s.toFixed(2)).join(" ");
    item.append(element("span", `last ${line.usual_s.length} rehearsals: ${took} s`, "usual"));
  }
  return item;
}

// Buttons are updated in place, because a button that is replaced during a tap loses the click.
const fallbackButtons = new Map();
function showFallbacks(list) {
  for (const fallback of list) {
    let button = fallbackButtons.get(fallback.key);
    if (!button) {
      button = element("button");
      button.type = "button";
      button.append(element("b", fallback.key), element("span"));
      button.onclick = () => press(button, FALLBACK_COMMANDS[fallback.key]);
      fallbackButtons.set(fallback.key, button);
      $("ways").append(button);
    }
    button.disabled = !fallback.can;
    button.dataset.label = fallback.text;
    if (!button.classList.contains("confirming")) setLabel(button, fallback.text);
  }
}

function setLabel(button, text) {
  if (button.lastChild.textContent !== text) button.lastChild.textContent = text;
}

// A command that can't be undone needs a second press.
function press(button, command) {
  if (NEEDS_CONFIRMATION.includes(command) && !button.classList.contains("confirming")) {
    button.classList.add("confirming");
    setLabel(button, `press again to confirm: ${button.dataset.label}`);
    setTimeout(() => cancelConfirmation(button), CONFIRM_MS);
    return;
  }
  cancelConfirmation(button);
  sendCommand(command);
}

function cancelConfirmation(button) {
  button.classList.remove("confirming");
  setLabel(button, button.dataset.label);
}

let cards = []; // The overview's buttons, which are also updated in place.
function buildOverview() {
  document.title = `notes: ${programme.title}`;
  const children = [];
  let kind = "walked";
  cards = programme.cards.map((card) => {
    if (card.kind === "still") return null;
    if (card.kind !== kind) {
      kind = card.kind;
      children.push(element("span", {question: "questions", appendix: "appendix", walked: "the talk"}[kind], "kind"));
    }
    const button = element("button", card.label);
    button.type = "button";
    button.title = `${card.title}${card.live ? " (live)" : ""}, slide ${card.number}`;
    button.onclick = () => sendCommand("go", card.number);
    button.append(element("small"));
    children.push(button);
    return button;
  });
  $("strip").replaceChildren(...children);
}

function showOverview() {
  for (const [index, button] of cards.entries()) {
    if (!button) continue;
    const card = programme.cards[index];
    const spent = moment.spent_s[index];
    const time = spent >= 1 ? clock(spent) : card.plan_s ? clock(card.plan_s) : "";
    const small = time + (card.live ? " ●" : "");
    if (button.lastChild.textContent !== small) button.lastChild.textContent = small;
    button.classList.toggle("visited", spent >= 1);
    if (card.number === moment.number) button.setAttribute("aria-current", "true");
    else button.removeAttribute("aria-current");
  }
}

// --- keys --------------------------------------------------------------------------------------

const KEYS = {
  " ": "next", ArrowRight: "next", Enter: "next", PageDown: "next", ArrowLeft: "back",
  Backspace: "back", PageUp: "back", R: "recording", N: "again", S: "still", B: "black",
  // Clickers send these keys. Tab must keep moving the focus.
  b: "black", ".": "black", F5: "skip", Escape: "skip",
};

function changeTextSize(delta) {
  const root = document.documentElement;
  const now = Number(getComputedStyle(root).getPropertyValue("--size")) || 1;
  root.style.setProperty("--size", String(Math.min(2.5, Math.max(0.6, now + delta))));
}

addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || $("goto").open) return;
  const pressed = document.activeElement?.tagName === "BUTTON" && [" ", "Enter"].includes(event.key);
  if (pressed) return; // The focused button handles the key.
  if (event.key === "F5" && document.body.classList.contains("disconnected")) return; // Reload.
  if (KEYS[event.key]) sendCommand(KEYS[event.key]);
  else if (event.key === "g") $("goto").showModal();
  else if (event.key === "+" || event.key === "=") changeTextSize(0.1);
  else if (event.key === "-") changeTextSize(-0.1);
  else return;
  event.preventDefault();
});
$("back").onclick = () => sendCommand("back");
$("forward").onclick = () => sendCommand("next");
// A clicked button gives up the focus, so that Space still advances the talk.
addEventListener("click", (event) => { if (event.detail) event.target.closest("button")?.blur(); });
$("goto").onclose = () => {
  const number = Number($("goto-number").value);
  $("goto-number").value = "";
  if (Number.isInteger(number) && number >= 1 && number <= (programme?.cards.length ?? 0)) sendCommand("go", number);
};
// --- the preview of the slide -------------------------------------------------------------------

// One image is requested at a time, and none while the page is hidden.
const PICTURE_MS = 500;
const picture = $("picture");
let pictures = 0;
function refreshPreview() {
  if (document.hidden || document.body.classList.contains("disconnected")) setTimeout(refreshPreview, PICTURE_MS);
  else picture.src = `/stage.svg${location.search}&at=${pictures++}`;
}
picture.onload = () => { picture.hidden = false; setTimeout(refreshPreview, PICTURE_MS); };
picture.onerror = () => { picture.hidden = true; setTimeout(refreshPreview, 10 * PICTURE_MS); };
refreshPreview();

setInterval(() => setText("time", new Date().toTimeString().slice(0, 8)), 500);
connect();
