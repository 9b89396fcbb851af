"use strict";
const LETTERS = 20;  // The screen counts as blank until this many letters have arrived.
// eslint-disable-next-line no-control-regex -- Escape sequences start with a control character.
const ESCAPE_SEQUENCES = /\x1b(\[[0-9;?<=>]*[a-zA-Z]|[^[])/g;
let line = null;

// Capture the WebSocket, because Textual's script doesn't expose it.
window.WebSocket = class extends WebSocket {
  constructor(...where) {
    super(...where);
    line = this;
    const utf8 = new TextDecoder();
    let letters = 0;
    const look = (event) => {
      if (typeof event.data === "string") return;
      letters += utf8.decode(event.data, {stream: true}).replace(ESCAPE_SEQUENCES, "").match(/\p{L}/gu)?.length ?? 0;
      if (letters < LETTERS) return;
      document.body.classList.add("drawn");
      this.removeEventListener("message", look);
    };
    this.addEventListener("message", look);
  }
};

// Focus the terminal as soon as it has loaded, and whenever the page regains focus.
const letters = () => document.querySelector(".xterm-helper-textarea");
const listens = () => document.body.classList.contains("-loaded");
const focusTerminal = () => listens() && letters()?.focus();
const fingers = matchMedia("(pointer: coarse)");
// The terminal measures its font only after a resize, so it can outgrow the window once the web font has loaded.
const refit = new ResizeObserver(() => requestAnimationFrame(() => dispatchEvent(new Event("resize"))));

addEventListener("DOMContentLoaded", () => {
  new MutationObserver(() => {
    // Suppress a phone's keyboard, which would cover half of the dashboard on every touch.
    letters()?.setAttribute("inputmode", fingers.matches ? "none" : "text");
    focusTerminal();
    const cells = document.querySelector(".xterm-screen");
    if (cells) refit.observe(cells);
  }).observe(document.body, {attributeFilter: ["class"]});
  // Fit 80 columns if the font stays readable (a phone fits about 55). A cell's width is 0.6 times the font size.
  const terminal = document.getElementById("terminal").dataset;
  terminal.fontSize ||= Math.max(12, Math.min(16, Math.floor(innerWidth / 80 / 0.6)));
  for (const button of document.querySelectorAll("nav button")) {
    button.addEventListener("click", () => {
      if (button.dataset.keys) {
        if (line?.readyState === WebSocket.OPEN) line.send(JSON.stringify(["stdin", JSON.parse(button.dataset.keys)]));
      } else {
        letters()?.setAttribute("inputmode", "text");
        letters()?.blur();
        letters()?.focus();
      }
    });
  }
});
addEventListener("focus", focusTerminal);
