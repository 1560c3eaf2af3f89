// A line chart of samples over time.

import {h, redraw} from "./dom.js";
import {date, span} from "./format.js";

const gapMS = 15_000; // samples that are further apart are not joined

// ceiling returns a round number that is at least n, and whose half is round too.
function ceiling(n) {
  const unit = 10 ** Math.floor(Math.log10(n));
  return [1, 2, 3, 4, 6, 8, 10].find(m => m * unit >= n) * unit;
}

/** Returns a function that draws samples. Each series has the `name` of a field of the samples, a `label` and a `style`. */
export function chart(series, format) {
  let pointer = null; // from 0 to 1 while the pointer is over the chart
  const point = value => {
    pointer = value;
    redraw();
  };
  return samples => {
    const end = samples.at(-1).time, width = Math.max(end - samples[0].time, 10_000);
    const top = ceiling(Math.max(1, ...samples.flatMap(s => series.map(({name}) => s[name] ?? 0))));
    const x = s => 100 - (end - s.time) / width * 100, y = value => 100 - value / top * 100;
    const distance = s => Math.abs(x(s) - (pointer ?? 1) * 100);
    const chosen = samples.reduce((a, b) => distance(b) < distance(a) ? b : a);
    const runs = name => samples.reduce((all, s, i) => {
      if (s[name] === null) return all;
      if (i === 0 || samples[i - 1][name] === null || s.time - samples[i - 1].time > gapMS) all.push([]);
      all.at(-1).push([x(s).toFixed(2), y(s[name]).toFixed(2)]);
      return all;
    }, []);
    const lines = series.map(({name, style}) => [
      style.includes("filled") && h("path.area", {class: style, d: runs(name).map(run => `M${run[0][0]},100L${run.join("L")}V100z`).join("")}),
      h("path.line", {class: style, d: runs(name).map(run => `M${run.join("L")}h0`).join("")}),
    ]);
    return h("div.chart",
      h("dl.legend", series.map(({name, label, style}) => h("div", {class: style}, h("dt", label), h("dd", chosen[name] === null ? "–" : format(chosen[name]))))),
      h("div.scale", {"aria-hidden": true}, [top, top / 2, 0].map(value => h("span", format(value)))),
      h("svg", {
        viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": true, onpointerleave: () => point(null),
        onpointermove: event => point(event.offsetX / event.currentTarget.clientWidth),
      },
      [0, 50, 100].map(at => h("line.grid", {x1: 0, x2: 100, y1: at, y2: at})), lines,
      pointer !== null && h("line.cursor", {x1: x(chosen), x2: x(chosen), y1: 0, y2: 100})),
      h("div.times", {"aria-hidden": true}, h("span", `${span(width / 1000)} earlier`), h("span", date(chosen.time))));
  };
}
