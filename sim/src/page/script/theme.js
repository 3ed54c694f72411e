// The light or dark theme, which the browser remembers, and its colours for the canvases.

const THEMES = ["system", "light", "dark"];
const THEME_KEY = "squall-theme";
const resolvedColours = new Map();

// A canvas does not understand `var()` and `light-dark()`, so an element resolves them.
function colour(name) {
  if (!resolvedColours.has(name)) {
    const probe = document.body.appendChild(dot(name));
    resolvedColours.set(name, getComputedStyle(probe).backgroundColor);
    probe.remove();
  }
  return resolvedColours.get(name);
}

function applyTheme(theme) {
  document.documentElement.dataset.theme = theme;
  byId("theme").textContent = `Theme: ${theme}`;
  resolvedColours.clear();
  viewChanged();
}

// A browser may deny storage to a file. The theme then lasts until the page is left.
function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}

function setUpTheme() {
  const current = () => document.documentElement.dataset.theme;
  const stored = withStorage((storage) => storage.getItem(THEME_KEY));
  applyTheme(THEMES.includes(stored) ? stored : "system");
  byId("theme").addEventListener("click", () => {
    applyTheme(THEMES[(THEMES.indexOf(current()) + 1) % THEMES.length]);
    withStorage((storage) => storage.setItem(THEME_KEY, current()));
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => applyTheme(current()));
}
