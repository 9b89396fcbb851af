"use strict";
const LETTERS = 20;  // before them only a blank screen was drawn
const ORDERS = /\x1b(\[[0-9;?<=>]*[a-zA-Z]|[^[])/g;
let line = null;

// textual's script keeps its socket to itself.
window.WebSocket = class extends WebSocket {
  constructor(...where) {
    super(...where);
    line = this;
    const utf8 = new TextDecoder();
    let letters = 0;
    const look = (event) => {
      if (typeof event.data === "string") return;
      letters += utf8.decode(event.data, {stream: true}).replace(ORDERS, "").match(/\p{L}/gu)?.length ?? 0;
      if (letters < LETTERS) return;
      document.body.classList.add("drawn");
      this.removeEventListener("message", look);
    };
    this.addEventListener("message", look);
  }
};

// Keys go to the terminal as soon as it listens, and whenever the page comes back to the front.
const letters = () => document.querySelector(".xterm-helper-textarea");
const listens = () => document.body.classList.contains("-loaded");
const focus = () => listens() && letters()?.focus();
const fingers = matchMedia("(pointer: coarse)");
// The terminal measures its font only after a resize, so it can outgrow the window once the web font has loaded.
const refit = new ResizeObserver(() => requestAnimationFrame(() => dispatchEvent(new Event("resize"))));

addEventListener("DOMContentLoaded", () => {
  new MutationObserver(() => {
    // A phone's keyboard would hide half of the picture at each touch.
    letters()?.setAttribute("inputmode", fingers.matches ? "none" : "text");
    focus();
    const cells = document.querySelector(".xterm-screen");
    if (cells) refit.observe(cells);
  }).observe(document.body, {attributeFilter: ["class"]});
  // 80 columns where that leaves letters to be read, on a phone some 55; one is 0.6 of its height wide.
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
addEventListener("focus", focus);
