// Builds the manual, and checks the links of the result: site.js MDBOOK REPOSITORY SCREENSHOTS OUTPUT.
// New screenshots replace those of the repository.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

const [mdbook, root, screenshots, output] = process.argv.slice(2);

const build = spawnSync(mdbook, ["build", join(root, "docs"), "--dest-dir", output], { encoding: "utf8" });
assert(build.status === 0 && !/WARN|ERROR/.test(build.stderr), build.error ?? build.stderr);

const fresh = readdirSync(screenshots);
const images = join(output, "images/console");
if (fresh.length) for (const name of readdirSync(images)) assert(fresh.includes(name), `the browser test makes no ${name}`);
cpSync(screenshots, images, { recursive: true });

const pages = readdirSync(output, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".html"));
let links = 0;
for (const page of pages) {
  const content = readFileSync(join(output, page), "utf8").match(/<main>.*<\/main>/s)?.[0] ?? "";
  for (const [link, path, anchor] of content.matchAll(/(?:href|src)="([^"#:]*)(?:#([^"]*))?"/g)) {
    const target = join(output, path ? join(dirname(page), path) : page);
    assert(target.startsWith(output) && existsSync(target), `${page}: ${link} is not in the book`);
    assert(!anchor || readFileSync(target, "utf8").includes(`id="${anchor}"`), `${page}: ${link} has no heading`);
    links += 1;
  }
}
assert(links > pages.length, `only ${links} links were found`);
console.log(`${pages.length} pages, ${links} links and ${fresh.length} new screenshots in ${output}`);
