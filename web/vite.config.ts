import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { defineConfig, type Plugin } from "vite";

const MAX_COMPRESSED_BYTES = 200_000;

/** xterm.js has no option for a nonce. Its style elements get the nonce of the page, and its style attributes use the CSSOM. */
const terminalStyles: Plugin = {
  name: "terminal-styles",
  transform(source, id) {
    if (!id.endsWith("/xterm.mjs")) return;
    const elements = /[\w.]+\.createElement\("style"\)/g;
    const attributes = /\.setAttribute\("style",/g;
    if (!source.match(elements) || !source.match(attributes)) this.error("xterm.js has changed: update this plugin");
    return source
      .replace(elements, 'Object.assign($&,{nonce:document.querySelector("meta[name=style-nonce]").nonce})')
      .replace(attributes, ".style.cssText=(");
  },
};

const licences: Plugin = {
  name: "licences",
  resolveId: (id) => (id === "virtual:licences" ? id : undefined),
  load(id) {
    if (id !== "virtual:licences") return;
    const { dependencies } = JSON.parse(readFileSync("package.json", "utf8"));
    const notices = Object.entries(dependencies).map(
      ([name, version]) => `${name} ${version}\n\n${readFileSync(`node_modules/${name}/LICENSE`, "utf8")}`,
    );
    // The bundle contains the module loader of Vite, but none of its dependencies.
    notices.push(readFileSync("node_modules/vite/LICENSE.md", "utf8").split("# Licenses of bundled")[0] ?? "");
    const source = notices.join("\n\n").replaceAll("\r", "");
    return `export default import.meta.ROLLUP_FILE_URL_${this.emitFile({ type: "asset", name: "licences.txt", source })}`;
  },
};

const sizeLimit: Plugin = {
  name: "size-limit",
  writeBundle(_, bundle) {
    const size = Object.values(bundle).reduce(
      (sum, file) => sum + gzipSync(file.type === "chunk" ? file.code : file.source).length,
      0,
    );
    if (size > MAX_COMPRESSED_BYTES)
      this.error(`the dashboard has ${size} compressed bytes; the limit is ${MAX_COMPRESSED_BYTES}`);
  },
};

export default defineConfig({
  base: "/ui/",
  plugins: [terminalStyles, licences, sizeLimit],
  build: {
    outDir: "../crates/ring/dashboard",
    emptyOutDir: true,
    target: "es2022",
    cssTarget: ["chrome123", "firefox124", "safari17.5"],
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
  },
});
