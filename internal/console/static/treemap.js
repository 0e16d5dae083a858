import { svg } from "./dom.js";
import { sum } from "./format.js";

const ASPECT = 3; // the typical ratio of the picture's width to its height

const weight = (items) => sum(items, (item) => item.weight);

// Divides the items into two halves by weight, and cuts the box across its longer side. Units are percent.
function layout(items, box) {
  if (items.length < 2) return items.map((item) => ({ ...item, box }));
  const total = weight(items);
  let count = 1;
  while (count < items.length - 1 && weight(items.slice(0, count + 1)) <= total / 2) count++;
  const [start, size] = box.width * ASPECT >= box.height ? ["x", "width"] : ["y", "height"];
  const cut = (box[size] * weight(items.slice(0, count))) / total;
  return [
    ...layout(items.slice(0, count), { ...box, [size]: cut }),
    ...layout(items.slice(count), { ...box, [start]: box[start] + cut, [size]: box[size] - cut }),
  ];
}

// Gives each item's element an area in proportion to its weight. The tab order is that of the items.
export function treemap(label, items) {
  const cells = layout(items.filter((item) => item.weight > 0), { x: 0, y: 0, width: 100, height: 100 });
  return svg("svg", { class: "treemap", role: "group", "aria-label": label }, cells.map(({ box, element }) =>
    svg("foreignObject", Object.fromEntries(Object.entries(box).map(([name, value]) => [name, `${value}%`])), element)));
}
