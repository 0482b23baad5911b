import { FitAddon } from "@xterm/addon-fit";
import { Terminal as Xterm } from "@xterm/xterm";
import "@xterm/xterm/css/xterm.css";
import { useEffect, useRef, useState } from "preact/hooks";
import { exec, type Target } from "../../api/exec";
import { Message } from "../../ui/values";

export default function Terminal({ target, onLeave, onEnd }: { target: Target; onLeave(): void; onEnd(): void }) {
  const box = useRef<HTMLDivElement>(null);
  const [view, setView] = useState<Xterm>();
  const [reader, setReader] = useState(false);
  const [status, setStatus] = useState("");
  useEffect(() => {
    if (!box.current) return;
    const { fontFamily, color, backgroundColor } = getComputedStyle(box.current);
    // Output is untrusted, so its hyperlinks do nothing.
    const terminal = new Xterm({
      fontFamily,
      fontSize: 13,
      lineHeight: 1.2,
      scrollback: 5000,
      minimumContrastRatio: 4.5,
      linkHandler: { activate() {} },
      theme: { foreground: color, background: backgroundColor },
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(box.current);
    fit.fit();
    terminal.focus();
    setView(terminal);
    setStatus("Connecting…");
    const command = exec(
      target,
      { rows: terminal.rows, columns: terminal.cols },
      {
        onOutput: (data, done) => terminal.write(data, done),
        onStart: setStatus,
        onEnd(text) {
          setStatus(text);
          onEnd();
        },
      },
    );
    terminal.onData((text) => command.write(new TextEncoder().encode(text)));
    terminal.onBinary((text) => command.write(Uint8Array.from(text, (character) => character.charCodeAt(0))));
    terminal.onResize(({ rows, cols }) => command.resize({ rows, columns: cols }));
    terminal.attachCustomKeyEventHandler((event) => {
      if (event.type !== "keydown" || event.key !== "Tab" || !event.shiftKey) return true;
      event.preventDefault();
      onLeave();
      return false;
    });
    const observer = new ResizeObserver(() => fit.fit());
    observer.observe(box.current);
    return () => {
      observer.disconnect();
      command.close();
      terminal.dispose();
    };
  }, [target]);
  useEffect(() => {
    if (view) view.options.screenReaderMode = reader;
  }, [view, reader]);
  // These controls precede the terminal, because the terminal consumes the Tab key.
  return (
    <>
      <div class="card-foot">
        <span role="status">
          <Message text={status} />
        </span>
        <span>
          <kbd>Shift</kbd> + <kbd>Tab</kbd> leaves the terminal
        </span>
        <label class="inline">
          <input type="checkbox" checked={reader} onChange={() => setReader(!reader)} />
          Screen reader
        </label>
      </div>
      <div class="console shell">
        <div ref={box} />
      </div>
    </>
  );
}
