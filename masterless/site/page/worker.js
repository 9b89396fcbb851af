// Starts Pyodide and runs masterless.site.browser, or one function for a long job. page.js sends the
// settings in its first message. All later messages are JSON text, except that a boolean says
// whether the tab is hidden.
"use strict";

// Python's event loop sleeps with setTimeout. Holding its callbacks stops all work in a hidden tab.
let held = null;
const startTimer = setTimeout;
self.setTimeout = (callback, delay) => startTimer(() => (held ? held.push(callback) : callback()), delay);

function setHidden(hidden) {
  const due = hidden ? [] : (held ?? []);
  held = hidden ? (held ?? []) : null;
  due.forEach((callback) => startTimer(callback));
}

const post = (message) => postMessage(JSON.stringify(message));

const fetchFile = fetch.bind(self);
const SCRIPTS = ["worker.js", "pyodide.js", "pyodide.asm.js"];
const downloaded = new Map();

// Gives the page a copy of each file, so that it can start more workers after the site is republished.
async function sendCopies() {
  for (const name of SCRIPTS) {
    const response = await fetchFile(name, { cache: "force-cache" });
    if (response.ok) downloaded.set(name, response);
  }
  const blobs = await Promise.all([...downloaded].map(async ([name, response]) => [name, await response.blob()]));
  postMessage({ type: "copies", blobs });
}

// Starts all downloads, and returns a promise of the response for each name.
function download(sizes, locate) {
  const total = Object.values(sizes).reduce((sum, size) => sum + size);
  let received = 0;
  const unpack = async (name) => {
    const response = await fetchFile(locate(`${name}.bin`));
    if (!response.ok) throw new Error(`${response.url}: status ${response.status}`);
    downloaded.set(`${name}.bin`, response.clone());
    const counter = new TransformStream({
      transform(chunk, stream) {
        post({ type: "loading", fraction: (received += chunk.length) / total });
        stream.enqueue(chunk);
      },
    });
    let body = response.body.pipeThrough(counter);
    if (name !== "app") body = body.pipeThrough(new DecompressionStream("gzip"));
    return new Response(body, { headers: { "Content-Type": "application/wasm" } });
  };
  return new Map(Object.keys(sizes).map((name) => [name, unpack(name)]));
}

// Writes the app's files. The archive is a line of JSON with their sizes, and then their contents.
function install(fileSystem, archive) {
  let offset = archive.indexOf(10) + 1;
  const sizes = JSON.parse(new TextDecoder().decode(archive.subarray(0, offset)));
  for (const [name, size] of Object.entries(sizes)) {
    fileSystem.mkdirTree(`/app/${name}`.replace(/\/[^/]*$/, ""));
    fileSystem.writeFile(`/app/${name}`, archive.subarray(offset, (offset += size)), { canOwn: true });
  }
}

async function startPython({ sizes, lock }, copies, base) {
  const locate = (name) => copies[name] ?? base + name;
  const files = download(sizes, locate);
  self.fetch = (url) => files.get(String(url).split("/").pop()); // Pyodide requests its two files.
  const archive = files.get("app").then((response) => response.arrayBuffer());
  const [{ loadPyodide }, { default: createPyodideModule }] = await Promise.all([
    import(locate("pyodide.js")),
    import(locate("pyodide.asm.js")),
  ]);
  const env = { TERM: "xterm-256color", COLORTERM: "truecolor", LANG: "C.UTF-8" };
  const [pyodide, bytes] = await Promise.all([
    loadPyodide({ indexURL: base, lockFileContents: lock, createPyodideModule, env }),
    archive,
    ...files.values(),
  ]);
  const unpacked = pyodide.runPython("import lzma; lambda data: lzma.decompress(data.to_bytes())")(bytes);
  install(pyodide.FS, unpacked.toJs());
  unpacked.destroy();
  // Imports create little garbage. The dashboard sets its own thresholds afterwards.
  pyodide.runPython("import gc, sys; gc.set_threshold(200_000, 10, 10); sys.path.insert(0, '/app')");
  return (self.pyodide = pyodide); // The globals `pyodide` and `site` are for the browser's console.
}

async function main({ settings, copies, base, visit, job }) {
  const waiting = [];
  let receive = (text) => waiting.push(text);
  self.onmessage = ({ data }) => (typeof data === "boolean" ? setHidden(data) : receive(data));
  const pyodide = await startPython(settings, copies, base);
  const send = (text) => postMessage(text);
  if (job) {
    receive = pyodide.pyimport("masterless.site.bridge").serve_job(job, send);
    waiting.forEach((text) => receive(text));
  } else {
    const site = (self.site = pyodide.pyimport("masterless.site.browser").Site(JSON.stringify(visit), send));
    receive = (text) => site.receive(text);
    waiting.forEach(receive);
    sendCopies().catch(console.warn); // Without the copies, later workers use the server's files.
    await site.run();
  }
}

self.onmessage = ({ data }) => main(data).catch((error) => post({ type: "failed", text: String(error) }));
