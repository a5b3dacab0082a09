// Builds the documentation site: site.js MDBOOK REPOSITORY SCREENSHOTS OUTPUT.
// The tables of the README are its table of contents. New screenshots replace those of the repository.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const [mdbook, root, screenshots, output] = process.argv.slice(2);
const BOOK = `[book]
title = "Pointsman"
[build]
create-missing = false
use-default-preprocessors = false
[output.html]
no-section-label = true
smart-punctuation = false
fold = { enable = true }
print = { enable = false }
`;

/** The text of each page by its path. @type {Map<string, string>} */
const pages = new Map();

/** @param {string} text */
const links = (text) => [...text.matchAll(/\]\(([^)#:]+)[)#]/g)].map((match) => match[1]);

/** Adds a file, and what it links to. A directory gets a list of its files. @param {string} path */
function add(path) {
  const source = join(root, path);
  const isDirectory = statSync(source).isDirectory();
  if (!isDirectory && !path.endsWith(".md")) return cpSync(source, join("book/src", path), { dereference: true });
  const page = isDirectory ? join(path, "index.md") : path;
  if (pages.has(page)) return;
  const list = () =>
    readdirSync(source)
      .filter((name) => !name.startsWith("."))
      .map((name) => `- [${name}](${name})\n`);
  const text = isDirectory ? `# ${path}\n\n${list().join("")}` : readFileSync(source, "utf8");
  pages.set(page, text);
  mkdirSync(dirname(join("book/src", page)), { recursive: true });
  writeFileSync(join("book/src", page), text);
  for (const link of links(text)) add(join(dirname(page), link));
}

function summary() {
  const left = new Set([...pages.keys()].slice(1).sort());
  /** @param {string} path */
  const entry = (path) => (left.delete(path) ? [`- [${pages.get(path)?.match(/^# (.*)/m)?.[1] ?? path}](${path})`] : []);
  const lines = (pages.get("README.md") ?? "").split("\n").flatMap((line) => {
    const part = line.match(/^\| (.)(.*) \| what it answers/);
    if (part) return `\n# ${part[1].toUpperCase()}${part[2]}\n`;
    return line.startsWith("| [") ? links(line.split("|")[1]).flatMap(entry) : [];
  });
  const decisions = [...left].filter((path) => /decisions\/\d/.test(path)).map((path) => `  ${entry(path)}`);
  const index = left.delete("docs/decisions/index.md") ? "docs/decisions/index.md" : "";
  const more = ["\n# More\n", `- [Decisions](${index})`, ...decisions, ...[...left].flatMap(entry)];
  return ["# Summary\n\n[Pointsman](README.md)", ...lines, ...more, ""].join("\n");
}

add("README.md");
for (const name of readdirSync(join(root, "docs"))) if (name.endsWith(".md")) add(`docs/${name}`);
const fresh = readdirSync(screenshots);
const images = "book/src/docs/images/console";
if (fresh.length) for (const name of readdirSync(images)) assert(fresh.includes(name), `the browser test makes no ${name}`);
cpSync(screenshots, images, { recursive: true });
writeFileSync("book/book.toml", BOOK);
writeFileSync("book/src/SUMMARY.md", summary());
execFileSync(mdbook, ["build", "book", "--dest-dir", output], { stdio: "inherit" });

for (const [page, text] of pages) {
  for (const link of links(text))
    assert(existsSync(join(output, dirname(page), link.replace(/\.md$/, ".html"))), `${page}: ${link}`);
}
console.log(`${pages.size} pages and ${fresh.length} new screenshots in ${output}`);
