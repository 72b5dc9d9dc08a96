// A phone has room for two columns of sentences. This marks wider tables for site.css. Tables of figures stay tables, and scroll.
const FIGURE_LENGTH_MAX = 30;

for (const table of document.querySelectorAll("table")) {
  const columns = [...table.querySelectorAll("th")];
  const hasSentences = [...table.querySelectorAll("td + td")].some((cell) => cell.textContent.length > FIGURE_LENGTH_MAX);
  if (columns.length < 3 || !hasSentences) continue;
  table.classList.add("stacked");
  for (const cell of table.querySelectorAll("td")) {
    const name = columns[cell.cellIndex]?.textContent;
    if (name) cell.dataset["column"] = name;
  }
}
