/** Writes the picker's data to dist/emoji, in the shape that src/emoji/data.d.ts declares. */
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";

const LANGUAGES = ["de", "en", "es", "fr"];
/** Many devices draw newer emoji as empty boxes. */
const VERSION_MAX = 15;
/** Unicode's groups in the order of the text `emojiCategories`. Group 2 has only parts of other emoji. */
const GROUPS = [0, 1, 3, 4, 5, 6, 7, 8, 9];
const NOTICE = "/*! From emoji-picker-element-data (Apache-2.0), with names and keywords from Unicode's CLDR (Unicode-3.0). */";

/** Keyboards omit this selector where it changes nothing, and reactions are counted by their exact text. */
const withoutNeedlessSelector = (emoji) => emoji.replace(/^(\p{Emoji_Presentation})\uFE0F$/u, "$1");

function rowOf({ emoji, group, annotation, tags = [], skins }) {
  const row = [withoutNeedlessSelector(emoji), GROUPS.indexOf(group), annotation, tags];
  const tones = [1, 2, 3, 4, 5].map((tone) => skins?.find((skin) => skin.tone === tone && skin.version <= VERSION_MAX)?.emoji);
  return tones.includes(undefined) ? row : [...row, tones];
}

for (const language of LANGUAGES) {
  const all = createRequire(import.meta.url)(`emoji-picker-element-data/${language}/cldr-native/data.json`);
  const rows = all.filter(({ group, version }) => GROUPS.includes(group) && version <= VERSION_MAX).map(rowOf);
  writeFileSync(`dist/emoji/${language}.emoji.js`, `${NOTICE}\nexport default ${JSON.stringify(rows)};\n`);
}
