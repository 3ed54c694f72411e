// Puts the page together.

// A page that carries its scenario is all that a replay needs, but only the browser knows what the file is called.
function setUpReplay() {
  const command = byId("replay");
  const file = location.pathname.split("/").pop();
  if (/^\w[\w.+-]*\.html$/.test(file)) command.textContent = command.textContent.replace("THIS-PAGE.html", file);
  byId("copy").addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(command.textContent);
      byId("copy").textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(command);
    }
  });
}

// For scripts: zooms in on an operation, and returns its position in the window.
window.squall = {
  locate(number) {
    const middle = (startOf(number - 1) + endOf(number - 1)) / 2;
    centreOn(middle, 4e5);
    scrollToDiagram();
    const { left, top } = byId("picture").getBoundingClientRect();
    return { x: left + xOf(middle), y: top + SELECTABLE.op.y(number - 1) };
  },
};

arrangeLanes();
viewListeners.push(arrangeLanes, drawOverview, drawDiagram);
setUpTheme();
setUpReplay();
setUpFindings();
setUpPrograms();
setUpControls();
setUpCharts();
setUpEvents();
setUpOperations();
setUpSelection();
setUpPointer();
setUpKeys();
setUpAddress();
new ResizeObserver(viewChanged).observe(byId("drawing"));
