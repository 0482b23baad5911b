import { expect, test } from "@playwright/test";
import { changedPart, differences, toYaml } from "../src/manifest";

test("YAML quotes ambiguous text, and protects variables from ring apply", () => {
  const environment = { A: "1.0", B: "no", C: "$HOME: #x\n", D: "", E: { secretRef: "key" } };
  expect(toYaml("web", { image: "shop/web:1", environment, ports: [{ published: 80, target: 8080 }], cap_add: [] })).toBe(
    `deployments:
  web:
    image: shop/web:1
    environment:
      A: "1.0"
      B: "no"
      C: "$$HOME: #x\\n"
      D: ""
      E:
        secretRef: key
    ports:
      - published: 80
        target: 8080
    cap_add: []
`,
  );
});

test("differences have the path of each changed, added and removed value", () => {
  const source = { same: 1, command: ["a", "b"], ports: [{ target: 80 }], labels: { old: "x" } };
  expect(differences(source, { same: 1, command: ["a"], ports: [{ target: 81 }], read_only: false })).toEqual([
    { path: "command", from: ["a", "b"], to: ["a"] },
    { path: "ports[0].target", from: 80, to: 81 },
    { path: "labels.old", from: "x", to: null },
    { path: "read_only", from: null, to: false },
  ]);
});

test("a changed file shows only the lines near its changes", () => {
  const part = (from: string, to: string) => changedPart({ path: "data", from: [...from].join("\n"), to: [...to].join("\n") });
  const expected = (middle: string) => `… 2 equal lines\nc\nd\n${middle}e\nf\n… 1 equal line`;
  expect(part("abcdefg", "abcdXefg")).toEqual([expected(""), expected("X\n")]);
  expect(part("aa", "aaa")).toEqual(["a\na", "a\na\na"]);
  expect(part("a", "b")).toEqual(["a", "b"]);
});
