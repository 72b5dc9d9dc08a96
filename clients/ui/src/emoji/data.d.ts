/** scripts/emoji.js generates these modules, one for each language. */
declare module "*.emoji.js" {
  const rows: [emoji: string, category: number, label: string, tags: string[], skins?: [string, string, string, string, string]][];
  export default rows;
}
