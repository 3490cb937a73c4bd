/** What the charts of the manual have in common. */

const WIDTH = 720;
const HEIGHT = 390;
/** Distinguishable with the common kinds of color blindness. */
export const COLORS = [
  "#0072b2",
  "#d55e00",
  "#009e73",
  "#cc79a7",
  "#b87f00",
  "#3d9bd1",
  "#000000",
  "#777777",
];

/** An image of 720 by 390 pixels, with the title at its top. */
export function svgOf(title: string, elements: readonly string[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}" font-family="sans-serif" font-size="12">`,
    `<title>${title}</title>`,
    `<rect width="${WIDTH}" height="${HEIGHT}" fill="#fff"/>`,
    text(70, 22, title, 'font-size="14"'),
    ...elements,
    "</svg>\n",
  ].join("\n");
}

export function text(x: number, y: number, content: string, attributes: string): string {
  return `<text x="${x}" y="${y}" ${attributes}>${content}</text>`;
}
