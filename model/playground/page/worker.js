// Runs the engine on the static site.

import load, { answer } from "./models.js";

const loaded = load();

self.onmessage = async ({ data }) => {
  try {
    await loaded;
    self.postMessage(answer(data));
  } catch (error) {
    self.postMessage({ failure: `the models failed (${error})` });
  }
};
