"use strict";
// Shows the section that the URL names, plays its recording, and reveals its result on request.
const STORAGE_KEY = "masterless-lessons";
const narrow = matchMedia("(max-width: 640px)");
const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
const sections = [...document.querySelectorAll("body > section")];
let film = null;
let timer = 0;
let redraw = () => {};

function completedLessons() {
  try { return JSON.parse(localStorage.getItem(STORAGE_KEY)) ?? []; } catch { return []; }
}

function markCompleted(names) {
  for (const link of document.querySelectorAll("[data-lesson]")) {
    if (names.includes(link.dataset.lesson)) link.classList.add("completed");
  }
  try {
    localStorage.setItem(STORAGE_KEY, JSON.stringify([...new Set([...completedLessons(), ...names])]));
  } catch { /* Without storage, progress lasts until the page is closed. */ }
}

// Plays a clip. A clip with `onEnd` stops at its last frame, and any other clip repeats.
function play(section, name, onEnd) {
  clearTimeout(timer);
  const frames = film?.clips[name];
  const svg = section.querySelector("svg");
  if (!frames || !svg) return onEnd?.();
  const slider = section.querySelector("figure input");
  const button = section.querySelector(".play");
  const last = frames.length - 1;
  let position = 0;
  const draw = () => {
    const size = narrow.matches ? "phone" : "wide";
    const [columns, rows] = film.sizes[size];
    const [width, height] = film.cell;
    svg.setAttribute("viewBox", `0 0 ${columns * width} ${rows * height}`);
    svg.setAttribute("font-family", "monospace");
    svg.setAttribute("font-size", film.font);
    svg.innerHTML = frames[position][size]
      .map((row, y) => `<g transform="translate(0 ${y * height})">${film.rows[row]}</g>`).join("");
    slider.max = last;
    slider.value = position;
  };
  const pause = () => {
    clearTimeout(timer);
    timer = 0;
    button.textContent = position === last ? "Replay" : "Play";
    if (position === last) onEnd?.();
  };
  const run = () => {
    draw();
    if (position === last && onEnd) return pause();
    button.textContent = "Pause";
    timer = setTimeout(() => { position = (position + 1) % frames.length; run(); }, film.period);
  };
  button.onclick = () => {
    if (timer) return pause();
    if (position === last) position = 0;
    run();
  };
  slider.oninput = () => { position = Number(slider.value); draw(); pause(); };
  redraw = draw;
  if (!reducedMotion.matches) return run();
  position = last;
  draw();
  pause();
}

function showNotice(section, text) {
  const notice = section.querySelector("[role=status]");
  notice.textContent = text;
  if (text) notice.scrollIntoView({block: "center"});
}

function prepareStep(section) {
  const act = section.querySelector(".act");
  if (!act) return;
  const result = section.querySelector(".result");
  const next = section.querySelector(".next");
  const question = section.querySelector("fieldset");
  result.hidden = next.hidden = true;
  act.disabled = Boolean(question) && !question.querySelector(":checked");
  question?.addEventListener("change", () => { act.disabled = false; showNotice(section, ""); });
  act.addEventListener("click", () => {
    const answer = question?.querySelector(":checked").value;
    for (const verdict of result.querySelectorAll(".verdict")) verdict.hidden = verdict.dataset.answer !== answer;
    if (question) question.disabled = true;
    act.disabled = true;
    section.dataset.acted = "yes";
    if (film?.clips[`${section.id}-action`]) section.querySelector("figure").scrollIntoView({block: "nearest"});
    playStep(section);
  });
}

function playStep(section) {
  const reveal = () => {
    const result = section.querySelector(".result");
    if (!result.hidden) return;
    result.hidden = section.querySelector(".next").hidden = false;
    section.querySelector(".act").hidden = true;
    showNotice(section, "");
    result.focus({preventScroll: true});
    result.scrollIntoView({block: "nearest"});
  };
  const action = `${section.id}-action`;
  if (section.dataset.acted && film?.clips[action]) return play(section, action, reveal);
  if (section.dataset.acted) reveal();
  play(section, section.id);
}

function showSection() {
  const shown = sections.find((section) => `#${section.id}` === location.hash) ?? sections[0];
  for (const section of sections) section.hidden = section !== shown;
  if (shown.dataset.finishes) markCompleted([shown.dataset.finishes]);
  shown.querySelector("h1, h2").focus({preventScroll: true});
  scrollTo(0, 0);
  playStep(shown);
}

function advance(step) {
  const control = step.querySelector(".act:not([hidden]), .next:not([hidden])");
  if (!control.disabled) control.click();
  else showNotice(step, step.dataset.acted ? "Not yet: the recording hasn't ended." : "Not yet: choose an answer first.");
}

// A digit chooses an answer, and Enter runs the step or opens the next one, as in the terminal. PageDown
// and PageUp move through the lesson once the page can't scroll any further.
function handleKey(event) {
  const step = document.querySelector(".step:not([hidden])");
  if (!step || event.ctrlKey || event.altKey || event.metaKey || event.repeat) return;
  if (/^[1-9]$/.test(event.key)) {
    const answer = step.querySelectorAll("fieldset:enabled input")[event.key - 1];
    answer?.focus();
    answer?.click();
  } else if (event.key === "Enter" && !event.target.closest("a, button")) {
    advance(step);
  } else if (event.key === "PageDown" && scrollY + innerHeight >= document.documentElement.scrollHeight - 1) {
    event.preventDefault();
    advance(step);
  } else if (event.key === "PageUp" && scrollY < 1) {
    step.querySelector(".back").click();
  }
}

async function unpack(text) {
  const bytes = Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"))).json();
}

document.documentElement.classList.add("scripted");
sections.forEach(prepareStep);
markCompleted(completedLessons());
addEventListener("hashchange", showSection);
addEventListener("keydown", handleKey);
narrow.addEventListener("change", () => redraw());
showSection();
unpack(document.getElementById("film").textContent).then(
  (unpacked) => { film = unpacked; showSection(); },
  () => { for (const figure of document.querySelectorAll("figure")) figure.textContent = "This browser cannot play the recording."; },
);
