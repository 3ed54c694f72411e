// A table of any length whose rows lead into the diagram. Its rows are made as the reader scrolls towards them.

const ROWS_AT_ONCE = 200;

class List {
  #items = [];
  #body;
  #box;
  #cellsOf;
  #updateTabStop;

  // `cellsOf` makes the cells of an item's row. `open` gets the item when the reader clicks its row, or presses Enter.
  constructor(table, cellsOf, open) {
    this.#body = table.tBodies[0];
    this.#box = table.parentElement;
    this.#cellsOf = cellsOf;
    this.#updateTabStop = makeOneTabStop(this.#body, "tr");
    const openRow = (event) => {
      event.preventDefault();
      const row = event.target.closest("tr");
      if (row) open(this.#items[row.sectionRowIndex]);
    };
    this.#body.addEventListener("click", openRow);
    this.#body.addEventListener("keydown", (event) => {
      if (event.key === "Enter" || event.key === " ") openRow(event);
    });
    this.#box.addEventListener("scroll", () => {
      const { scrollTop, clientHeight, scrollHeight } = this.#box;
      if (scrollTop + 2 * clientHeight > scrollHeight) this.#grow(this.#body.rows.length + ROWS_AT_ONCE);
    });
  }

  // Lists other items. If a row has the focus, it stays with its item, or else goes to the first row.
  show(items) {
    if (items.length === this.#items.length && items.every((item, n) => item === this.#items[n])) return;
    const focused = this.#body.contains(document.activeElement) ? document.activeElement.sectionRowIndex : -1;
    const position = Math.max(0, items.indexOf(this.#items[focused]));
    this.#items = items;
    this.#body.replaceChildren();
    this.#grow(position + ROWS_AT_ONCE);
    this.#scrollTo(position);
    if (focused >= 0) (this.#body.rows[position] ?? byId("picture")).focus({ preventScroll: true });
  }

  // Marks the rows of the items for which `isChosen` holds.
  mark(isChosen) {
    [...this.#body.rows].forEach((row, n) => row.classList.toggle("chosen", isChosen(this.#items[n])));
  }

  // Takes the reader to an item's row.
  goTo(item) {
    const position = this.#items.indexOf(item);
    this.#grow(position + ROWS_AT_ONCE);
    this.mark((other) => other === item);
    this.#body.rows[position].scrollIntoView({ block: "center" });
    this.#body.rows[position].focus();
  }

  #scrollTo(position) {
    this.#box.scrollTop = position ? this.#body.rows[position].offsetTop - this.#box.clientHeight / 2 : 0;
  }

  #grow(length) {
    for (const item of this.#items.slice(this.#body.rows.length, length)) {
      this.#body.append(make("tr", "link", ...this.#cellsOf(item)));
    }
    this.#updateTabStop();
  }
}
