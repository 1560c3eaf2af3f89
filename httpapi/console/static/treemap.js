// Divides a rectangle into tiles whose areas are proportional to weights.

/**
 * Returns {x, y, width, height} in percent for each weight. The weights are positive and sorted, the biggest first. The tiles are
 * nearly square in a rectangle of this aspect ratio (Bruls, Huizing and van Wijk: Squarified Treemaps).
 */
export function treemap(weights, aspect) {
  const total = weights.reduce((a, b) => a + b, 0), areas = weights.map(weight => weight / total * aspect), tiles = [];
  const free = {x: 0, y: 0, width: aspect, height: 1};
  while (areas.length > 0) {
    const column = free.width > free.height, side = column ? free.height : free.width;
    const thickness = n => areas.slice(0, n).reduce((a, b) => a + b) / side;
    const worst = n => Math.max(areas[0] / thickness(n) ** 2, thickness(n) ** 2 / areas[n - 1]);
    let n = 1;
    while (n < areas.length && worst(n + 1) <= worst(n)) n++;
    const thick = thickness(n);
    let at = column ? free.y : free.x;
    for (const length of areas.splice(0, n).map(area => area / thick)) {
      tiles.push(column ? {x: free.x, y: at, width: thick, height: length} : {x: at, y: free.y, width: length, height: thick});
      at += length;
    }
    free[column ? "x" : "y"] += thick;
    free[column ? "width" : "height"] -= thick;
  }
  return tiles.map(({x, y, width, height}) => ({x: x / aspect * 100, y: y * 100, width: width / aspect * 100, height: height * 100}));
}
